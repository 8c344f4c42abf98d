package dashboard

import (
	"cmp"
	"context"
	"net/url"
	"slices"
	"strings"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

const (
	// sectionRows is the length of the tables on the page of a queue or a task type.
	sectionRows = 10
	// maxExplained is for how many task types a page explains why they wait.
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
	Jobs    []*apiv1.JobStatus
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
	if v.Retries, err = d.retryGroups(ctx, f, ""); err != nil {
		return nil, err
	}
	v.Retries.Groups = firstOf(v.Retries.Groups, sectionRows).Rows
	jobs, err := d.find(ctx, f, "", sectionRows, findFor)
	if err != nil {
		return nil, err
	}
	v.Jobs = jobs.Jobs
	workers, err := d.listWorkers(ctx, f.Namespace)
	if err != nil {
		return nil, err
	}
	v.Workers = firstOf(slices.DeleteFunc(workers, func(w *apiv1.Worker) bool { return !serves(w, f.Queue) && !runs(w, f.Task) }), rowsMax)
	if v.Limits, err = d.limitRows(ctx, f.Namespace, v.boundedBy); err != nil {
		return nil, err
	}
	v.Waits, err = d.whyWaiting(ctx, f, v.Counts.Groups)
	return v, err
}

// boundedBy reports whether a limit applies to some of the workload's tasks.
func (v *workload) boundedBy(l *apiv1.Limit) bool {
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
func (d *dashboard) whyWaiting(ctx context.Context, of filter, groups []*apiv1.JobCounts) (all []alert, err error) {
	for _, g := range groups {
		for _, state := range []string{"THROTTLED", "PENDING"} {
			n := g.GetStates()[state]
			if n == 0 || len(all) == maxExplained {
				continue
			}
			f := filter{Namespace: of.Namespace, State: state, Queue: cmp.Or(of.Queue, g.GetName()), Task: cmp.Or(of.Task, g.GetName())}
			found, err := d.find(ctx, f, "", 1, findFor)
			if err != nil {
				return nil, err
			}
			if len(found.Jobs) == 0 { // they have moved on
				continue
			}
			job := found.Jobs[0]
			a := alert{Title: plural(n, "job") + " of " + f.Task + " throttled", Text: job.GetActivity().GetDetail(), Href: f.Address("jobs")}
			if l := job.GetActivity().GetLimit(); l != nil {
				a.Text = "The limit of " + strings.ToLower(l.GetScope()) + " " + cmp.Or(l.GetName(), l.GetNamespace()) + " is " + bound(l) + "."
				if l.GetPerPartition() {
					a.Text += " The newest of these jobs belongs to " + cmp.Or(job.GetPartition(), "no key") + "."
				}
			}
			if state == "PENDING" {
				a.Title = plural(n, "job") + " of " + f.Task + " pending"
				why, err := call(ctx, d.api.ExplainTask, &apiv1.ExplainTaskRequest{Id: job.GetId(), Namespace: f.Namespace, Step: job.GetActivity().GetStep()})
				if err == nil && len(why.GetReasons()) > 0 { // without a leader the activity has to do
					a.Severe, a.Text = why.GetReasons()[0].GetCode() == "NO_WORKER", why.GetReasons()[0].GetText()
				}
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

func (d *dashboard) queue(ctx context.Context, q url.Values, seen *memory) (any, error) {
	defer seen.timed()()
	res, err := call(ctx, d.api.GetQueue, &apiv1.GetQueueRequest{Name: &apiv1.QueueName{Namespace: q.Get("namespace"), Queue: q.Get("name")}, Consistency: stale})
	if err != nil {
		return nil, err
	}
	load, err := d.workload(ctx, q, filter{Namespace: q.Get("namespace"), Queue: res.GetQueue().GetName()})
	return &queueView{res.GetQueue(), load}, err
}

type taskTypeView struct{ Load *workload }

func (v *taskTypeView) heading() string { return v.Load.Filter.Task }

func (d *dashboard) taskType(ctx context.Context, q url.Values, seen *memory) (any, error) {
	defer seen.timed()()
	if q.Get("name") == "" {
		return nil, noSuch("the address names no task")
	}
	load, err := d.workload(ctx, q, filter{Namespace: q.Get("namespace"), Task: q.Get("name")})
	return &taskTypeView{load}, err
}

type taskRow struct {
	*apiv1.JobCounts
	Recent  *apiv1.HistoryPoint
	Workers int
}

// taskTypes lists the tasks that have jobs, workers or a history.
func (d *dashboard) taskTypes(ctx context.Context, q url.Values, seen *memory) (any, error) {
	defer seen.timed()()
	counts, err := d.counts(ctx, filter{Namespace: q.Get("namespace")}, "TASK")
	if err != nil {
		return nil, err
	}
	h, err := call(ctx, d.api.GetHistory, &apiv1.GetHistoryRequest{Namespace: q.Get("namespace"), Totals: true})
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
	for _, t := range h.GetTotals() {
		if t.GetTask() != "" {
			row(t.GetTask()).Recent = t.GetTotal()
		}
	}
	for _, w := range workers.GetWorkers() {
		for _, k := range w.GetKinds() {
			row(k.GetName()).Workers++
		}
	}
	slices.SortFunc(rows, func(a, b *taskRow) int { return cmp.Compare(a.GetName(), b.GetName()) })
	return first(rows), nil
}

// limitRow is a limit, and the throttled jobs of its queue or task.
type limitRow struct {
	*apiv1.LimitStatus
	Throttled uint64
	Href      string
}

func (d *dashboard) limitRows(ctx context.Context, namespace string, wanted func(*apiv1.Limit) bool) (rows []limitRow, err error) {
	res, err := call(ctx, d.api.ListLimits, &apiv1.ListLimitsRequest{Namespace: namespace, Consistency: stale})
	if err != nil {
		return nil, err
	}
	counts := map[string]*countsView{}
	for _, l := range res.GetLimits() {
		if !wanted(l.GetLimit()) {
			continue
		}
		row, scope, name := limitRow{LimitStatus: l}, l.GetLimit().GetScope(), l.GetLimit().GetName()
		if field := map[string]string{"QUEUE": "queue", "TASK": "task"}[scope]; field != "" {
			if counts[scope] == nil {
				if counts[scope], err = d.counts(ctx, filter{Namespace: namespace}, scope); err != nil {
					return nil, err
				}
			}
			row.Href = address("jobs", "namespace", namespace, "state", "THROTTLED", field, name)
			if i := slices.IndexFunc(counts[scope].Groups, func(c *apiv1.JobCounts) bool { return c.GetName() == name }); i >= 0 {
				row.Throttled = counts[scope].Groups[i].GetStates()["THROTTLED"]
			}
		}
		rows = append(rows, row)
	}
	return rows, nil
}

func (d *dashboard) limits(ctx context.Context, q url.Values, seen *memory) (any, error) {
	defer seen.timed()()
	rows, err := d.limitRows(ctx, q.Get("namespace"), func(*apiv1.Limit) bool { return true })
	return first(rows), err
}
