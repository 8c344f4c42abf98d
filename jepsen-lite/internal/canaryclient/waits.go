package canaryclient

import (
	"context"
	"errors"
	"fmt"

	"github.com/fanfold/fanfold/jepsen-lite/internal/evidence"
	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
)

// parked is the task of the observers' jobs. No worker serves its queue.
var parked = sdk.NewTask(evidence.Parked, func(context.Context, int) (int, error) { return 0, nil },
	sdk.Queue("parked"))

// output stays empty, so its followers wait for the event that ends it.
var output = sdk.NewStream[int]("output")

// waitKind is one of the SDK's ways to wait for a job.
type waitKind struct {
	name string
	// procedures are the calls in which the SDK waits.
	procedures []string
	// wait returns nil when it has learned that the job was canceled.
	wait func(ctx context.Context, c *sdk.Client, job string) error
}

var (
	awaitKind = waitKind{
		name:       "Await",
		procedures: []string{apiv1connect.FanfoldAwaitJobsProcedure, apiv1connect.FanfoldPollJobsProcedure},
		wait:       await,
	}
	watchKind  = waitKind{name: "Watch", procedures: []string{apiv1connect.FanfoldWatchJobProcedure}, wait: watch}
	followKind = waitKind{name: "Follow", procedures: []string{apiv1connect.FanfoldReadStreamProcedure}, wait: follow}
)

func await(ctx context.Context, c *sdk.Client, job string) error {
	_, err := c.AwaitRaw(ctx, job)
	switch {
	case err == nil:
		return wantCanceled(sdk.Success)
	case errors.Is(err, sdk.ErrJobCanceled):
		return nil
	}
	return err
}

func watch(ctx context.Context, c *sdk.Client, job string) error {
	var last sdk.State
	for status, err := range c.Watch(ctx, job) {
		if err != nil {
			return err
		}
		last = sdk.StateOf(status)
	}
	return wantCanceled(last)
}

func follow(ctx context.Context, c *sdk.Client, job string) error {
	var last sdk.State
	for event, err := range output.Follow(ctx, c, job, "") {
		if err != nil {
			return err
		}
		last = event.End
	}
	return wantCanceled(last)
}

func wantCanceled(got sdk.State) error {
	if got != sdk.Canceled {
		return fmt.Errorf("the wait ended in state %q, want %s", got, sdk.Canceled)
	}
	return nil
}
