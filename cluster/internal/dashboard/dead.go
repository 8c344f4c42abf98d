package dashboard

import (
	"context"
	"net/url"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

type deadJobsView struct {
	Jobs        []*apiv1.DeadJob
	Next        string
	Fingerprint string // of the error; "" for all
}

// deadJobs lists the dead jobs of one error, or all.
func (d *dashboard) deadJobs(ctx context.Context, q url.Values, _ *pageState) (any, error) {
	res, err := call(ctx, d.api.ListDead, &apiv1.ListDeadRequest{
		Namespace: q.Get("namespace"), Filter: &apiv1.DeadFilter{Fingerprint: q.Get("error")}, PageSize: maxRows,
		PageToken: q.Get("after"), Consistency: stale,
	})
	return &deadJobsView{res.GetJobs(), res.GetNextPageToken(), q.Get("error")}, err
}
