package sdk

import (
	"context"
	"slices"
	"time"

	"connectrpc.com/connect"
	"golang.org/x/sync/errgroup"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
)

const (
	// maxPolls limits the polls for results that a client has open at once. A new Await starts a poll
	// of its own; beyond the limit it joins the next one.
	maxPolls = 32
	pollIDs  = 10_000 // job IDs per poll
)

// poll replaces stream for a node behind a proxy that does not pass streams.
func (a *awaiter) poll(ctx context.Context, base string, api apiv1connect.FanfoldClient) error {
	polls, ctx := errgroup.WithContext(ctx)
	room := make(chan struct{}, maxPolls)
	a.restart()
	for a.next(ctx) {
		for ctx.Err() == nil {
			room <- struct{}{}
			ids := a.take(pollIDs)
			if len(ids) == 0 {
				<-room
				break
			}
			polls.Go(func() error {
				defer func() { <-room }()
				return a.pollOnce(ctx, base, api, ids)
			})
		}
	}
	if err := polls.Wait(); err != nil {
		return err
	}
	return context.Cause(ctx)
}

func (a *awaiter) pollOnce(ctx context.Context, base string, api apiv1connect.FanfoldClient, ids []string) error {
	c := a.client
	err := c.router.Poll(ctx, base, true, func(ctx context.Context, wait time.Duration) error {
		res, err := api.PollJobs(ctx, connect.NewRequest(&apiv1.PollJobsRequest{Ids: ids, Namespace: c.cfg.Namespace, WaitMs: wait.Milliseconds()}))
		if err == nil {
			a.deliver(res.Msg.Results)
		}
		return err
	})
	if err != nil {
		return err
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.unsent = append(a.unsent, slices.DeleteFunc(ids, func(id string) bool { return len(a.waiting[id]) == 0 })...)
	a.wakeUp()
	return nil
}
