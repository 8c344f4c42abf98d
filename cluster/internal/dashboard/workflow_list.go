package dashboard

import (
	"cmp"
	"context"
	"maps"
	"net/url"
	"slices"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// maxRowSchedules is how many of its schedules a workflow's row names.
const maxRowSchedules = 3

// workflowsView lists everything that is registered, has jobs or is scheduled.
type workflowsView struct {
	Workflows, Tasks, Unregistered lines[*workflowRow]

	PartialCounts bool // older jobs are not counted
	SchedulesRead int  // 0 if all were read
}

type workflowRow struct {
	Name       string
	Registered *apiv1.Workflow  // nil if no worker has announced it
	Counts     *apiv1.JobCounts // nil if unknown
	schedules  []*apiv1.ScheduleStatus
}

func (r *workflowRow) Schedules() lines[*apiv1.ScheduleStatus] {
	return firstOf(r.schedules, maxRowSchedules)
}

// workflows makes three calls, however many workflows there are.
func (d *dashboard) workflows(ctx context.Context, q url.Values, state *pageState) (any, error) {
	defer state.timed()()
	ns := q.Get("namespace")
	registered, err := call(ctx, d.api.ListWorkflows, &apiv1.ListWorkflowsRequest{Namespace: ns, Consistency: stale})
	if err != nil {
		return nil, err
	}
	counts, err := d.counts(ctx, filter{Namespace: ns}, "WORKFLOW")
	if err != nil {
		return nil, err
	}
	schedules, err := call(ctx, d.api.ListSchedules, &apiv1.ListSchedulesRequest{
		Namespace: ns, PageSize: maxLines, Consistency: stale,
	})
	if err != nil {
		return nil, err
	}
	var workflows, tasks, unregistered []*workflowRow
	for _, row := range workflowRows(registered.GetWorkflows(), counts, schedules.GetSchedules()) {
		switch {
		case row.Registered == nil:
			unregistered = append(unregistered, row)
		case row.Registered.GetTask():
			tasks = append(tasks, row)
		default:
			workflows = append(workflows, row)
		}
	}
	v := &workflowsView{
		Workflows: first(workflows), Tasks: first(tasks), Unregistered: first(unregistered),
		PartialCounts: counts.Partial,
	}
	if schedules.GetNextPageToken() != "" {
		v.SchedulesRead = len(schedules.GetSchedules())
	}
	return v, nil
}

// workflowRows joins three lists by name. Names without jobs or schedules come last: most of them
// are tasks that run only as steps.
func workflowRows(registered []*apiv1.Workflow, counts *countsView, schedules []*apiv1.ScheduleStatus) []*workflowRow {
	rows := map[string]*workflowRow{}
	rowOf := func(name string) *workflowRow {
		if rows[name] == nil {
			rows[name] = &workflowRow{Name: name}
		}
		return rows[name]
	}
	for _, w := range registered {
		rowOf(w.GetName()).Registered = w
	}
	for _, s := range schedules {
		row := rowOf(s.GetWorkflow())
		row.schedules = append(row.schedules, s)
	}
	var grouped uint64
	for _, group := range counts.Groups {
		rowOf(group.GetName()).Counts = group
		grouped += group.GetJobs()
	}
	var used, unused []*workflowRow
	for _, name := range slices.Sorted(maps.Keys(rows)) {
		row := rows[name]
		// The number of groups is limited, so a missing one means zero only if the others add up.
		if grouped == counts.total.GetJobs() {
			row.Counts = cmp.Or(row.Counts, &apiv1.JobCounts{})
		}
		if row.Counts.GetJobs() > 0 || len(row.schedules) > 0 {
			used = append(used, row)
		} else {
			unused = append(unused, row)
		}
	}
	return append(used, unused...)
}

// workflowCell is a count that links to its jobs.
type workflowCell struct {
	State string // "" for all jobs
	Jobs  uint64
}

// Cells returns the row's counts in the order of the table's columns.
func (r *workflowRow) Cells() []workflowCell {
	cells := []workflowCell{{Jobs: r.Counts.GetJobs()}}
	for _, state := range []string{"FAILURE", "SUCCESS", "RUNNING", "PAUSED", "CANCELED"} {
		cells = append(cells, workflowCell{State: state, Jobs: r.Counts.GetStates()[state]})
	}
	return cells
}
