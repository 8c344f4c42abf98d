package dashboard

import (
	"context"
	"net/url"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// Pages of one thing of a list, with all that can be done to it.

type scheduleView struct {
	*apiv1.ScheduleStatus
	Ticks []*apiv1.PreviewTick
	Input string
}

func (v *scheduleView) heading() string { return v.GetSchedule().GetName() }

func (d *dashboard) schedule(ctx context.Context, q url.Values, _ *memory) (any, error) {
	res, err := call(ctx, d.api.GetSchedule, &apiv1.GetScheduleRequest{Namespace: q.Get("namespace"), Name: q.Get("name"), Consistency: stale})
	if err != nil {
		return nil, err
	}
	v := &scheduleView{ScheduleStatus: res.GetSchedule(), Input: string(res.GetSchedule().GetSchedule().GetInput().GetInline())}
	next, err := call(ctx, d.api.PreviewSchedule, &apiv1.PreviewScheduleRequest{What: &apiv1.PreviewScheduleRequest_Name{Name: q.Get("name")}, Namespace: q.Get("namespace"), Count: 5})
	if err == nil { // without a leader the page is whole without
		v.Ticks = next.GetTicks()
	}
	return v, nil
}

type batchView struct {
	Batch *apiv1.Batch
	Jobs  []*apiv1.BatchJob
	Next  string
}

func (d *dashboard) batch(ctx context.Context, q url.Values, _ *memory) (any, error) {
	res, err := call(ctx, d.api.GetBatch, &apiv1.GetBatchRequest{Id: q.Get("id"), Namespace: q.Get("namespace"), Stale: true})
	if err != nil {
		return nil, err
	}
	jobs, err := call(ctx, d.api.ListBatchJobs, &apiv1.ListBatchJobsRequest{Id: q.Get("id"), Namespace: q.Get("namespace"), PageSize: rowsMax, PageToken: q.Get("after"), Stale: true})
	if err != nil {
		return nil, err
	}
	return &batchView{res.GetBatch(), jobs.GetJobs(), jobs.GetNextPageToken()}, nil
}

type deadJobsView struct {
	Jobs []*apiv1.DeadJob
	Next string
}

// deadJobs lists the dead jobs of one error, or all.
func (d *dashboard) deadJobs(ctx context.Context, q url.Values, _ *memory) (any, error) {
	res, err := call(ctx, d.api.ListDead, &apiv1.ListDeadRequest{Namespace: q.Get("namespace"), Filter: &apiv1.DeadFilter{Fingerprint: q.Get("error")}, PageSize: rowsMax, PageToken: q.Get("after"), Consistency: stale})
	if err != nil {
		return nil, err
	}
	return &deadJobsView{res.GetJobs(), res.GetNextPageToken()}, nil
}
