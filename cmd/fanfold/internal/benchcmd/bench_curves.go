package benchcmd

import (
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/fanfold/fanfold/cmd/fanfold/internal/bench"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/cli"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/exit"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/output"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/userinput"
)

func benchCurvesCmd(a *cli.App) *cobra.Command {
	config := bench.CurvesConfig{}
	names, long := bench.Curves()
	cmd := &cobra.Command{
		Use:   "curves [" + strings.Join(names, "|") + "|all]...",
		Short: "Benchmark how throughput, latency, memory and log size scale",
		Long: `Measures each curve at logarithmically spaced sizes on fresh nodes, and writes NAME.svg and
NAME.json to --dir. Points that fail or exceed the time limit are listed without a value.
"all" runs every curve except ` + strings.Join(long, ", ") + `.

--to extends or shortens a curve. "backlog --to 10000000" and "length" (30 minutes) are slow.`,
		Example: cli.Examples("fanfold bench curves payload --dir curves"),
		Args:    cobra.ArbitraryArgs,
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) == 0 || slices.Contains(args, "all") {
				args = slices.DeleteFunc(slices.Clone(names), func(name string) bool { return slices.Contains(long, name) })
			}
			for _, name := range args {
				if !slices.Contains(names, name) {
					return exit.Usagef("unknown curve %q: use %s or all", name, strings.Join(names, ", "))
				}
			}
			if config.Nodes < 0 || config.Clients < 1 || config.Payload < 0 || config.From < 0 || config.To < 0 ||
				config.For <= 0 || config.Bound < 0 {
				return exit.Usagef("--clients must be at least 1, --for must be positive, and --nodes, --payload, --from, " +
					"--to and --bound must not be negative")
			}
			config.Names = args
			config.Note = a.Note
			data, err := os.MkdirTemp(config.Dir, "fanfold-bench-")
			if err != nil {
				return err
			}
			defer os.RemoveAll(data)
			config.Dir = data
			done, err := bench.RunCurves(cmd.Context(), config, a.Version)
			if printed := a.Printer().Value(done, func(rows *output.Rows) { curvesTable(rows, done) }); printed != nil {
				return printed
			}
			return err
		},
	}
	flags := cmd.Flags()
	flags.IntVar(&config.Nodes, "nodes", 0, "number of nodes (default: 1 or 3, depending on the curve)")
	userinput.DurationVar(flags, &config.For, "for", 5*time.Second, "how long to measure each point")
	userinput.DurationVar(flags, &config.Bound, "bound", 0, "time limit for each curve (default: depends on the curve)")
	flags.Float64Var(&config.From, "from", 0, "smallest size (default: depends on the curve)")
	flags.Float64Var(&config.To, "to", 0, "largest size (default: depends on the curve)")
	flags.IntVar(&config.Payload, "payload", 200, "size of each task's JSON input, in bytes")
	flags.IntVar(&config.Clients, "clients", 64, "number of concurrent submitters, and of worker slots")
	flags.StringVar(&config.LogStore, "log-store", "",
		"log store of the nodes: bolt or wal (default: as for fanfold server)")
	flags.StringVar(&config.Dir, "data", "", "directory for the nodes' data (default: the temporary directory)")
	flags.StringVar(&config.Out, "dir", "", "directory for NAME.svg and NAME.json (default: write no files)")
	flags.StringVar(&config.Commit, "commit", "",
		"commit to record with the results (default: the binary's build information)")
	flags.BoolVar(&config.Missing, "missing", false,
		"skip curves whose NAME.json is already in --dir, and redraw them from it")
	return cmd
}

func curvesTable(rows *output.Rows, all []*bench.Curve) {
	for i, c := range all {
		if i > 0 {
			rows.Add()
		}
		co := &c.Conditions
		rows.Add(fmt.Sprintf("%s: %d node(s), %d CPUs, fsync %.2f ms, load %.1f before, commit %s", c.Name, co.Nodes,
			co.CPUs, co.Fsync, co.Load, co.Commit))
		keys := map[string]bool{}
		for _, p := range c.Points {
			for key := range p.Values {
				keys[key] = true
			}
		}
		columns := slices.Sorted(maps.Keys(keys))
		head := []any{strings.ToUpper(c.X), "RUN"}
		for _, key := range columns {
			head = append(head, strings.ToUpper(key))
		}
		rows.Add(head...)
		for _, p := range c.Points {
			if p.Step {
				continue
			}
			cells := []any{strings.TrimSuffix(fmt.Sprintf("%.3f", p.X), ".000"), output.Dash(p.Series)}
			for _, key := range columns {
				cell := "-"
				if v, ok := p.Values[key]; ok {
					cell = formatNumber(v)
				}
				cells = append(cells, cell)
			}
			if why := p.Missing + p.Error; why != "" {
				cells = append(cells, why)
			}
			rows.Add(cells...)
		}
		for _, v := range c.Verdicts {
			held := "missed"
			if v.Held {
				held = "reached"
			}
			rows.Add(fmt.Sprintf("%s: %s: %s %s", held, v.Aim, formatNumber(v.Value), v.Unit))
		}
	}
}
