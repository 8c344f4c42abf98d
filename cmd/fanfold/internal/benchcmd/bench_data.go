package benchcmd

import (
	"fmt"
	"os"
	"path/filepath"
	"runtime/pprof"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/fanfold/fanfold/cmd/fanfold/internal/apiclient"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/cli"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/databench"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/exit"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/output"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/streaming"
	"github.com/fanfold/fanfold/sdk"
)

func benchDataCmd(a *cli.App) *cobra.Command {
	config := databench.Config{WorkerArgs: []string{"bench", "data", "worker"}}
	var mebibytes int64
	var profile string
	names := databench.Workloads()
	cmd := &cobra.Command{
		Use:   "data [" + strings.Join(names, "|") + "|all]...",
		Short: "Benchmark map-reduce against single-process programs",
		Long: `Runs each workload first as a plain program on all CPUs (the system's sort, for sorting) and
then as a job, and compares the complete results. Any difference exits with 1.

The workloads are a word count (of one file, and of the same text in 100,000 files), a sort of
100-byte records, sums grouped by key prefix (uniform, and with half of the records in one
group), an index of a source tree, and revenue by customer from CSV and JSON Lines, whose
baseline is the duckdb command (5,000,000 orders at the default size). The stream workloads
compare ` + "`fanfold mapreduce`" + ` with the shell pipeline of the same commands and sort --parallel=2: a
word count, a log analysis in Python and a join in awk. Nodes and workers run as separate
processes with temporary data.`,
		Example: cli.Examples("fanfold bench data words --size 256"),
		Args:    cobra.ArbitraryArgs,
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) == 0 || slices.Contains(args, "all") {
				args = names
			}
			for _, name := range args {
				if !slices.Contains(names, name) {
					return exit.Usagef("unknown workload %q: use %s or all", name, strings.Join(names, ", "))
				}
			}
			if !slices.Contains([]string{"", "leader", "worker", "both"}, config.Kill) {
				return exit.Usagef("invalid --kill %q: use leader, worker or both", config.Kill)
			}
			if config.Nodes < 1 || config.Workers < 1 || config.Rounds < 1 || config.Again < 1 || mebibytes < 1 {
				return exit.Usagef("--nodes, --workers, --rounds, --again and --size must be at least 1")
			}
			if config.Text == "" {
				var err error
				if config.Text, err = cli.DemoPath(cmd.Context(), nil); err != nil {
					return exit.Usagef("the Go source tree was not found on this machine: set --text to a directory of text files")
				}
			}
			if profile != "" {
				config.WorkerArgs = append(config.WorkerArgs, "--profile", profile)
			}
			config.Workloads, config.Bytes = args, mebibytes<<20
			config.Note = a.Note
			dir, err := os.MkdirTemp(config.Dir, "fanfold-bench-")
			if err != nil {
				return err
			}
			defer os.RemoveAll(dir)
			config.Dir = dir
			results, err := databench.Run(cmd.Context(), config)
			if printed := a.Printer().Value(results, func(rows *output.Rows) { benchDataTable(rows, results) }); printed != nil {
				return printed
			}
			return err
		},
	}
	cmd.AddCommand(benchDataWorkerCmd(a))
	flags := cmd.Flags()
	flags.IntVar(&config.Nodes, "nodes", 3, "number of nodes")
	flags.IntVar(&config.Port, "port", 0, "first port for the nodes, which use two each (default: any free ports)")
	flags.IntVar(&config.Workers, "workers", 2, "number of worker processes, each with one slot")
	flags.IntVar(&config.Rounds, "rounds", 1, "number of times to run the workloads")
	flags.StringVar(&config.Kill, "kill", "", "process to kill halfway through each map: leader, worker or both")
	flags.Int64Var(&mebibytes, "size", 1024, "size of the text and of the records, in MiB")
	flags.IntVar(&config.Again, "again", 1,
		"read the text this many times through links, to scale the word count without using more disk")
	flags.StringVar(&config.Text, "text", "",
		"directory of .go and .txt files for words and index (default: the Go source tree)")
	flags.StringVar(&profile, "profile", "", "directory for the workers' CPU profiles")
	flags.StringVar(&config.Dir, "data", "", "working directory (default: the temporary directory)")
	return cmd
}

func benchDataWorkerCmd(a *cli.App) *cobra.Command {
	var profile string
	cmd := &cobra.Command{
		Use:    "worker",
		Short:  "Run a benchmark worker",
		Hidden: true,
		Args:   cli.Args(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error {
			ctx := cmd.Context()
			client, err := sdk.NewClient(sdk.ClientConfig{Addresses: apiclient.Addresses(a.Address)})
			if err != nil {
				return err
			}
			defer client.Close()
			if profile != "" {
				file, err := os.Create(filepath.Join(profile, fmt.Sprintf("worker-%d.pprof", os.Getpid())))
				if err != nil {
					return err
				}
				defer file.Close()
				if err := pprof.StartCPUProfile(file); err != nil {
					return err
				}
				defer pprof.StopCPUProfile()
			}
			worker := sdk.NewWorker(client, sdk.WorkerConfig{Queues: map[string]int{"default": 1}})
			commands, wait := streaming.Commands("default")
			defer wait()
			worker.Register(append(databench.Tasks(), commands...)...)
			return worker.Run(ctx)
		},
	}
	cmd.Flags().StringVar(&profile, "profile", "", "directory for the CPU profile")
	cli.EndWithParent(cmd)
	return cmd
}

func benchDataTable(rows *output.Rows, results []databench.Result) {
	rows.Add("WORKLOAD", "INPUT", "PLAIN s", "FANFOLD s", "RATIO", "PLAIN CPU s", "FANFOLD CPU s", "READ s", "ROWS",
		"NODE RSS", "WORKER RSS", "NODE WROTE")
	for _, r := range results {
		rows.Add(r.Workload, formatMiB(r.Bytes), fmt.Sprintf("%.2f", r.Plain), fmt.Sprintf("%.2f", r.Fanfold),
			fmt.Sprintf("%.2f", r.Ratio),
			fmt.Sprintf("%.2f", r.PlainCPU), fmt.Sprintf("%.2f", r.FanfoldCPU), fmt.Sprintf("%.2f", r.Read), r.Rows,
			formatMiB(r.NodeRSS), formatMiB(r.WorkerRSS), formatMiB(r.Written))
	}
}
