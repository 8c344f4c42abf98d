package queuecmd

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/fanfold/fanfold/cluster/statusview"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/apiclient"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/cli"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/output"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
)

func queueCmd(a *cli.App) *cobra.Command {
	cmd := cli.Group("queue", "Inspect and manage queues", queueListCmd(a), queueShowCmd(a), queueSetCmd(a),
		queuePauseCmd(a), queueResumeCmd(a),
		queueDrainCmd(a), queueUndrainCmd(a), queuePurgeCmd(a), queueDeleteCmd(a))
	cmd.Example = cli.Examples(
		"fanfold queue list",
		"fanfold queue pause mail",
	)
	return cmd
}

func queueListCmd(a *cli.App) *cobra.Command {
	var namespace string
	cmd := &cobra.Command{
		Use:         "list",
		Short:       "List queues with their backlog, running tasks and free slots",
		Example:     cli.Examples("fanfold queue list --watch"),
		Annotations: cli.DashboardControl("page queues"),
		Args:        cli.Args(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error {
			answer, err := a.Call(cmd.Context(), apiv1connect.FanfoldClient.ListQueues,
				&apiv1.ListQueuesRequest{Namespace: namespace})
			if err != nil {
				return err
			}
			for _, queue := range answer.GetQueues() {
				if queue.GetPending() > 0 && queue.GetSlots() == 0 {
					fmt.Fprintf(a.Err, "note: %d tasks are waiting in %q, which has no workers\n",
						queue.GetPending(), queue.GetName())
				}
			}
			return a.Printer().Message(answer, func(rows *output.Rows) {
				rows.Add("QUEUE", "PENDING", "STARTED", "SLOTS", "FREE", "STATE", "LONGEST WAIT")
				for _, queue := range answer.GetQueues() {
					rows.Add(queue.GetName(), queue.GetPending(), queue.GetStarted(), queue.GetSlots(), queue.GetFree(),
						cli.QueueState(queue), cli.LongestWait(queue))
				}
			})
		},
	}
	cli.NamespaceFlag(cmd, &namespace)
	return cmd
}

// onQueue returns a command whose argument is a queue name.
func onQueue(a *cli.App, use, short string, do func(*cobra.Command, *apiclient.Client, *apiv1.QueueName) error) *cobra.Command {
	return a.OnName(use+" QUEUE", short, a.CompleteQueue(),
		func(cmd *cobra.Command, client *apiclient.Client, namespace, queue string) error {
			return do(cmd, client, &apiv1.QueueName{Namespace: namespace, Queue: queue})
		})
}

func queueShowCmd(a *cli.App) *cobra.Command {
	cmd := onQueue(a, "show", "Show a queue's tasks, settings and job counts",
		func(cmd *cobra.Command, client *apiclient.Client, name *apiv1.QueueName) error {
			answer, err := apiclient.Call(cmd.Context(), client, apiv1connect.FanfoldClient.GetQueue,
				&apiv1.GetQueueRequest{Name: name})
			if err != nil {
				return err
			}
			return a.Printer().Message(answer.GetQueue(), func(rows *output.Rows) {
				queueTable(rows, answer.GetQueue())
				readLoad(cmd.Context(), client, name).table(rows)
			})
		})
	cmd.Example = cli.Examples("fanfold queue show mail")
	cmd.Annotations = cli.DashboardControl("page queue")
	return cmd
}

func queueTable(rows *output.Rows, q *apiv1.Queue) {
	rows.Add("queue", q.GetName())
	rows.Add("state", cli.QueueState(q))
	rows.Add("tasks", fmt.Sprintf("%d pending, %d started", q.GetPending(), q.GetStarted()))
	rows.Add("longest wait", cli.LongestWait(q))
	rows.Add("slots", fmt.Sprintf("%d, %d free", q.GetSlots(), q.GetFree()))
	set := q.GetSettings()
	ageing := "off"
	if set.GetAgeingMs() >= 0 {
		ageing = output.Millis(set.GetAgeingMs()) + " per priority level"
	}
	rows.Add("ageing", ageing)
	if !set.GetStartedFirst() {
		rows.Add("order", "fifo")
	}
	if ms := set.GetLatencyTargetMs(); ms != 0 {
		rows.Add("latency target", output.Millis(ms))
	}
	for _, partition := range slices.Sorted(maps.Keys(set.GetWeights())) {
		rows.Add("weight", fmt.Sprintf("%s=%d", partition, set.GetWeights()[partition]))
	}
	rows.Add("budget", cli.BudgetText(set.GetBudget()))
	jobs := q.GetJobs()
	rows.Add()
	rows.Add("JOBS", "COUNT", "BYTES", "RETENTION")
	rows.Add("unfinished", jobs.GetUnfinished().GetJobs(), output.Bytes(int64(jobs.GetUnfinished().GetBytes())))
	for _, s := range []struct {
		name string
		n    *apiv1.JobTally
		keep *apiv1.Retention
	}{
		{"SUCCESS", jobs.GetSuccess(), set.GetSuccess()}, {"FAILURE", jobs.GetFailure(), set.GetFailure()},
		{"CANCELED", jobs.GetCanceled(), set.GetCanceled()},
	} {
		rows.Add(s.name, s.n.GetJobs(), output.Bytes(int64(s.n.GetBytes())), cli.RetentionText(s.keep))
	}
}

func queuePauseCmd(a *cli.App) *cobra.Command {
	cmd := onQueue(a, "pause", "Pause a queue: running tasks finish, and no new tasks start",
		func(cmd *cobra.Command, client *apiclient.Client, name *apiv1.QueueName) error {
			_, err := apiclient.Call(cmd.Context(), client, apiv1connect.FanfoldClient.PauseQueue,
				&apiv1.PauseQueueRequest{Name: name})
			return a.Done(err, "queue %s is paused", name.GetQueue())
		})
	cmd.Example = cli.Examples("fanfold queue pause mail")
	return cmd
}

func queueResumeCmd(a *cli.App) *cobra.Command {
	cmd := onQueue(a, "resume", "Resume a paused queue",
		func(cmd *cobra.Command, client *apiclient.Client, name *apiv1.QueueName) error {
			_, err := apiclient.Call(cmd.Context(), client, apiv1connect.FanfoldClient.ResumeQueue,
				&apiv1.ResumeQueueRequest{Name: name})
			return a.Done(err, "queue %s resumed", name.GetQueue())
		})
	cmd.Example = cli.Examples("fanfold queue resume mail")
	return cmd
}

func queueDrainCmd(a *cli.App) *cobra.Command {
	cmd := onQueue(a, "drain", "Drain a queue: reject new jobs and finish the existing ones",
		func(cmd *cobra.Command, client *apiclient.Client, name *apiv1.QueueName) error {
			_, err := apiclient.Call(cmd.Context(), client, apiv1connect.FanfoldClient.DrainQueue,
				&apiv1.DrainQueueRequest{Name: name})
			return a.Done(err, "queue %s is draining: new jobs are rejected", name.GetQueue())
		})
	cmd.Example = cli.Examples("fanfold queue drain mail")
	return cmd
}

func queueUndrainCmd(a *cli.App) *cobra.Command {
	cmd := onQueue(a, "undrain", "Let a drained queue accept new jobs again",
		func(cmd *cobra.Command, client *apiclient.Client, name *apiv1.QueueName) error {
			_, err := apiclient.Call(cmd.Context(), client, apiv1connect.FanfoldClient.UndrainQueue,
				&apiv1.UndrainQueueRequest{Name: name})
			return a.Done(err, "queue %s accepts new jobs", name.GetQueue())
		})
	cmd.Example = cli.Examples("fanfold queue undrain mail")
	return cmd
}

func queueDeleteCmd(a *cli.App) *cobra.Command {
	cmd := onQueue(a, "delete", "Delete a queue that has no unfinished jobs, workers or limits",
		func(cmd *cobra.Command, client *apiclient.Client, name *apiv1.QueueName) error {
			_, err := apiclient.Call(cmd.Context(), client, apiv1connect.FanfoldClient.DeleteQueue,
				&apiv1.DeleteQueueRequest{Name: name})
			return a.Done(err, "queue %s deleted", name.GetQueue())
		})
	cmd.Example = cli.Examples("fanfold queue delete mail")
	return cmd
}

// purgePollInterval is how often `queue purge` checks for completion.
const purgePollInterval = 50 * time.Millisecond

func queuePurgeCmd(a *cli.App) *cobra.Command {
	var dryRun bool
	cmd := onQueue(a, "purge", "Clear a queue: cancel its waiting jobs, even half-finished ones",
		func(cmd *cobra.Command, client *apiclient.Client, name *apiv1.QueueName) error {
			ctx := cmd.Context()
			if dryRun {
				return previewPurge(ctx, a, client, name)
			}
			a.WarnOfListed(ctx, client, statusview.Lister.PreviewPurge, name.GetNamespace(), name.GetQueue())
			if _, err := apiclient.Call(ctx, client, apiv1connect.FanfoldClient.PurgeQueue, &apiv1.PurgeQueueRequest{Name: name}); err != nil {
				return err
			}
			for {
				answer, err := apiclient.Call(ctx, client, apiv1connect.FanfoldClient.GetQueue,
					&apiv1.GetQueueRequest{Name: name})
				if err != nil {
					return err
				}
				if jobs := answer.GetQueue().GetJobs(); !jobs.GetPurging() {
					return a.Done(nil, "queue %s purged: %d jobs canceled", name.GetQueue(), jobs.GetPurged())
				}
				if err := apiclient.Sleep(ctx, purgePollInterval); err != nil {
					return err // the purge continues in the cluster
				}
			}
		})
	cmd.Example = cli.Examples("fanfold queue purge mail --dry-run", "fanfold queue purge mail")
	cli.DryRunFlag(cmd, &dryRun, "canceled")
	return cmd
}
