package sdk

import (
	"context"
	"fmt"
	"math"
	"slices"
	"time"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
)

// BulkStatus is the outcome of a bulk operation, as the API reports it.
type BulkStatus = apiv1.BulkStatus

// BulkConfig is an action on all jobs that match a filter, as with `fanfold bulk`.
type BulkConfig struct {
	// Action is CANCEL, RETRY_NOW, RETRY, REWIND, PAUSE, RESUME, DELETE or START.
	Action string
	// Filter selects the jobs. Its Queue and Task match only the step that can run, runs, backs off or has
	// failed the job.
	Filter JobFilter
	// Error narrows the filter to jobs whose error contains this text, and Fingerprint to a [DeadGroup].
	Error, Fingerprint string
	// All selects every job of the namespace. It is required without a filter, and only then allowed.
	All bool
	// Jobs is the number of jobs per Period, which is at least 100 ms. Default 5,000 per second.
	Jobs   int
	Period time.Duration
	// Reason is free text of at most 1,024 bytes.
	Reason string
	// From is the journal entry of a REWIND, as for [Client.RetryFrom].
	From string
	// Answers apply to each job of a RETRY or REWIND.
	Answers Answers
	// TopLevel makes a RETRY take the top-level job of each selected child job instead, once. The
	// children of a saga can be retried only that way.
	TopLevel bool
	// Force permits a CANCEL that may compensate jobs outside the selection, a DELETE that abandons a
	// stuck compensation, and a RESUME from a breakpoint.
	Force bool
}

// bulkPollInterval is how often [Client.Bulk] asks for the progress of its operation.
const bulkPollInterval = 250 * time.Millisecond

// Bulk applies an action to the matching jobs, oldest first, and waits until it has reached them all. It
// does not wait for retried jobs to finish. A job that is rejected, as for a missing answer, is skipped.
// Bulk then returns the status and [ErrConflict], with the reason of the last such job.
//
// The operation runs in the cluster and survives failovers. If ctx ends first, it continues: the error
// has its ID, for `fanfold bulk stop`.
func (c *Client) Bulk(ctx context.Context, cfg BulkConfig) (*BulkStatus, error) {
	if cfg.Jobs < 0 || cfg.Period < 0 {
		return nil, fmt.Errorf("sdk: bulk operation: %w: Jobs or Period is negative", ErrInvalid)
	}
	filter := cfg.Filter.request("", "")
	filter.Error = cfg.Error
	filter.Fingerprint = cfg.Fingerprint
	filter.AllowPartial = false
	q := &apiv1.StartBulkRequest{
		Id: NewJobID(), Namespace: c.cfg.Namespace, Reason: cfg.Reason,
		Jobs: uint32(min(uint64(cfg.Jobs), math.MaxUint32)), PeriodMs: milliseconds(cfg.Period),
		Operation: &apiv1.BulkOperation{
			Action: cfg.Action, Filter: filter, All: cfg.All, From: cfg.From,
			Answers: joinAnswers([]Answers{cfg.Answers}), TopLevel: cfg.TopLevel, Force: cfg.Force,
		},
	}
	var status *BulkStatus
	err := c.retry(ctx, writeCall, sending(rpc.StartBulk, q))
	if err == nil {
		status, err = c.awaitBulk(ctx, q.Id)
	}
	if err != nil {
		return status, fmt.Errorf("sdk: bulk operation %s: %w", q.Id, err)
	}
	return status, nil
}

// awaitBulk fails unless the operation has applied its action to every selected job.
func (c *Client) awaitBulk(ctx context.Context, id string) (*BulkStatus, error) {
	conflict := func(message string) error { return &APIError{Code: "CONFLICT", Message: message, kind: ErrConflict} }
	for {
		var all []*BulkStatus
		err := c.retry(ctx, readCall, func(ctx context.Context, api apiv1connect.FanfoldClient) error {
			res, err := api.ListBulks(ctx, &apiv1.ListBulksRequest{Namespace: c.cfg.Namespace})
			all = res.GetBulks()
			return err
		})
		if err != nil {
			return nil, err
		}
		at := slices.IndexFunc(all, func(s *BulkStatus) bool { return s.Id == id })
		if at < 0 {
			return nil, fmt.Errorf("%w: it is no longer listed, so its outcome is unknown", ErrNotFound)
		}
		switch s := all[at]; {
		case s.State == "STOPPED":
			return s, conflict("it was stopped before its end")
		case s.State == "DONE" && s.Rejected > 0:
			return s, conflict(fmt.Sprintf("%d jobs were rejected; the last: %s", s.Rejected, s.LastRejection))
		case s.State == "DONE":
			return s, nil
		}
		select {
		case <-ctx.Done():
			return all[at], context.Cause(ctx)
		case <-time.After(bulkPollInterval):
		}
	}
}
