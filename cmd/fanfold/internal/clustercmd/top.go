package clustercmd

import (
	"cmp"
	"context"
	"fmt"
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

// topRows limits the queues and workers shown, which are sorted busiest first.
const topRows = 15

// topView is one sample of `fanfold top`.
type topView struct {
	Leader   string            `json:"leader"`
	Nodes    int               `json:"nodes"`
	Reached  int               `json:"reached"`
	Rates    *statusview.Rates `json:"per_second"`
	Queues   []*apiv1.Queue    `json:"queues"`
	Workers  []*apiv1.Worker   `json:"workers"`
	Problems []*apiv1.Problem  `json:"problems"`
}

func topCmd(a *cli.App) *cobra.Command {
	var namespace string
	var meter statusview.Meter
	cmd := &cobra.Command{
		Use:     "top",
		Short:   "Show problems, throughput, the longest queues and the busiest workers",
		Example: cli.Examples("fanfold top --watch"),
		Args:    cli.Args(cobra.NoArgs),
		RunE: a.WithClient(func(cmd *cobra.Command, client *apiclient.Client, _ []string) error {
			if !meter.Began() { // a rate needs two samples
				s, err := client.Status(cmd.Context())
				if err != nil {
					return err
				}
				meter.Next(s.GetCounters())
				if err := apiclient.Sleep(cmd.Context(), time.Second); err != nil {
					return err
				}
			}
			view, counters, err := sampleTop(cmd.Context(), client, namespace)
			if err != nil {
				return err
			}
			view.Rates = meter.Next(counters)
			return a.Printer().Value(view, func(rows *output.Rows) { topTable(rows, view) })
		}),
	}
	cli.NamespaceFlag(cmd, &namespace)
	return cmd
}

func sampleTop(ctx context.Context, client *apiclient.Client, namespace string) (v *topView, counters *apiv1.Counters, err error) {
	s, err := client.Status(ctx)
	if err != nil {
		return nil, nil, err
	}
	v = &topView{Leader: s.GetLeaderId(), Nodes: len(s.GetNodes()), Reached: statusview.ReachedNodes(s.GetNodes())}
	queues, err := apiclient.Call(ctx, client, apiv1connect.FanfoldClient.ListQueues,
		&apiv1.ListQueuesRequest{Namespace: namespace})
	if err != nil {
		return nil, nil, err
	}
	workers, err := apiclient.Call(ctx, client, apiv1connect.FanfoldClient.ListWorkers,
		&apiv1.ListWorkersRequest{Namespace: namespace})
	if err != nil {
		return nil, nil, err
	}
	problems, err := listProblems(ctx, client, namespace)
	if err != nil {
		return nil, nil, err
	}
	v.Problems = statusview.WithProblems(s, problems)
	v.Queues, v.Workers = statusview.FullestQueues(queues.GetQueues()), workers.GetWorkers()
	slices.SortStableFunc(v.Workers, func(a, b *apiv1.Worker) int { return cmp.Compare(usedSlots(b), usedSlots(a)) })
	return v, s.GetCounters(), nil
}

// usedSlots returns the number of a worker's slots that are in use.
func usedSlots(w *apiv1.Worker) (n uint32) {
	for _, q := range w.GetUsed() {
		n += q.GetSlots()
	}
	return n
}

func topTable(rows *output.Rows, v *topView) {
	rows.Add(fmt.Sprintf("%d of %d nodes, leader %s", v.Reached, v.Nodes, output.Dash(v.Leader)))
	if r := v.Rates; r != nil { // a token that is scoped to namespaces cannot read the cluster's counters
		rows.Add(fmt.Sprintf(
			"per second: %.1f jobs submitted, %.1f jobs finished, %.1f tasks completed, %.1f attempts failed",
			r.Submitted, r.Ended, r.Tasks, r.Failures))
	}
	rows.Add()
	for _, p := range v.Problems {
		mark := "warn "
		if p.GetEndedMs() != 0 {
			mark = "ended"
		}
		rows.Add(mark + "  " + p.GetTitle() + ". " + p.GetEvidence())
		rows.Add("       next: " + nextStep(p))
	}
	if len(v.Problems) > 0 {
		rows.Add()
	}
	rows.Add("QUEUE", "PENDING", "STARTED", "SLOTS", "FREE", "STATE", "LONGEST WAIT")
	for _, q := range v.Queues[:min(len(v.Queues), topRows)] {
		rows.Add(q.GetName(), q.GetPending(), q.GetStarted(), q.GetSlots(), q.GetFree(),
			cli.QueueState(q), cli.LongestWait(q))
	}
	omittedRow(rows, "queues", len(v.Queues))
	rows.Add()
	rows.Add("WORKER", "SLOTS USED", "STATE")
	for _, w := range v.Workers[:min(len(v.Workers), topRows)] {
		rows.Add(w.GetName(), cli.WorkerSlots(w), cli.WorkerState(w))
	}
	omittedRow(rows, "workers", len(v.Workers))
}

func omittedRow(rows *output.Rows, what string, n int) {
	if n > topRows {
		rows.Add(fmt.Sprintf("and %d more %s", n-topRows, what))
	}
}
