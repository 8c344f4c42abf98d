package jobcmd

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/oklog/ulid/v2"
	"github.com/spf13/cobra"
	"google.golang.org/protobuf/proto"

	"github.com/fanfold/fanfold/cluster/statusview"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/apiclient"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/cli"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/exit"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/output"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/progress"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/userinput"
	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/dag/portable"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// submitFlags are the flags of `fanfold submit`.
type submitFlags struct {
	task, queue, input, id, key, namespace string
	partition, workflow                    string
	files                                  []string
	priority                               int
	unique                                 uniqueFlags
	wait                                   bool
	timeout                                time.Duration
	limits                                 cli.TimeFlags
	job                                    jobOptionFlags
}

func submitCmd(a *cli.App) *cobra.Command {
	var f submitFlags
	cmd := &cobra.Command{
		Use:   "submit (GRAPH | --task NAME | --workflow NAME) [-i JSON|@FILE|-] [--wait]",
		Short: "Submit a job: a single task or a workflow graph",
		Long: `Submits a job and prints its ID. GRAPH is a file that contains a workflow graph in JSON or text
form, or - for stdin. With --task, the job is a single task. With --workflow, it is whatever workers
have registered under that name. The input is JSON, given inline, as @FILE, or as - for stdin; it
defaults to null.

With --wait, the command waits for the job and prints its result, and the exit code reports the
outcome.`,
		Example: cli.Examples(
			`fanfold submit --task email.send -i '{"to":"ann@example.com"}' --run-in 10m`,
			"fanfold submit order.json -i @order-1042.json --key order-1042 --wait",
			"fanfold submit --workflow words --files 'books/*.txt' --wait",
		),
		Args: cli.Args(cobra.MaximumNArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			ctx := cmd.Context()
			if f.timeout > 0 {
				var cancel context.CancelFunc
				ctx, cancel = context.WithTimeout(ctx, f.timeout)
				defer cancel()
			}
			return submitJob(ctx, cmd, a, f, args)
		},
	}
	cmd.Flags().StringVar(&f.task, "task", "", "submit this single task instead of a graph")
	cli.WorkflowFlags(cmd, &f.workflow, &f.files)
	cmd.Flags().StringVar(&f.queue, "queue", "",
		`queue for the job's tasks (default: as set in the graph or declared by the task, or else "default")`)
	cmd.Flags().StringVarP(&f.input, "input", "i", "null", "job input: JSON, @FILE, or - for stdin")
	cli.ForceInputFlag(cmd)
	userinput.NonEmptyVar(cmd.Flags(), &f.id, "id", "",
		"job ID (a ULID); repeating the command with the same ID returns the same job")
	userinput.NonEmptyVar(cmd.Flags(), &f.key, "key", "",
		"idempotency key: resubmitting within 24 h, or while the job runs, returns the first job")
	cli.NamespaceFlag(cmd, &f.namespace)
	cmd.Flags().StringVar(&f.partition, "partition", "",
		"fairness key (partition) of the job's tasks, for fair queuing and per-partition limits")
	cmd.Flags().IntVar(&f.priority, "priority", -1,
		"priority of the job's tasks, from 0 (highest) to 9 (lowest); -1 keeps each task's own")
	f.unique.add(cmd.Flags())
	cmd.Flags().BoolVar(&f.wait, "wait", false, "wait for the result and print it")
	f.limits.Add(cmd)
	f.job.add(cmd)
	userinput.DurationVar(cmd.Flags(), &f.timeout, "timeout", 0,
		"stop waiting after this duration; the job keeps running (default: no timeout)")
	groupSubmitFlags(cmd)
	return cmd
}

func groupSubmitFlags(cmd *cobra.Command) {
	cli.GroupFlags(cmd, "What to run", "task", "workflow", "input", "force", "files", "namespace")
	cli.GroupFlags(cmd, "Waiting for the result", "wait", "timeout")
	cli.GroupFlags(cmd, "Queues and workers", "queue", "priority", "partition", "partition-by", "version")
	cli.GroupFlags(cmd, "Start time", "run-in", "start-at", "start-within", "start-by")
	cli.GroupFlags(cmd, "Retries", "attempts", "retry-first", "retry-factor", "retry-cap", "retry-jitter",
		"retry-deadline", "permanent-on", "discard-on", "crash-limit", "at-most-once")
	cli.GroupFlags(cmd, "Timeouts", "attempt-timeout", "hard-timeout", "heartbeat-timeout", "queue-wait",
		"job-timeout")
	cli.GroupFlags(cmd, "Idempotency and unique jobs", "key", "id", "unique", "on-conflict", "unique-scope",
		"unique-ttl", "shared-scope", "throttle", "debounce", "keep-latest")
	cli.GroupFlags(cmd, "Signals", "signal", "request")
	cli.GroupFlags(cmd, "Metadata and retention", "attribute", "header", "batch", "retain")
}

