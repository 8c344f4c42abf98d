package main

import (
	"context"
	"time"

	"github.com/spf13/cobra"

	"github.com/fanfold/fanfold/cmd/fanfold/internal/apiclient"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/demo"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/userinput"
	"github.com/fanfold/fanfold/docs/examples/invertedindex"
	"github.com/fanfold/fanfold/docs/examples/wordcount"
	"github.com/fanfold/fanfold/jepsen-lite/child"
	"github.com/fanfold/fanfold/sdk"
)

// devWorkerCmd is a worker process of the demo.
func (a *app) devWorker() *cobra.Command {
	var name, level string
	var slots int
	var ttl, pause time.Duration
	var withParent bool
	cmd := &cobra.Command{
		Use: "worker", Short: "Run a worker for the demo's tasks", Args: arguments(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error {
			ctx := cmd.Context()
			if withParent {
				var cancel context.CancelFunc
				ctx, cancel = child.WithParent(ctx)
				defer cancel()
			}
			logger, err := newLogger(a.err, level)
			if err != nil {
				return err
			}
			config, err := a.clientConfig()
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
				wordcount.Plan, wordcount.Count.Bind(paused(pause, wordcount.CountSplit)), wordcount.Merge,
				invertedindex.List, invertedindex.Plan,
				invertedindex.Parse.Bind(paused(pause, invertedindex.IndexSplit)), invertedindex.Merge,
			)
			return worker.Run(ctx)
		},
	}
	flags := cmd.Flags()
	flags.StringVar(&name, "name", "", "worker name (default: host name and process ID)")
	userinput.CountVar(flags, &slots, "slots", 2, "omit the flag for the default", "number of tasks to run concurrently")
	userinput.PositiveDurationVar(flags, &ttl, "lease-ttl", 15*time.Second, "omit the flag for the default of 15s", "how long the worker's leases last without a heartbeat")
	userinput.DurationVar(flags, &pause, "pause", 0, "delay after each split of a map")
	flags.StringVar(&level, "log", "info", "log level: debug, info, warn or error")
	flags.BoolVar(&withParent, child.ParentFlag, false, "exit when stdin is closed")
	_ = flags.MarkHidden(child.ParentFlag)
	return cmd
}

// withPause adds a delay after each call of fn, so that the demo can be watched on a small
// directory.
func paused[In, Out any](pause time.Duration, fn sdk.Func[In, Out]) sdk.Func[In, Out] {
	if pause <= 0 {
		return fn
	}
	return func(ctx context.Context, in In) (Out, error) {
		out, err := fn(ctx, in)
		_ = apiclient.Sleep(ctx, pause) // the result stands even if ctx ends
		return out, err
	}
}
