package main

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/fanfold/fanfold/cmd/fanfold/internal/apiclient"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/output"
	"github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
)

func (a *app) queue() *cobra.Command {
	return group("queue", "Inspect and manage queues", a.queueList(), a.queueShow(), a.queueSet(), a.queuePause(), a.queueResume(),
		a.queueDrain(), a.queueUndrain(), a.queuePurge())
}

func (a *app) queueList() *cobra.Command {
	var namespace string
	cmd := &cobra.Command{
		Use: "list", Short: "List queues with their backlog, running tasks and free slots", Args: arguments(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error {
			client, err := a.client()
			if err != nil {
				return err
			}
			answer, err := apiclient.Call(cmd.Context(), client, apiv1connect.FanfoldClient.ListQueues,
				&apiv1.ListQueuesRequest{Namespace: namespace})
			if err != nil {
				return err
			}
			for _, queue := range answer.GetQueues() {
				if queue.GetPending() > 0 && queue.GetSlots() == 0 {
					fmt.Fprintf(a.err, "note: %d tasks are waiting in %q, which has no workers\n", queue.GetPending(), queue.GetName())
				}
			}
			return a.printer().Message(answer, func(rows *output.Rows) {
				rows.Add("QUEUE", "PENDING", "STARTED", "SLOTS", "FREE", "STATE", "LONGEST WAIT")
				for _, queue := range answer.GetQueues() {
					rows.Add(queue.GetName(), queue.GetPending(), queue.GetStarted(), queue.GetSlots(), queue.GetFree(), queueState(queue), longestWait(queue))
				}
			})
		},
	}
	namespaceFlag(cmd, &namespace)
	return cmd
}

// LongestWait formats how long the oldest task of a queue has waited.
func longestWait(q *apiv1.Queue) string {
	if q.GetOldestWaitMs() == 0 {
		return "-"
	}
	text := output.Millis(q.GetOldestWaitMs())
	if q.GetThrottledWaitMs() == q.GetOldestWaitMs() {
		return text + " (throttled)"
	}
	return text
}

// QueueState lists the conditions that restrict a queue, or returns "open".
func queueState(q *apiv1.Queue) string {
	var states []string
	if q.GetPaused() {
		states = append(states, "paused")
	}
	if q.GetThrottledWaitMs() > 0 {
		states = append(states, "throttled")
	}
	if q.GetDraining() {
		states = append(states, "draining")
	}
	if q.GetJobs().GetPurging() {
		states = append(states, "purging")
	}
	if len(states) == 0 {
		return "open"
	}
	return strings.Join(states, ", ")
}

// onQueue returns a command whose argument is a queue name.
func (a *app) onQueue(use, short string, do func(*cobra.Command, *apiclient.Client, *apiv1.QueueName) error) *cobra.Command {
	return a.onID(use+" QUEUE", short, a.completeQueue(), func(cmd *cobra.Command, client *apiclient.Client, namespace, queue string) error {
		return do(cmd, client, &apiv1.QueueName{Namespace: namespace, Queue: queue})
	})
}

func (a *app) queueShow() *cobra.Command {
	return a.onQueue("show", "Show a queue's tasks, settings and job counts", func(cmd *cobra.Command, client *apiclient.Client, name *apiv1.QueueName) error {
		answer, err := apiclient.Call(cmd.Context(), client, apiv1connect.FanfoldClient.GetQueue, &apiv1.GetQueueRequest{Name: name})
		if err != nil {
			return err
		}
		return a.printer().Message(answer.GetQueue(), func(rows *output.Rows) { queueTable(rows, answer.GetQueue()) })
	})
}

func queueTable(rows *output.Rows, q *apiv1.Queue) {
	rows.Add("queue", q.GetName())
	rows.Add("state", queueState(q))
	rows.Add("tasks", fmt.Sprintf("%d pending, %d started", q.GetPending(), q.GetStarted()))
	rows.Add("longest wait", longestWait(q))
	rows.Add("slots", fmt.Sprintf("%d, %d free", q.GetSlots(), q.GetFree()))
	set := q.GetSettings()
	ageing := "off"
	if set.GetAgeingMs() >= 0 {
		ageing = output.Millis(set.GetAgeingMs()) + " per priority level"
	}
	rows.Add("ageing", ageing)
	for _, partition := range slices.Sorted(maps.Keys(set.GetWeights())) {
		rows.Add("weight", fmt.Sprintf("%s=%d", partition, set.GetWeights()[partition]))
	}
	rows.Add("budget", budgetText(set.GetBudget()))
	jobs := q.GetJobs()
	rows.Add()
	rows.Add("JOBS", "COUNT", "BYTES", "RETENTION")
	rows.Add("unfinished", jobs.GetUnfinished().GetJobs(), output.Bytes(int64(jobs.GetUnfinished().GetBytes())))
	for _, s := range []struct {
		name string
		n    *apiv1.JobTally
		keep *apiv1.Retention
	}{
		{"SUCCESS", jobs.GetSuccess(), set.GetSuccess()}, {"FAILURE", jobs.GetFailure(), set.GetFailure()}, {"CANCELED", jobs.GetCanceled(), set.GetCanceled()},
	} {
		rows.Add(s.name, s.n.GetJobs(), output.Bytes(int64(s.n.GetBytes())), keepText(s.keep))
	}
}

// BudgetText formats a quota on jobs and bytes.
func budgetText(b *apiv1.Budget) string {
	return cmp.Or(strings.Join(limitTexts(b.GetJobs(), b.GetBytes()), ", "), "none")
}

// RetentionText formats a retention policy.
func keepText(r *apiv1.Retention) string {
	age := "default age"
	if r.GetAgeMs() > 0 {
		age = output.Millis(r.GetAgeMs())
	}
	return strings.Join(append([]string{age}, limitTexts(r.GetCount(), r.GetBytes())...), ", ")
}

// limitTexts formats the limits that are not 0.
func limitTexts(jobs, bytes uint64) (texts []string) {
	if jobs > 0 {
		texts = append(texts, fmt.Sprintf("%d jobs", jobs))
	}
	if bytes > 0 {
		texts = append(texts, output.Bytes(int64(bytes)))
	}
	return texts
}