func submitJob(ctx context.Context, cmd *cobra.Command, a *cli.App, f submitFlags, args []string) error {
	if f.wait && f.job.request != "" {
		return exit.Usagef("--wait and --request are mutually exclusive: --request waits for the reply")
	}
	registered, err := a.RegisteredWorkflow(ctx, f.namespace, f.workflow, f.job.version, f.task != "" || len(args) > 0)
	if err == nil {
		f.input, err = cli.FilesInput(registered, f.files, f.input)
	}
	if err != nil {
		return err
	}
	var graph *dag.Graph
	if registered != nil {
		graph, err = cli.WithQueue(registered.GetGraph(), f.queue)
	} else {
		graph, err = a.ReadGraph(f.task, f.queue, args)
	}
	if err != nil {
		return err
	}
	if f.job.partitionBy != "" {
		eachTask(graph, func(o *dag.Options) { o.PartitionBy, o.PartitionAs = f.job.partitionBy, nil })
	}
	if graph, err = f.limits.Override(graph); err != nil {
		return err
	}
	input, err := a.ReadInput(f.input)
	if err != nil {
		return err
	}
	if f.id == "" {
		f.id = ulid.Make().String()
	} else if _, err := ulid.ParseStrict(f.id); err != nil {
		return exit.Usagef("invalid --id %q: expected a ULID (26 characters): %v", f.id, err)
	}
	options, err := f.options()
	if err != nil {
		return err
	}
	if options == nil {
		options = new(apiv1.JobOptions)
	}
	if err := f.unique.fill(options); err != nil {
		return err
	}
	if u := options.Unique; u != nil && u.Key == "" {
		u.ByValue = portable.InputKeyOfValue(input)
	}
	job := &apiv1.Job{Id: f.id, Namespace: f.namespace, Workflow: f.workflow, Graph: dag.Encode(graph), Key: f.key, Options: options}
	if err := f.job.fill(job); err != nil {
		return err
	}
	client, err := a.Client()
	if err != nil {
		return err
	}
	typed := statusview.TypedInput{
		Namespace: f.namespace, Name: cmp.Or(f.workflow, f.task), Version: f.job.version, Input: input,
	}
	if err := cli.CheckInput(ctx, cmd, client, typed); err != nil {
		return err
	}
	if job.Input, err = upload(ctx, a, client, job.Namespace, input); err != nil {
		return err
	}
	result, err := client.Submit(ctx, job)
	if err != nil {
		return err
	}
	if result.GetExisting() && result.GetId() != f.id && f.job.request == "" {
		fmt.Fprintf(a.Err, "note: job %s already has this key; no new job was created\n", result.GetId())
	}
	a.NoteMissingWorkers(ctx, client, f.namespace, graph)
	if f.job.request != "" {
		return printReply(ctx, a, client, f.namespace, result.GetRequest())
	}
	if !f.wait {
		return a.Printer().Message(result, func(rows *output.Rows) { rows.Add(result.GetId()) })
	}
	fmt.Fprintln(a.Err, "job", result.GetId())
	err = awaitJob(ctx, a, client, f.namespace, result.GetId())
	return waitFailed(err, jobContinues(f.namespace, result.GetId()))
}

// options returns the job's options, or nil if it has none.
func (f *submitFlags) options() (*apiv1.JobOptions, error) {
	if f.priority < -1 || f.priority > 9 {
		return nil, exit.Usagef("invalid --priority %d: expected 0 to 9", f.priority)
	}
	// The API's priority is one higher, so that 0 keeps each task's own.
	o := &apiv1.JobOptions{Partition: f.partition, Priority: uint32(f.priority + 1)}
	if err := f.limits.SetJobOptions(o); err != nil {
		return nil, err
	}
	if proto.Equal(o, new(apiv1.JobOptions)) {
		return nil, nil
	}
	return o, nil
}

// minUploadBar is the size from which an upload shows a progress bar.
const minUploadBar = 2 << 20

// upload sends a value, and shows a progress bar if it is large.
func upload(ctx context.Context, a *cli.App, client *apiclient.Client, namespace string, document []byte) (*apiv1.Value, error) {
	show := a.Bars()
	if show == nil || len(document) < minUploadBar {
		return client.Upload(ctx, namespace, document, func(int) {})
	}
	defer show()
	return client.Upload(ctx, namespace, document, func(sent int) {
		show(progress.Bar{Label: "upload", State: "MiB", Done: uint64(sent) >> 20, Total: uint64(len(document)) >> 20})
	})
}
