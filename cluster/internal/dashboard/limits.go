package dashboard

import (
	"context"
	"errors"
	"net/url"
	"slices"
	"strings"

	"github.com/fanfold/fanfold/cluster/statusview"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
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
		if field := map[string]string{"QUEUE": "queue", "TASK": "task"}[scope]; field != "" {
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

// limitOf parses the limit in a form: its identity and, for a new limit, its values.
func limitOf(form url.Values) (*apiv1.Limit, error) {
	n, err := numberField(form, "n")
	period, periodErr := durationField(form, "period")
	burst, burstErr := numberField(form, "burst")
	return &apiv1.Limit{Namespace: form.Get("namespace"), Scope: form.Get("scope"), Name: strings.TrimSpace(form.Get("name")), Kind: form.Get("kind"),
		Partition:    form.Get("partition"),
		PerPartition: form.Get("per_partition") == "true", N: n, PeriodMs: period, Burst: burst}, errors.Join(err, periodErr, burstErr)
}

func setLimit(ctx context.Context, api apiv1connect.FanfoldHandler, form url.Values) (string, error) {
	l, err := limitOf(form)
	if err != nil {
		return "", err
	}
	if l.GetKind() == "CONCURRENCY" {
		l.PeriodMs, l.Burst = 0, 0
	}
	_, err = call(ctx, api.SetLimit, &apiv1.SetLimitRequest{Limit: l})
	return "", err
}

func deleteLimit(ctx context.Context, api apiv1connect.FanfoldHandler, form url.Values) (string, error) {
	l, err := limitOf(form)
	if err != nil {
		return "", err
	}
	_, err = call(ctx, api.DeleteLimit, &apiv1.DeleteLimitRequest{Limit: l})
	return "", err
}
