package dashboard

import (
	"cmp"
	"context"
	"net/url"
	"slices"
	"strings"

	"github.com/fanfold/fanfold/cluster/internal/humanize"
	"github.com/fanfold/fanfold/cluster/statusview"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

const (
	// sectionRows is the length of the tables on the page of a queue or a task type.
	sectionRows = 10
	// maxExplained limits the explanations of waiting jobs on one page.
	maxExplained = 5
)

// workload is what the pages of a queue and of a task type have in common.
type workload struct {
	Filter  filter
	Waits   []alert
	Counts  *countsView
	Tenants []*apiv1.JobCounts
	History *historyView
	Recent  *apiv1.HistoryPoint // the last ten minutes
	Retries *retriesView
	Jobs    []jobRow
	Search  *unfinishedSearch
	Workers lines[*apiv1.Worker]
	Limits  []limitRow
}

// workload reads the jobs of a filter that has either a queue or a task.
func (d *dashboard) workload(ctx context.Context, q url.Values, f filter) (v *workload, err error) {
	v = &workload{Filter: f}
	if v.Counts, err = d.counts(ctx, f, map[bool]string{true: "TASK", false: "QUEUE"}[f.Task == ""]); err != nil {
		return nil, err
	}
	v.Counts.Tabs[0].Here = false
	tenants, err := d.counts(ctx, f, "PARTITION")
	if err != nil {
		return nil, err
	}
	if slices.ContainsFunc(tenants.Groups, func(c *apiv1.JobCounts) bool { return c.GetName() != "" }) {
		v.Tenants = firstOf(tenants.Groups, sectionRows).Rows
	}
	if v.History, err = d.history(ctx, q, &apiv1.GetHistoryRequest{Queue: f.Queue, Task: f.Task, Totals: true}); err != nil {
		return nil, err
	}
	v.Recent = totalOf(v.History.Totals, f.Queue, f.Task).GetTotal()
	if v.Retries, err = d.retryGroups(ctx, f); err != nil {
		return nil, err
	}
	v.Retries.Groups = firstOf(v.Retries.Groups, sectionRows).Rows
	jobs, err := d.find(ctx, f, "", sectionRows, listTimeout)
	if err != nil {
		return nil, err
	}
	v.Jobs = d.jobRows(ctx, jobs.Jobs)
	v.Search = jobs.unfinished(f)
	workers, err := d.listWorkers(ctx, f.Namespace)
	if err != nil {
		return nil, err
	}
	v.Workers = firstOf(slices.DeleteFunc(workers, func(w *apiv1.Worker) bool { return !serves(w, f.Queue) && !runs(w, f.Task) }), maxRows)
	if v.Limits, err = d.limitRows(ctx, f.Namespace, v.limitedBy); err != nil {
		return nil, err
	}
	v.Waits, err = d.whyWaiting(ctx, f, v.Counts)
	return v, err
}

// limitedBy reports whether a limit applies to some of the workload's tasks.
func (v *workload) limitedBy(l *apiv1.Limit) bool {
	own := map[string]string{"QUEUE": v.Filter.Queue, "TASK": v.Filter.Task}[l.GetScope()]
	switch {
	case l.GetScope() == "NAMESPACE":
		return true
	case own != "":
		return l.GetName() == own
	}
	return slices.ContainsFunc(v.Counts.Groups, func(c *apiv1.JobCounts) bool { return c.GetName() == l.GetName() })
}

// whyWaiting explains the throttled and the pending jobs of each group by the newest of them.
func (d *dashboard) whyWaiting(ctx context.Context, of filter, counts *countsView) (all []alert, err error) {
	for _, g := range counts.Groups {
		for _, state := range []string{"THROTTLED", "PENDING"} {
			n := g.GetStates()[state]
			if n == 0 || len(all) == maxExplained {
				continue
			}
			f := filter{Namespace: of.Namespace, State: state, Queue: cmp.Or(of.Queue, g.GetName()), Task: cmp.Or(of.Task, g.GetName())}
			found, err := d.find(ctx, f, "", 1, listTimeout)
			if err != nil {
				return nil, err
			}
			if len(found.Jobs) == 0 { // they have stopped waiting
				continue
			}
			job := found.Jobs[0]
			a := alert{Title: humanize.Plural(n, "job") + " of " + f.Task + " throttled", Text: job.GetActivity().GetDetail(), Href: f.Address("jobs")}
			if l := job.GetActivity().GetLimit(); l != nil {
				a.Text = "The limit of " + strings.ToLower(l.GetScope()) + " " + cmp.Or(l.GetName(), l.GetNamespace()) + " is " + describeLimit(l) + "."
				if l.GetPerPartition() {
					a.Text += " The newest of these jobs belongs to " + cmp.Or(job.GetPartition(), "no key") + "."
				}
			}
			if state == "PENDING" {
				a.Title = humanize.Plural(n, "job") + " of " + f.Task + " queued"
				why, err := call(ctx, d.api.ExplainTask, &apiv1.ExplainTaskRequest{Id: job.GetId(), Namespace: f.Namespace, Step: job.GetActivity().GetStep()})
				if err == nil && len(why.GetReasons()) > 0 { // without a leader, the activity's text is used
					a.Severe, a.Text = why.GetReasons()[0].GetCode() == "NO_WORKER", why.GetReasons()[0].GetText()
				}
			}
			if counts.lacksUnfinished() {
				a.Title = "At least " + a.Title
			}
			all = append(all, a)
		}
	}
	return all, nil
}

type queueView struct {
	*apiv1.Queue
	Load *workload
}

func (v *queueView) heading() string { return v.GetName() }

func (d *dashboard) queue(ctx context.Context, q url.Values, state *pageState) (any, error) {
	defer state.timed()()
	res, err := call(ctx, d.api.GetQueue, &apiv1.GetQueueRequest{
		Name: &apiv1.QueueName{Namespace: q.Get("namespace"), Queue: q.Get("name")}, Consistency: stale,
	})
	if err != nil {
		return nil, err
	}
	load, err := d.workload(ctx, q, filter{Namespace: q.Get("namespace"), Queue: res.GetQueue().GetName()})
	return &queueView{res.GetQueue(), load}, err
}

type taskTypeView struct{ Load *workload }

func (v *taskTypeView) heading() string { return v.Load.Filter.Task }

func (d *dashboard) taskType(ctx context.Context, q url.Values, state *pageState) (any, error) {
	defer state.timed()()
	if q.Get("name") == "" {
		return nil, notFound("the address names no task")
	}
	load, err := d.workload(ctx, q, filter{Namespace: q.Get("namespace"), Task: q.Get("name")})
	return &taskTypeView{load}, err
}

type taskRow struct {
	*apiv1.JobCounts
	Recent    *apiv1.HistoryPoint // the sum over the time range
	BusySlots float64             // on average
	Workers   int
}

type taskTypesView struct {
	lines[*taskRow]
	Partial bool
	Range   string // as in the query
	Ranges  []tab
}

// taskTypes lists the tasks that have jobs, workers or a history.
func (d *dashboard) taskTypes(ctx context.Context, q url.Values, state *pageState) (any, error) {
	defer state.timed()()
	counts, err := d.counts(ctx, filter{Namespace: q.Get("namespace")}, "TASK")
	if err != nil {
		return nil, err
	}
	h, err := d.history(ctx, q, &apiv1.GetHistoryRequest{Totals: true, RangeMs: ranges[0].span.Milliseconds()})
	if err != nil {
		return nil, err
	}
	workers, err := call(ctx, d.api.ListWorkers, &apiv1.ListWorkersRequest{Namespace: q.Get("namespace"), Consistency: stale})
	if err != nil {
		return nil, err
	}
	var rows []*taskRow
	byName := map[string]*taskRow{}
	row := func(name string) *taskRow {
		if byName[name] == nil {
			byName[name] = &taskRow{JobCounts: &apiv1.JobCounts{Name: name}, Recent: &apiv1.HistoryPoint{}}
			rows = append(rows, byName[name])
		}
		return byName[name]
	}
	for _, c := range counts.Groups {
		row(c.GetName()).JobCounts = c
	}
	for _, t := range h.Totals {
		if t.GetTask() != "" {
			r := row(t.GetTask())
			r.Recent = cmp.Or(t.GetInRange(), r.Recent)
			r.BusySlots = float64(r.Recent.GetRunMs()) / float64(h.recordedMS)
		}
	}
	for _, w := range workers.GetWorkers() {
		for _, k := range w.GetKinds() {
			row(k.GetName()).Workers++
		}
	}
	slices.SortFunc(rows, func(a, b *taskRow) int { return cmp.Compare(a.GetName(), b.GetName()) })
	return &taskTypesView{first(rows), counts.lacksUnfinished(), q.Get("range"), h.Ranges}, nil
}

func (d *dashboard) queues(ctx context.Context, q url.Values, _ *pageState) (any, error) {
	res, err := call(ctx, d.api.ListQueues, &apiv1.ListQueuesRequest{Namespace: q.Get("namespace"), Consistency: stale})
	return first(statusview.FullestQueues(res.GetQueues())), err
}
