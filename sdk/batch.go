package sdk

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"time"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
)

// States of a batch, in addition to [Success] and [Canceled].
const (
	BatchOpen     State = "OPEN"     // accepts jobs, and cannot complete yet
	BatchClosed   State = "CLOSED"   // completes when its last job finishes
	BatchComplete State = "COMPLETE" // all jobs finished, but not all succeeded
	BatchExpired  State = "EXPIRED"  // unfinished jobs were canceled at the expiry time
)

// BatchStatus is the status of a batch, as the API reports it.
type BatchStatus = apiv1.Batch

// BatchConfig configures a new batch. The zero value of each field selects its default.
type BatchConfig struct {
	// ID is a ULID (see [NewJobID]). Creating a batch again with the same ID and configuration
	// returns the same batch. Default: a new ID.
	ID string
	// Name is a display name.
	Name string
	// OnSuccess runs when the batch is closed and all its jobs have succeeded, even if some
	// succeeded only after a later retry.
	OnSuccess *BatchCallback
	// OnComplete runs when the batch is closed and all its jobs have finished in any state. A
	// canceled or expired job counts as complete, but not as successful.
	OnComplete *BatchCallback
	// OnDeath runs when the first job fails permanently.
	OnDeath *BatchCallback
	// Expires is when unfinished jobs are canceled. Zero means never.
	Expires time.Time
	// Retain is how long the batch is kept after it finishes. Default 7 days.
	Retain time.Duration
}

// BatchCallback is a job that a batch starts exactly once, atomically with the event that triggers
// it. Create one with [Callback].
type BatchCallback struct {
	graph, data []byte
	err         error
}

// BatchOutcome is the input of a callback: the batch's counts, and the data passed to [Callback].
type BatchOutcome[T any] struct {
	Event     string `json:"event"` // "success", "complete" or "death"
	Batch     string `json:"batch"`
	Name      string `json:"name"`
	State     State  `json:"state"`
	Total     uint64 `json:"total"`
	Succeeded uint64 `json:"succeeded"`
	Failed    uint64 `json:"failed"`
	Canceled  uint64 `json:"canceled"`
	Job       string `json:"job,omitempty"` // death: the job that failed
	Data      T      `json:"data"`
}

// Callback returns a batch callback that runs a task or workflow with data, which may have at most
// 64 KiB of JSON.
func Callback[T, Out any](u Submittable[BatchOutcome[T], Out], data T) *BatchCallback {
	return newCallback(u.definition(), data)
}

func newCallback(u definition, data any) *BatchCallback {
	graph, err := u.encodedGraph()
	doc, dataErr := encodeAny(data)
	return &BatchCallback{graph: graph, data: doc, err: errors.Join(err, dataErr)}
}

func (b *BatchCallback) message() *apiv1.BatchCallback {
	if b == nil {
		return nil
	}
	return &apiv1.BatchCallback{Graph: b.graph, Data: b.data}
}

// Batch is a handle to a group of jobs with completion callbacks. It holds only the ID and is safe
// for concurrent use.
type Batch struct {
	id     string
	client *Client
}

// NewBatch creates an open batch: a group of jobs with completion callbacks, like a Sidekiq batch
// or a Celery chord. Add jobs with the [InBatch] option, then call [Batch.Close].
func (c *Client) NewBatch(ctx context.Context, cfg BatchConfig) (*Batch, error) {
	req := &apiv1.CreateBatchRequest{
		Id: cfg.ID, Namespace: c.cfg.Namespace, Name: cfg.Name, RetainMs: milliseconds(cfg.Retain),
		OnSuccess: cfg.OnSuccess.message(), OnComplete: cfg.OnComplete.message(), OnDeath: cfg.OnDeath.message(),
	}
	if req.Id == "" {
		req.Id = NewJobID()
	}
	if !cfg.Expires.IsZero() {
		req.ExpiresMs = cfg.Expires.UnixMilli()
	}
	for _, cb := range []*BatchCallback{cfg.OnSuccess, cfg.OnComplete, cfg.OnDeath} {
		if cb != nil && cb.err != nil {
			return nil, fmt.Errorf("sdk: new batch: %w: callback: %w", ErrInvalid, cb.err)
		}
	}
	err := c.retry(ctx, writeCall, sending(rpc.CreateBatch, req))
	if err != nil {
		return nil, fmt.Errorf("sdk: new batch: %w", err)
	}
	return c.Batch(req.Id), nil
}

// Batch returns a handle to an existing batch, which another process may have created. It does not
// contact the cluster.
func (c *Client) Batch(id string) *Batch { return &Batch{id: id, client: c} }

// ID returns the batch's ID, a ULID.
func (b *Batch) ID() string { return b.id }

