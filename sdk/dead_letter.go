package sdk

import (
	"context"
	"fmt"
	"iter"
	"time"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
)

// DeadJob is an entry of the dead-letter queue: a job in state FAILURE.
type DeadJob = apiv1.DeadJob

// DeadGroup is a group of dead jobs with the same error fingerprint. Their errors differ only in
// numbers, IDs and quoted words.
type DeadGroup = apiv1.DeadGroup

// DeadFilter selects dead jobs. An empty field matches everything.
type DeadFilter struct {
	Workflow    string
	Queue       string // the queue of the step that failed
	ErrorType   string
	Fingerprint string    // as in DeadJob
	Since       time.Time // failed at or after
	Until       time.Time // failed before
}

func (f DeadFilter) proto() *apiv1.DeadFilter {
	out := &apiv1.DeadFilter{Workflow: f.Workflow, Queue: f.Queue, ErrorType: f.ErrorType, Fingerprint: f.Fingerprint}
	if !f.Since.IsZero() {
		out.SinceMs = f.Since.UnixMilli()
	}
	if !f.Until.IsZero() {
		out.UntilMs = f.Until.UnixMilli()
	}
	return out
}

// Dead yields the jobs in the dead-letter queue, newest first. Replay them with [Client.Retry] or
// [Client.Bulk].
func (c *Client) Dead(ctx context.Context, f DeadFilter) iter.Seq2[*DeadJob, error] {
	return pages(ctx, c, "dead jobs",
		func(ctx context.Context, api apiv1connect.FanfoldClient, token string) ([]*DeadJob, string, error) {
			res, err := api.ListDead(ctx, &apiv1.ListDeadRequest{Namespace: c.cfg.Namespace, Filter: f.proto(), PageToken: token})
			if err != nil {
				return nil, "", err
			}
			return res.Jobs, res.NextPageToken, nil
		})
}

// DeadGroups groups the dead-letter queue by error, largest group first. partial reports that the
// result is limited to the newest 100,000 jobs or the largest 1,000 groups.
func (c *Client) DeadGroups(ctx context.Context, f DeadFilter) (groups []*DeadGroup, partial bool, err error) {
	q := &apiv1.ListDeadGroupsRequest{Namespace: c.cfg.Namespace, Filter: f.proto()}
	res, err := c.unary(ctx, readCall, rpc.ListDeadGroups, q)
	if err != nil {
		return nil, false, fmt.Errorf("sdk: groups of dead jobs: %w", err)
	}
	return res.GetGroups(), res.GetPartial(), nil
}

// DiscardJob permanently deletes a dead job and logs the reason. It returns [ErrConflict] if the
// job is not dead, or as [Client.Purge] does.
func (c *Client) DiscardJob(ctx context.Context, id, reason string) error {
	q := &apiv1.DiscardJobRequest{Id: id, Namespace: c.cfg.Namespace, Reason: reason}
	return c.mutate(ctx, "discard job "+id, sending(rpc.DiscardJob, q), ErrNotFound)
}
