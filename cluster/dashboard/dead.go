package dashboard

import (
	"context"
	"net/url"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

type deadView struct {
	Groups  lines[*apiv1.DeadGroup]
	Partial bool
	Total   uint64

	Redrives []*apiv1.Redrive
}

func (d *dashboard) dead(ctx context.Context, q url.Values, _ *pageState) (any, error) {
	res, err := call(ctx, d.api.ListDeadGroups, &apiv1.ListDeadGroupsRequest{Namespace: q.Get("namespace"), Consistency: stale})
	if err != nil {
		return nil, err
	}
	v := &deadView{Groups: first(res.GetGroups()), Partial: res.GetPartial()}
	for _, g := range res.GetGroups() {
		v.Total += g.GetJobs()
	}
	redrives, err := call(ctx, d.api.ListRedrives, &apiv1.ListRedrivesRequest{Namespace: q.Get("namespace"), Consistency: stale})
	if err != nil {
		return nil, err
	}
	v.Redrives = redrives.GetRedrives()[:min(len(redrives.GetRedrives()), maxRedrives)]
	return v, nil
}

type deadJobsView struct {
	Jobs []*apiv1.DeadJob
	Next string
}

// deadJobs lists the dead jobs of one error, or all.
func (d *dashboard) deadJobs(ctx context.Context, q url.Values, _ *pageState) (any, error) {
	res, err := call(ctx, d.api.ListDead, &apiv1.ListDeadRequest{
		Namespace: q.Get("namespace"), Filter: &apiv1.DeadFilter{Fingerprint: q.Get("error")}, PageSize: maxRows,
		PageToken: q.Get("after"), Consistency: stale,
	})
	if err != nil {
		return nil, err
	}
	return &deadJobsView{res.GetJobs(), res.GetNextPageToken()}, nil
}
