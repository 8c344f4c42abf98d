package benchcmd

import (
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/fanfold/fanfold/cmd/fanfold/internal/apiclient"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/bench"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/cli"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/exit"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/output"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/userinput"
)

// comparisonSpan is the default of --span with --against. Short turns give both binaries the same
// machine.
const comparisonSpan = 500 * time.Millisecond

// steadyRounds is the default of --rounds for the steady state, whose turns must be long enough for
// jobs to reach the disk before they expire.
const steadyRounds = 6

// maxRounds limits the cost of an estimate, which considers every pair of rounds.
const maxRounds = 1000

func benchCmd(a *cli.App) *cobra.Command {
	config := bench.Config{}
	var asJSON bool
	cmd := &cobra.Command{
		Use:   "bench [" + strings.Join(bench.Workloads(), "|") + "|all]...",
		Short: "Benchmark a temporary cluster on this machine",
		Long: `Starts nodes as separate processes with empty data directories, runs the workloads, and removes
the nodes. The client and the worker run in this process, so server CPU time covers only the
nodes. "all" runs every workload except fleet, steady, neighbours, failover and backlog.

fleet is closest to production: 256 clients submit single jobs of 1 KB, and 125 workers with 8 slots
run tasks of 20 ms. Each has its own connection, and jobs expire as fast as they arrive. steady has
the same jobs, but its 256 goroutines share one client, which batches their calls. In both, --span
is the retention and the measured time, and --payload and --clients are ignored. With --against,
they keep the default span and have 6 rounds.

--against compares this binary's nodes with those of another, using one client. They take turns
until each speedup but a p99's is known to within 3% at 95% confidence, or for --rounds, which
takes minutes. As a control, the other binary is also compared with itself.`,
		Example: cli.Examples("fanfold bench fleet --nodes 3", "fanfold bench submit drain",
			"fanfold bench drain chain --against ./fanfold-0.3"),
		Args: cobra.ArbitraryArgs,
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) == 0 || slices.Contains(args, "all") {
				args = bench.All()
				if config.Against != "" {
					args = slices.DeleteFunc(bench.Comparable(), bench.IsSteady)
				}
			}
			for _, name := range args {
				if !slices.Contains(bench.Workloads(), name) {
					return exit.Usagef("unknown workload %q: use %s or all", name, strings.Join(bench.Workloads(), ", "))
				}
				if config.Against != "" && !slices.Contains(bench.Comparable(), name) {
					return exit.Usagef("--against cannot compare %s: use %s", name, strings.Join(bench.Comparable(), ", "))
				}
			}
			if config.Nodes < 1 || config.Clients < 1 || config.Rounds < 1 || config.Tasks < 0 {
				return exit.Usagef("--nodes, --clients and --rounds must be at least 1, and --tasks must not be negative")
			}
			if config.Rounds > maxRounds {
				return exit.Usagef("--rounds must be at most %d", maxRounds)
			}
			if config.Against != "" {
				if _, err := exec.LookPath(config.Against); err != nil {
					return exit.Usagef("--against: %v", err)
				}
				longTurns := slices.ContainsFunc(args, bench.IsSteady)
				if !longTurns && !cmd.Flags().Changed("span") {
					config.Span = comparisonSpan
				}
				if longTurns && !cmd.Flags().Changed("rounds") {
					config.Rounds = steadyRounds
				}
			}
			if slices.Contains(args, "fleet") && (cmd.Flags().Changed("clients") || cmd.Flags().Changed("payload")) {
				a.Note("fleet ignores --clients and --payload: it always has 256 clients and inputs of 1 KB")
			}
			config.Workloads = args
			config.Note = a.Note
			dir, err := os.MkdirTemp(config.Dir, "fanfold-bench-")
			if err != nil {
				return err
			}
			defer os.RemoveAll(dir)
			config.Dir = dir
			report, err := bench.Run(cmd.Context(), config, a.Version)
			if asJSON {
				a.Format = string(output.JSON)
			}
			if printed := a.Printer().Value(report, func(rows *output.Rows) { benchTable(rows, report) }); printed != nil {
				return printed
			}
			return err
		},
	}
	cmd.AddCommand(benchCurvesCmd(a), benchDataCmd(a), benchFloodCmd())
	flags := cmd.Flags()
	flags.IntVar(&config.Nodes, "nodes", 1, "number of nodes")
	flags.IntVar(&config.Tasks, "tasks", 0, "number of tasks for drain (default 20000) or backlog (default 1000000)")
	flags.IntVar(&config.Payload, "payload", 200, "size of each task's JSON input, in bytes")
	flags.IntVar(&config.Clients, "clients", 64, "number of concurrent submitters, and of worker slots")
	userinput.PositiveDurationVar(flags, &config.Span, "span", 10*time.Second, "omit the flag for the default of 10s",
		"how long to measure single submissions; other figures get a part of it (with --against: 500ms a round)")
	flags.StringVar(&config.Against, "against", "", "another fanfold binary, whose nodes are measured in turn with this one's")
	flags.IntVar(&config.Rounds, "rounds", 150, "with --against, the maximum number of rounds for each workload")
	flags.StringVar(&config.Dir, "data", "", "directory for the nodes' data (default: the temporary directory)")
	userinput.PositiveDurationVar(flags, &config.RTT, "rtt", 0, "omit the flag to add no delay",
		"add this round-trip time to every connection, between nodes and from clients")
	flags.StringVar(&config.Via, "via", "",
		"route clients and workers through a follower, or through an http load balancer that passes no streams")
	flags.BoolVar(&config.TLS, "secure", false, "use TLS, with certificates generated for the run")
	flags.BoolVar(&asJSON, "json", false, "same as -o json")
	return cmd
}

