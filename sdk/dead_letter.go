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
// [Client.StartRedrive].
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
	err = c.retry(ctx, readCall, func(ctx context.Context, api apiv1connect.FanfoldClient) error {
		res, err := api.ListDeadGroups(ctx, &apiv1.ListDeadGroupsRequest{Namespace: c.cfg.Namespace, Filter: f.proto()})
		if err == nil {
			groups, partial = res.Groups, res.Partial
		}
		return err
	})
	if err != nil {
		return nil, false, fmt.Errorf("sdk: groups of dead jobs: %w", err)
	}
	return groups, partial, nil
}

// Redrive is the status of a redrive, as the API reports it.
type Redrive = apiv1.Redrive

// RedriveConfig selects the dead jobs to retry or discard, and the rate.
type RedriveConfig struct {
	Filter DeadFilter
	// Jobs is the number of jobs per Period: 1 to 1,000, in a period of at least 100 ms. Default
	// 100 per second.
	Jobs   int
	Period time.Duration
	// Discard permanently deletes the jobs instead of retrying them. It requires a Reason.
	Discard bool
	// Reason is free text of at most 1,024 bytes.
	Reason string
	// TopLevel retries the top-level job of each selected child job instead of the child, once
	// however many of its children are selected. The children of a saga can be retried only that
	// way. It cannot be combined with Discard.
	TopLevel bool
}

// StartRedrive is the older form of `fanfold bulk retry`, whose preview checks the selected jobs for
// effects that a retry would repeat. StartRedrive checks none.
//
// It replays the dead-letter queue: it retries or discards the selected jobs, oldest first, at a
// limited rate. The redrive runs in the cluster and survives failovers. It ends when it has processed
// the jobs that were dead when it started, or on [Client.StopRedrive]. It does not retry a job twice.
//
// A job that cannot be retried is skipped and counted as refused, as when another job holds its
// unique key. But the redrive waits while an older job holds a keep-latest key, a quota of jobs is
// reached or the queue is draining. It postpones the jobs of busy schedules until it has retried
// all others, and then runs them one at a time.
func (c *Client) StartRedrive(ctx context.Context, cfg RedriveConfig) (id string, err error) {
	id = NewJobID()
	if cfg.Jobs < 0 || cfg.Period < 0 {
		return "", fmt.Errorf("sdk: start redrive: %w: Jobs or Period is negative", ErrInvalid)
	}
	err = c.retry(ctx, writeCall, func(ctx context.Context, api apiv1connect.FanfoldClient) error {
		_, err := api.StartRedrive(ctx, &apiv1.StartRedriveRequest{Id: id, Namespace: c.cfg.Namespace, Filter: cfg.Filter.proto(),
			Jobs: uint32(cfg.Jobs), PeriodMs: milliseconds(cfg.Period), Discard: cfg.Discard, Reason: cfg.Reason, TopLevel: cfg.TopLevel})
		return err
	})
	if err != nil {
		return "", fmt.Errorf("sdk: start redrive: %w", err)
	}
	return id, nil
}

// StopRedrive stops a redrive. It has no effect on one that has finished.
func (c *Client) StopRedrive(ctx context.Context, id string) error {
	err := c.retry(ctx, writeCall, func(ctx context.Context, api apiv1connect.FanfoldClient) error {
		_, err := api.StopRedrive(ctx, &apiv1.StopRedriveRequest{Id: id, Namespace: c.cfg.Namespace})
		return err
	})
	if err != nil {
		return fmt.Errorf("sdk: stop redrive %s: %w", id, err)
	}
	return nil
}

// Redrives lists the running redrives and the last 100 finished ones, oldest first.
func (c *Client) Redrives(ctx context.Context) (all []*Redrive, err error) {
	err = c.retry(ctx, readCall, func(ctx context.Context, api apiv1connect.FanfoldClient) error {
		res, err := api.ListRedrives(ctx, &apiv1.ListRedrivesRequest{Namespace: c.cfg.Namespace})
		if err == nil {
			all = res.Redrives
		}
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("sdk: redrives: %w", err)
	}
	return all, nil
}

// DiscardJob permanently deletes a dead job and logs the reason. It returns [ErrConflict] if the
// job is not dead.
func (c *Client) DiscardJob(ctx context.Context, id, reason string) error {
	return c.mutate(ctx, "discard job "+id, func(ctx context.Context, api apiv1connect.FanfoldClient) error {
		_, err := api.DiscardJob(ctx, &apiv1.DiscardJobRequest{Id: id, Namespace: c.cfg.Namespace, Reason: reason})
		return err
	}, ErrNotFound)
}