// Close declares that clients will add no more jobs. The batch completes when its last job
// finishes, or immediately if none is unfinished. Its own running jobs may still add more. Close is
// idempotent.
func (b *Batch) Close(ctx context.Context) error {
	q := &apiv1.CloseBatchRequest{Id: b.id, Namespace: b.client.cfg.Namespace}
	return b.client.mutate(ctx, "close batch "+b.id, sending(rpc.CloseBatch, q), nil)
}

// Reopen reverts Close. It returns [ErrConflict] if the batch has no unfinished job left.
func (b *Batch) Reopen(ctx context.Context) error {
	q := &apiv1.ReopenBatchRequest{Id: b.id, Namespace: b.client.cfg.Namespace}
	return b.client.mutate(ctx, "reopen batch "+b.id, sending(rpc.ReopenBatch, q), nil)
}

// Cancel cancels the batch's unfinished jobs, at most 100 per log entry, and rejects new ones. When
// all have finished, the batch is complete but not successful.
func (b *Batch) Cancel(ctx context.Context, reason string) error {
	q := &apiv1.CancelBatchRequest{Id: b.id, Namespace: b.client.cfg.Namespace, Reason: reason}
	return b.client.mutate(ctx, "cancel batch "+b.id, sending(rpc.CancelBatch, q), nil)
}

// Purge deletes a finished batch, but not its jobs. It returns [ErrNotEnded] for an unfinished
// batch.
func (b *Batch) Purge(ctx context.Context) error {
	q := &apiv1.PurgeBatchRequest{Id: b.id, Namespace: b.client.cfg.Namespace}
	return b.client.mutate(ctx, "purge batch "+b.id, sending(rpc.PurgeBatch, q), ErrNotFound)
}

// Status returns the batch's current status. The read is linearizable.
func (b *Batch) Status(ctx context.Context) (status *BatchStatus, err error) {
	q := &apiv1.GetBatchRequest{Id: b.id, Namespace: b.client.cfg.Namespace}
	res, err := b.client.unary(ctx, readCall, rpc.GetBatch, q)
	if err != nil {
		return nil, fmt.Errorf("sdk: status of batch %s: %w", b.id, err)
	}
	return res.GetBatch(), nil
}

// batchPause is the longest interval between two polls of Await.
const batchPause = time.Second

// Await polls the batch at least once a second until it is COMPLETE, SUCCESS, CANCELED or EXPIRED.
// Unless all jobs have succeeded, it returns an error beside the status, which matches [ErrJobFailed] if
// one has failed, and otherwise [ErrJobCanceled]. A COMPLETE batch can still succeed later if its failed
// jobs are retried.
func (b *Batch) Await(ctx context.Context) (*BatchStatus, error) {
	for pause := 20 * time.Millisecond; ; pause = min(2*pause, batchPause) {
		status, err := b.Status(ctx)
		if err != nil {
			return nil, err
		}
		switch State(status.State) {
		case Success:
			return status, nil
		case BatchComplete, Canceled, BatchExpired:
			kind := ErrJobCanceled
			if status.Failed > 0 {
				kind = ErrJobFailed
			}
			return status, fmt.Errorf("sdk: batch %s is %s, and %d of its %d jobs have succeeded: %w",
				b.id, status.State, status.Succeeded, status.Total, kind)
		}
		t := time.NewTimer(pause)
		select {
		case <-t.C:
		case <-ctx.Done():
			t.Stop()
			return nil, fmt.Errorf("sdk: await batch %s: %w", b.id, context.Cause(ctx))
		}
	}
}

// Jobs yields the batch's jobs in ID order, oldest first, including purged ones. Each has its final
// state, or RUNNING. An empty state selects all jobs.
func (b *Batch) Jobs(ctx context.Context, state State) iter.Seq2[*apiv1.BatchJob, error] {
	return pages(ctx, b.client, "jobs of batch "+b.id,
		func(ctx context.Context, api apiv1connect.FanfoldClient, token string) ([]*apiv1.BatchJob, string, error) {
			res, err := api.ListBatchJobs(ctx, &apiv1.ListBatchJobsRequest{
				Id: b.id, Namespace: b.client.cfg.Namespace, State: string(state), PageSize: 1000, PageToken: token,
			})
			if err != nil {
				return nil, "", err
			}
			return res.Jobs, res.NextPageToken, nil
		})
}

// Batches yields the batches of the client's namespace, newest first. An empty state selects all.
func (c *Client) Batches(ctx context.Context, state State) iter.Seq2[*BatchStatus, error] {
	return pages(ctx, c, "list batches",
		func(ctx context.Context, api apiv1connect.FanfoldClient, token string) ([]*BatchStatus, string, error) {
			res, err := api.ListBatches(ctx, &apiv1.ListBatchesRequest{Namespace: c.cfg.Namespace, State: string(state), PageToken: token})
			if err != nil {
				return nil, "", err
			}
			return res.Batches, res.NextPageToken, nil
		})
}