func benchTable(rows *output.Rows, report *bench.Report) {
	conditions := fmt.Sprintf("%d node(s), %d CPUs, %s, fsync %.2f ms",
		report.Nodes, report.CPUs, report.System, report.Fsync)
	if slices.ContainsFunc(report.Results, func(r bench.Result) bool { return r.Workload != "fleet" }) {
		conditions += fmt.Sprintf(", payload %d B, %d clients", report.Payload, report.Clients)
	}
	rows.Add(conditions)
	if report.Against != "" {
		comparisonTable(rows, report)
		return
	}
	rows.Add("WORKLOAD", "MEASURE", "VALUE", "UNIT", "SERVER CPU s", "CLIENT CPU s", "SERVER RSS")
	for _, result := range report.Results {
		for i, value := range result.Values {
			cells := []any{result.Workload, value.Name, formatNumber(value.Value), value.Unit}
			if i == 0 {
				cells = append(cells, formatKnown(result.ServerCPU, "%.2f"), formatKnown(result.ClientCPU, "%.2f"),
					formatMiB(result.ServerRSS))
			}
			rows.Add(cells...)
		}
	}
}

func comparisonTable(rows *output.Rows, report *bench.Report) {
	rows.Add("WORKLOAD", "MEASURE", "VALUE", "OTHER", "UNIT", "SPEEDUP (95% INTERVAL)", "CONTROL", "ROUNDS")
	for _, result := range report.Results {
		for i, value := range result.Values {
			c := result.Comparisons[i]
			rows.Add(result.Workload, value.Name, formatNumber(value.Value), formatNumber(c.Other), value.Unit,
				formatRatio(c.Speedup), formatRatio(c.Control), result.Rounds)
		}
	}
}

func formatRatio(r *bench.Ratio) string {
	switch {
	case r == nil:
		return "unknown"
	case r.High == 0:
		return fmt.Sprintf("%.2f (too few rounds)", r.Median)
	}
	return fmt.Sprintf("%.2f (%.2f-%.2f)", r.Median, r.Low, r.High)
}

// formatNumber prints values below 100 with three decimals, and larger ones with none.
func formatNumber(v float64) string {
	if v >= 100 {
		return fmt.Sprintf("%.0f", v)
	}
	return fmt.Sprintf("%.3f", v)
}

func formatKnown(v float64, format string) string {
	if v < 0 {
		return "unknown"
	}
	return fmt.Sprintf(format, v)
}

func formatMiB(bytes int64) string {
	if bytes < 0 {
		return "unknown"
	}
	return fmt.Sprintf("%d MiB", bytes>>20)
}

// benchFloodCmd is the load generator process that `bench neighbours` starts.
func benchFloodCmd() *cobra.Command {
	cmd := &cobra.Command{
		Use:    "flood KIND ADDRESSES CERTIFICATES",
		Short:  "Generate the benchmark's noisy-neighbor load",
		Hidden: true,
		Args:   cli.Args(cobra.ExactArgs(3)),
		RunE: func(cmd *cobra.Command, args []string) error {
			return bench.Flood(cmd.Context(), args[0], apiclient.Addresses(args[1]), args[2])
		},
	}
	cli.EndWithParent(cmd)
	return cmd
}
