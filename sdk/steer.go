package sdk

import (
	"context"
	"fmt"
	"math"

	"connectrpc.com/connect"

	"github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
)

// Pause pauses a job: no new tasks start, running tasks finish, and its timeouts are suspended. Its
// state becomes [Paused]. reason is free text.
func (c *Client) Pause(ctx context.Context, id, reason string) error {
	return c.pause(ctx, "pause job "+id, &apiv1.PauseJobRequest{Id: id, Reason: reason})
}

// PauseBefore sets a breakpoint: the job pauses just before step starts. It returns [ErrConflict]
// if the step has already started.
func (c *Client) PauseBefore(ctx context.Context, id, step, reason string) error {
	return c.pause(ctx, "pause job "+id+" before step "+step, &apiv1.PauseJobRequest{Id: id, Before: step, Reason: reason})
}

func (c *Client) pause(ctx context.Context, what string, req *apiv1.PauseJobRequest) error {
	req.Namespace = c.cfg.Namespace
	return c.mutate(ctx, what, func(ctx context.Context, api apiv1connect.FanfoldClient) error {
		_, err := api.PauseJob(ctx, connect.NewRequest(req))
		return err
	}, nil)
}

// MapSettings are the settings of a map that can change while it runs. A nil field is left
// unchanged.
type MapSettings struct {
	MaxParallel *int // see MaxParallel
	Tolerate    *int // see Tolerate; items that are already dead count
}

// SetMap changes the settings of a job's map step. Running items continue. It returns [ErrConflict]
// unless the map has started and is not done. A failed map can be changed before the job is
// retried.
func (c *Client) SetMap(ctx context.Context, id, step string, s MapSettings) error {
	req := &apiv1.SetMapRequest{Id: id, Namespace: c.cfg.Namespace, Step: step}
	if s.MaxParallel != nil {
		req.MaxParallel = new(uint32(min(max(*s.MaxParallel, 0), math.MaxUint32))) // the cluster validates it
	}
	if s.Tolerate != nil {
		if *s.Tolerate < 0 {
			return fmt.Errorf("sdk: set map %s of job %s: %w: Tolerate is %d, which is negative", step, id, ErrInvalid, *s.Tolerate)
		}
		req.Tolerate = new(uint64(*s.Tolerate))
	}
	return c.mutate(ctx, "set map "+step+" of job "+id, func(ctx context.Context, api apiv1connect.FanfoldClient) error {
		_, err := api.SetMap(ctx, connect.NewRequest(req))
		return err
	}, nil)
}

// Resume resumes a paused job. If the job is not paused, it clears its breakpoints.
func (c *Client) Resume(ctx context.Context, id string) error {
	return c.mutate(ctx, "resume job "+id, func(ctx context.Context, api apiv1connect.FanfoldClient) error {
		_, err := api.ResumeJob(ctx, connect.NewRequest(&apiv1.ResumeJobRequest{Id: id, Namespace: c.cfg.Namespace}))
		return err
	}, nil)
}
