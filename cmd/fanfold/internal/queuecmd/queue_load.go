package queuecmd

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/fanfold/fanfold/cluster/statusview"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/apiclient"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/output"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
)

// maxLoadTasks limits the tasks whose load `queue show` lists.
const maxLoadTasks = 5

// loadRanges are compared side by side, so that a change stands out.
var loadRanges = []struct {
	name string
	span time.Duration
}{{"10m", 10 * time.Minute}, {"1h", time.Hour}, {"24h", 24 * time.Hour}}

// load is the recent history of a queue, and of the tasks that its workers run.
type load struct {
	queue     string
	tasks     []string                    // those with the most run time first
	histories []*apiv1.GetHistoryResponse // for each of loadRanges
}

// readLoad returns an empty load if the node cannot tell, because the queue is worth showing anyway.
func readLoad(ctx context.Context, client *apiclient.Client, name *apiv1.QueueName) (l load) {
	l.queue = name.GetQueue()
	for _, r := range loadRanges {
		h, err := apiclient.Call(ctx, client, apiv1connect.FanfoldClient.GetHistory, &apiv1.GetHistoryRequest{
			Namespace: name.GetNamespace(), RangeMs: r.span.Milliseconds(), Totals: true,
		})
		if err != nil {
			return load{}
		}
		l.histories = append(l.histories, h)
	}
	workers, _ := apiclient.Call(ctx, client, apiv1connect.FanfoldClient.ListWorkers,
		&apiv1.ListWorkersRequest{Namespace: name.GetNamespace()})
	served := map[string]bool{}
	for _, w := range workers.GetWorkers() {
		if slices.ContainsFunc(w.GetQueues(), func(q *apiv1.QueueSlots) bool { return q.GetQueue() == l.queue }) {
			for _, kind := range w.GetKinds() {
				served[kind.GetName()] = true
			}
		}
	}
	totals := slices.Clone(l.histories[len(l.histories)-1].GetTotals())
	slices.SortStableFunc(totals, func(a, b *apiv1.HistoryTotal) int {
		return cmp.Compare(b.GetInRange().GetRunMs(), a.GetInRange().GetRunMs())
	})
	for _, t := range totals {
		if served[t.GetTask()] && len(l.tasks) < maxLoadTasks {
			l.tasks = append(l.tasks, t.GetTask())
		}
	}
	return l
}

// table adds nothing for a queue that has had no attempts in the last day.
func (l load) table(rows *output.Rows) {
	own := l.rowsOf("this queue", l.queue, "")
	if len(own) == 0 {
		return
	}
	rows.Add()
	rows.Add("LOAD", "LAST", "ATTEMPTS", "FAILED", "MEAN RUN", "TOTAL RUN", "BUSY SLOTS", "HIGHEST P99 WAIT")
	for _, task := range l.tasks {
		own = append(own, l.rowsOf("task "+task, "", task)...)
	}
	for _, cells := range own {
		rows.Add(cells...)
	}
}

// rowsOf returns a row for each range in which a queue or a task has had attempts.
func (l load) rowsOf(label, queue, task string) (all [][]any) {
	for i, h := range l.histories {
		for _, t := range h.GetTotals() {
			sum := t.GetInRange()
			attempts := sum.GetSucceeded() + sum.GetFailed() + sum.GetStopped()
			if t.GetQueue() != queue || t.GetTask() != task || attempts == 0 {
				continue
			}
			busy := float64(sum.GetRunMs()) / float64(statusview.RecordedMS(h, time.Now()))
			all = append(all, []any{
				label, loadRanges[i].name, attempts, sum.GetFailed(), runTime(sum.GetRunMs() / attempts),
				runTime(sum.GetRunMs()), fmt.Sprintf("%.2f", busy), runTime(uint64(sum.GetWaitP99Ms())),
			})
		}
	}
	return all
}

func runTime(ms uint64) string { return output.Duration(time.Duration(ms) * time.Millisecond) }
