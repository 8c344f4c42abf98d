package runcmd

import (
	"context"
	"encoding/json"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/fanfold/fanfold/cmd/fanfold/internal/cli"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/exit"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/userinput"
	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/dag/wording"
	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/data"
)

// workerWatchCmd submits a job for each new file.
func workerWatchCmd(a *cli.App) *cobra.Command {
	var task, jobQueue, namespace string
	var every, quiet time.Duration
	var level string
	cmd := &cobra.Command{
		Use:   "watch NAME PATTERN (GRAPH | --task TASK)",
		Short: "Watch a directory or bucket and submit a job for each new file",
		Long: `Submits one job for each file that matches the pattern, including files that already exist. A
file gets another job only if its size or modification time changes. Files that are still being
written are skipped until they settle. The job's input is {"path": ..., "size": ...}.

The cluster schedule NAME triggers each scan, and this worker performs it until interrupted. For
high availability, run it on several machines that see the same files. A pattern such as
s3://BUCKET/PREFIX/*.png watches a bucket.`,
		Example:     cli.Examples("fanfold worker watch inbox '/srv/scans/*.png' --task thumbnail"),
		Annotations: cli.NoDashboardControl("it runs a worker on the local machine"),
		Args:        cli.Args(cobra.RangeArgs(2, 3)),
		RunE: func(cmd *cobra.Command, args []string) error {
			if !dag.ValidName(args[0]) {
				return exit.Usagef("invalid name %q: a name is 1 to 255 characters from A-Z a-z 0-9 . _ / -", args[0])
			}
			graph, err := a.ReadGraph(task, jobQueue, args[2:])
			if err != nil {
				return err
			}
			logger, err := cli.NewLogger(a.Err, level)
			if err != nil {
				return err
			}
			config, err := a.ClientConfig()
			if err != nil {
				return err
			}
			config.Namespace, config.Logger = namespace, logger
			client, err := sdk.NewClient(config)
			if err != nil {
				return err
			}
			defer client.Close()
			const queue = "watch" // a dedicated queue, so that no backlog delays a scan
			watch := data.Watch("watch/"+args[0], fileSubmitter(client, dag.Encode(graph)),
				data.WatchConfig{Quiet: quiet, Task: []sdk.TaskOption{sdk.Queue(queue)}})
			err = watch.Schedule(cmd.Context(), client, data.Files(args[1]),
				sdk.Schedule{Name: args[0], Every: every}, sdk.Retain(time.Hour))
			if err != nil {
				return workerError(err)
			}
			nodes, err := a.Client()
			if err != nil {
				return err
			}
			a.NoteMissingWorkers(cmd.Context(), nodes, namespace, graph)
			fmt.Fprintf(a.Err, "watching %s; schedule %s remains after this worker exits: remove it with `%s`\n",
				args[1], args[0], wording.CommandOn(namespace, args[0], "schedule", "delete"))
			worker := sdk.NewWorker(client, sdk.WorkerConfig{Queues: map[string]int{queue: 1}, Logger: logger})
			worker.Register(watch)
			return workerError(worker.Run(cmd.Context()))
		},
	}
	flags := cmd.Flags()
	flags.StringVar(&task, "task", "", "run this single task instead of a graph")
	flags.StringVar(&jobQueue, "queue", "",
		`queue for the jobs' tasks (default: as set in the graph, or "default" with --task)`)
	cli.NamespaceFlag(cmd, &namespace)
	userinput.PositiveDurationVar(flags, &every, "every", 10*time.Second, "omit the flag for the default of 10s",
		"interval between scans")
	userinput.PositiveDurationVar(flags, &quiet, "quiet", 5*time.Second, "omit the flag for the default of 5s",
		"how long a file must be unchanged to count as complete")
	flags.StringVar(&level, "log", "info", "log level: debug, info, warn or error")
	return cmd
}

// fileSubmitter returns a function that submits a job of graph with a file as its input.
func fileSubmitter(client *sdk.Client, graph []byte) func(context.Context, data.File, sdk.SubmitOption) (data.Started, error) {
	return func(ctx context.Context, f data.File, once sdk.SubmitOption) (data.Started, error) {
		input, err := json.Marshal(f)
		if err != nil {
			return nil, err
		}
		_, existing, err := client.SubmitRaw(ctx, sdk.RawJob{Graph: graph, Input: input}, once)
		return started(existing), err
	}
}

// started implements data.Started. It is true if the job already existed.
type started bool

func (s started) Existing() bool { return bool(s) }
