package data

import (
	"context"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/data/internal/store"
	"github.com/fanfold/fanfold/sdk/internal/worker"
)

// ownTask declares one of this package's tasks. Unlike a user's handler, it can start again at any
// time, so a worker that cannot reach a store releases it instead of waiting.
func ownTask[In, Out any](name string, run func(context.Context, In) (Out, error)) *sdk.Task[In, Out] {
	task := sdk.NewTask(name, run)
	// Wrapping run would miss the requests of Stored.KeepFor, before and after it.
	sdkInternals.Wrap(task, runReleasable)
	return task
}

func runReleasable(ctx context.Context, run func(context.Context) error) error {
	if !worker.MayRelease(ctx) {
		return run(ctx)
	}
	ctx, stop := store.WithRelease(ctx)
	defer stop()
	err := run(ctx)
	// A mapper may have ignored the cancellation, and other code may have made it permanent.
	if released := store.ReleaseOf(ctx).Err(); released != nil {
		return released
	}
	return err
}
