package runcmd

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"time"

	"github.com/spf13/cobra"

	"github.com/fanfold/fanfold/cluster"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/apiclient"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/cli"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/demo"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/exit"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/progress"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/sampleshop"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/userinput"
	"github.com/fanfold/fanfold/docs/examples/invertedindex"
	"github.com/fanfold/fanfold/docs/examples/wordcount"
	"github.com/fanfold/fanfold/sdk"
)

// devDemo validates the demo's flags and runs it.
func devDemo(ctx context.Context, a *cli.App, f devFlags, dir string, args []string) error {
	victim := demo.Victim(f.kill)
	if err := victim.Check(); err != nil {
		return exit.With(exit.Usage, "", err)
	}
	if f.rounds < 1 || f.workers < 1 {
		return exit.Usagef("--rounds and --workers must be at least 1")
	}
	if victim == demo.Follower && f.nodes == 1 {
		return exit.Usagef("--kill follower requires --nodes 3")
	}
	if entries, err := os.ReadDir(dir); err != nil || len(entries) > 0 {
		return exit.With(exit.Conflict, "choose another --data directory",
			fmt.Errorf("the demo needs an empty directory, but %s is not empty", dir))
	}
	path, err := cli.DemoPath(ctx, args)
	if err != nil {
		return err
	}
	var open func(string)
	if f.open {
		open = func(url string) { openBrowser(a, url) }
	}
	return demo.Run(ctx, progress.New(a.Out), demo.Config{
		Path: path, Dir: dir, Nodes: f.nodes, Workers: f.workers, Kill: victim, Rounds: f.rounds, Seed: f.seed,
		LeaseTTL: f.ttl, Replay: replayHash, Open: open,
	})
}

// replayHash replays a stopped node's log, and returns the state hash at the marker with the given
// index.
func replayHash(ctx context.Context, data string, index uint64) (string, error) {
	replayed, err := cluster.ReplayLog(ctx, data, slog.New(slog.DiscardHandler))
	if err != nil {
		return "", err
	}
	for _, h := range replayed.Hashes {
		if h.Index == index {
			return h.Hash, nil
		}
	}
	return "", exit.With(exit.Corruption, "", fmt.Errorf("the log (entries %d to %d) has no hash marker at index %d",
		replayed.First, replayed.Last, index))
}

// devWorkerCmd is a worker process of the demo.
func devWorkerCmd(a *cli.App) *cobra.Command {
	var name, level string
	var slots int
	var ttl, pause time.Duration
	cmd := &cobra.Command{
		Use:     "worker",
		Short:   "Run a worker for the demo's tasks",
		Example: cli.Examples("fanfold dev worker --slots 4"),
		Args:    cli.Args(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error {
			ctx := cmd.Context()
			logger, err := cli.NewLogger(a.Err, level)
			if err != nil {
				return err
			}
			config, err := a.ClientConfig()
			if err != nil {
				return err
			}
			config.Logger = logger
			client, err := sdk.NewClient(config)
			if err != nil {
				return err
			}
			defer client.Close()
			worker := sdk.NewWorker(client, sdk.WorkerConfig{
				Name: name, Queues: map[string]int{"default": slots}, LeaseTTL: ttl, Logger: logger,
			})
			worker.Register(demo.Tasks(pause)...)
			worker.Register( // the fold examples
				wordcount.Plan, wordcount.Count.Bind(withPause(pause, wordcount.CountSplit)), wordcount.Merge,
				invertedindex.List, invertedindex.Plan,
				invertedindex.Parse.Bind(withPause(pause, invertedindex.IndexSplit)), invertedindex.Merge,
			)
			return worker.Run(ctx)
		},
	}
	flags := cmd.Flags()
	flags.StringVar(&name, "name", "", "worker name (default: host name and process ID)")
	userinput.CountVar(flags, &slots, "slots", 2, "omit the flag for the default", "number of tasks to run concurrently")
	userinput.PositiveDurationVar(flags, &ttl, "lease-ttl", 15*time.Second, "omit the flag for the default of 15s",
		"how long the worker's leases last without a heartbeat")
	userinput.DurationVar(flags, &pause, "pause", 0, "delay after each split of a map")
	flags.StringVar(&level, "log", "info", "log level: debug, info, warn or error")
	cli.EndWithParent(cmd)
	return cmd
}

// withPause adds a delay after each call of fn, so that the demo can be watched on a small
// directory.
func withPause[In, Out any](pause time.Duration, fn sdk.Func[In, Out]) sdk.Func[In, Out] {
	if pause <= 0 {
		return fn
	}
	return func(ctx context.Context, in In) (Out, error) {
		out, err := fn(ctx, in)
		_ = apiclient.Sleep(ctx, pause) // the result stands even if ctx ends
		return out, err
	}
}

// startSample starts the sample workload if --sample is set. stop cancels the workload and waits
// for it to return.
func startSample(ctx context.Context, a *cli.App, f devFlags, addresses []string) (stop func()) {
	if !f.sample {
		return func() {}
	}
	fmt.Fprintln(a.Out, "A sample workload is running. The dashboard's overview leads to its five incidents.")
	ctx, cancel := context.WithCancel(ctx)
	done := make(chan struct{})
	go func() {
		defer close(done)
		if err := sampleshop.Run(ctx, addresses); err != nil {
			fmt.Fprintf(a.Err, "the sample workload has stopped: %v\n", err)
		}
	}()
	return func() {
		cancel()
		<-done
	}
}
