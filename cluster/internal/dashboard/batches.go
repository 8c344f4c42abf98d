package dashboard

import (
	"context"
	"net/url"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

func (d *dashboard) batches(ctx context.Context, q url.Values, _ *pageState) (any, error) {
	return call(ctx, d.api.ListBatches, &apiv1.ListBatchesRequest{
		Namespace: q.Get("namespace"), PageSize: maxRows, PageToken: q.Get("after"), Stale: true,
	})
}

type batchView struct {
	Batch *apiv1.Batch
	Jobs  []*apiv1.BatchJob
	Next  string
}

func (d *dashboard) batch(ctx context.Context, q url.Values, _ *pageState) (any, error) {
	res, err := call(ctx, d.api.GetBatch, &apiv1.GetBatchRequest{Id: q.Get("id"), Namespace: q.Get("namespace"), Stale: true})
	if err != nil {
		return nil, err
	}
	jobs, err := call(ctx, d.api.ListBatchJobs, &apiv1.ListBatchJobsRequest{
		Id: q.Get("id"), Namespace: q.Get("namespace"), PageSize: maxRows, PageToken: q.Get("after"), Stale: true,
	})
	return &batchView{res.GetBatch(), jobs.GetJobs(), jobs.GetNextPageToken()}, err
}

// createBatch creates an open batch, to which applications add jobs by its ID.
func createBatch(_ context.Context, f *form) (saver, error) {
	q := &apiv1.CreateBatchRequest{Namespace: f.namespace, Id: derivedID(f.sent)}
	f.Notes = []string{"Applications add jobs to a batch by its ID."}
	f.to = address("batch", "id", q.Id, "namespace", f.namespace)
	bind(f, "name", "Name", &q.Name, line("")).Required = true
	return saving(f.api.CreateBatch, q), nil
}
