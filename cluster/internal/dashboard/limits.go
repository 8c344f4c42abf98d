package dashboard

import (
	"cmp"
	"context"
	"net/url"
	"slices"
	"strings"

	"github.com/fanfold/fanfold/cluster/statusview"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// limitRow is a limit, and the throttled jobs of its queue or task.
type limitRow struct {
	*apiv1.LimitStatus
	Throttled uint64
	Partial   bool // Throttled may be too low
	Href      string
	Note      string // set if no worker knows the queue or task
}

func (d *dashboard) limitRows(ctx context.Context, namespace string, wanted func(*apiv1.Limit) bool) (rows []limitRow, err error) {
	res, err := call(ctx, d.api.ListLimits, &apiv1.ListLimitsRequest{Namespace: namespace, Consistency: stale})
	if err != nil {
		return nil, err
	}
	counts := map[string]*countsView{}
	for _, l := range slices.Concat(res.GetPauses(), res.GetLimits()) {
		if !wanted(l.GetLimit()) {
			continue
		}
		row := limitRow{LimitStatus: l}
		scope, name := l.GetLimit().GetScope(), l.GetLimit().GetName()
		mayHoldBack := l.GetFull() || l.GetPartitions() > 0
		if field := map[string]string{"QUEUE": "queue", "TASK": "task"}[scope]; field != "" && mayHoldBack {
			if counts[scope] == nil {
				if counts[scope], err = d.counts(ctx, filter{Namespace: namespace}, scope); err != nil {
					return nil, err
				}
			}
			row.Partial = counts[scope].lacksUnfinished()
			row.Href = address("jobs", "namespace", namespace, "state", "THROTTLED", field, name)
			if i := slices.IndexFunc(counts[scope].Groups, func(c *apiv1.JobCounts) bool { return c.GetName() == name }); i >= 0 {
				row.Throttled = counts[scope].Groups[i].GetStates()["THROTTLED"]
			}
		}
		rows = append(rows, row)
	}
	return rows, nil
}

func (d *dashboard) limits(ctx context.Context, q url.Values, state *pageState) (any, error) {
	defer state.timed()()
	rows, err := d.limitRows(ctx, q.Get("namespace"), func(*apiv1.Limit) bool { return true })
	// A user who may not list the workers still sees the limits.
	request := &apiv1.ListWorkersRequest{Namespace: q.Get("namespace"), Consistency: stale}
	if workers, err := call(ctx, d.api.ListWorkers, request); err == nil {
		for i, row := range first(rows).Rows {
			rows[i].Note = statusview.UnmatchedLimit(row.GetLimit(), workers.GetWorkers())
		}
	}
	return first(rows), err
}

// limitOf returns the identity of a limit, from a function that reads a form.
func limitOf(get func(string) string) *apiv1.Limit {
	return &apiv1.Limit{
		Namespace: get("namespace"), Scope: get("scope"), Name: get("name"), Kind: get("kind"),
		Partition: get("partition"), PerPartition: get("per_partition") == "true",
	}
}

func bindLimit(f *form, l *apiv1.Limit) {
	bind(f, "n", "At most", &l.N, number[uint64]("")).Required = true
	bind(f, "period", "Period of a rate or a window, such as 1m", &l.PeriodMs, duration(""))
	bind(f, "burst", "Burst of a rate", &l.Burst, number[uint64]("1"))
}

func createLimit(ctx context.Context, f *form) (saver, error) {
	l := &apiv1.Limit{Namespace: f.namespace, Scope: "QUEUE"}
	bind(f, "scope", "Scope", &l.Scope, choice("QUEUE", "queue", "TASK", "task"))
	bind(f, "name", "Name of the queue or task", &l.Name, line("")).Required = true
	bind(f, "kind", "Kind", &l.Kind, choice("CONCURRENCY", "concurrency: at a time",
		"RATE", "rate: per period, evenly spaced", "WINDOW", "window: in any sliding period")).Required = true
	bindLimit(f, l)
	bind(f, "per_partition", "For each fairness key", &l.PerPartition, checkbox)
	known, err := call(ctx, f.api.ListLimits, &apiv1.ListLimitsRequest{Namespace: f.namespace})
	for _, status := range known.GetLimits() {
		other := status.GetLimit()
		isAnother := other.Kind != l.Kind || other.PerPartition != l.PerPartition
		if other.Scope == l.Scope && other.Name == l.Name && isAnother {
			f.Warnings = append(f.Warnings, "The limit of "+describeLimit(other)+" stays, and both apply.")
		}
	}
	if l.Scope == "QUEUE" && l.Name != "" {
		name := &apiv1.QueueName{Namespace: f.namespace, Queue: l.Name}
		if _, err := call(ctx, f.api.GetQueue, &apiv1.GetQueueRequest{Name: name}); err != nil {
			f.Warnings = append(f.Warnings, "There is no queue "+l.Name+" yet. This limit creates it.")
		}
	}
	return saving(f.api.SetLimit, &apiv1.SetLimitRequest{Limit: l, CreateOnly: true}), err
}

func setLimit(ctx context.Context, f *form) (saver, error) {
	known, err := call(ctx, f.api.ListLimits, &apiv1.ListLimitsRequest{Namespace: f.namespace})
	old := statusview.FindLimit(known, limitOf(f.param))
	if old == nil {
		return nil, cmp.Or(err, notFound("there is no such limit"))
	}
	f.Notes = []string{"This " + strings.ToLower(old.Limit.Kind) + " limit allows " + describeLimit(old.Limit) + "."}
	bindLimit(f, old.Limit)
	q := &apiv1.SetLimitRequest{Limit: old.Limit, ExpectedRevision: f.edits(old.GetRevision())}
	return saving(f.api.SetLimit, q), nil
}

func pauseTask(ctx context.Context, f *form) (saver, error) {
	l := &apiv1.Limit{Namespace: f.namespace, Scope: "TASK", Kind: "PAUSE"}
	f.Notes = []string{"Running attempts finish, and other tasks in its queues continue."}
	bind(f, "name", "Task", &l.Name, line("")).Required = true
	bind(f, "period", "Duration", &l.PeriodMs, duration("2h")).Required = true
	bind(f, "partition", "Only for the fairness key", &l.Partition, line("all"))
	known, err := call(ctx, f.api.ListLimits, &apiv1.ListLimitsRequest{Namespace: f.namespace})
	if old := statusview.FindLimit(known, l); old != nil {
		f.Warnings = []string{"The task has a pause already, which this one replaces: " + describeLimit(old.Limit) + "."}
	}
	return saving(f.api.SetLimit, &apiv1.SetLimitRequest{Limit: l}), err
}

func deleteLimit(ctx context.Context, api handler, form url.Values) (string, error) {
	_, err := call(ctx, api.DeleteLimit, &apiv1.DeleteLimitRequest{Limit: limitOf(form.Get)})
	return "", err
}
