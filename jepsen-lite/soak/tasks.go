package main

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/fanfold/fanfold/sdk"
)

// limitedQueue has a rate limit, and a concurrency limit per fairness key.
const limitedQueue = "limited"

// item is the input and the result of most tasks.
type item struct {
	Feature feature `json:"f"`
	ID      int64   `json:"id"`
	DueUS   int64   `json:"due,omitempty"` // set where latency is measured
	Padding []byte  `json:"pad,omitempty"`
}

// feature names the part of the mix that a job belongs to.
type feature int

const (
	plain feature = iota
	otherNamespace
	large
	chain
	mapped
	saga
	compensated
	parent
	signaled
	unique
	keyed
	batched
	callback
	limited
	retried
	dead
	delayed
	scheduled
	featureCount
)

var featureNames = [featureCount]string{
	"plain", "other namespace", "large input", "chain", "map", "saga", "compensation", "child job", "signal", "unique",
	"idempotency key", "batch", "batch callback", "limit", "retry", "dead letter", "delay", "schedule",
}

// tasks are the definitions of the mix. Each job ends by counting itself in finished.
type tasks struct {
	finished  [featureCount]atomic.Int64
	latencies latencies

	finish, throttled, flaky *sdk.Task[item, int]
	batchDone                *sdk.Task[sdk.BatchOutcome[int], int]
	chain, saga, parent      *sdk.Workflow[item, int]
	waiter                   *sdk.Workflow[item, int]
	mapper                   *sdk.Workflow[[]item, int]
	proceed                  *sdk.Signal[item]
}

var errPlanned = errors.New("planned failure")

func (t *tasks) define() {
	finish := func(_ context.Context, in item) (int, error) {
		if in.DueUS != 0 {
			t.latencies.add(time.Since(time.UnixMicro(in.DueUS)))
		}
		if in.Feature == compensated { // its compensation counts it
			return 0, sdk.Permanent(errPlanned)
		}
		t.finished[in.Feature].Add(1)
		if in.Feature == dead {
			return 0, sdk.Permanent(errPlanned)
		}
		return 1, nil
	}
	t.finish = sdk.NewTask("finish", finish)
	t.throttled = sdk.NewTask("throttled", finish, sdk.Queue(limitedQueue))
	t.flaky = sdk.NewTask("flaky", func(ctx context.Context, in item) (int, error) {
		if sdk.Info(ctx).Attempt == 1 {
			sdk.Log(ctx).Info("failing once", "id", in.ID)
			return 0, errors.Join(errPlanned, sdk.Save(ctx, in.ID))
		}
		return finish(ctx, in)
	}, sdk.Retry(sdk.RetryPolicy{MaxAttempts: 5, First: time.Second}))
	t.batchDone = sdk.NewTask("batch-done", func(ctx context.Context, _ sdk.BatchOutcome[int]) (int, error) {
		return finish(ctx, item{Feature: callback})
	})
	pass := sdk.NewTask("pass", func(_ context.Context, in item) (item, error) { return in, nil })
	reserve := sdk.WithUndo(
		sdk.NewTask("reserve", pass.Func()),
		sdk.NewTask("release", func(context.Context, sdk.Undo[item, item]) (int, error) {
			t.finished[compensated].Add(1)
			return 1, nil
		}))
	gather := sdk.NewTask("gather", func(ctx context.Context, all []item) (int, error) { return finish(ctx, all[0]) })

	t.chain = sdk.NewWorkflow("chain", func(in sdk.Ref[item]) sdk.Ref[int] {
		return sdk.Then(sdk.Then(sdk.Then(in, pass), pass, sdk.StepName("second")), t.finish)
	})
	t.mapper = sdk.NewWorkflow("map", func(in sdk.Ref[[]item]) sdk.Ref[int] { return sdk.Then(sdk.Each(in, pass), gather) })
	t.saga = sdk.NewWorkflow("saga", func(in sdk.Ref[item]) sdk.Ref[int] { return sdk.Then(sdk.Then(in, reserve), t.finish) })
	child := sdk.NewWorkflow("child", func(in sdk.Ref[item]) sdk.Ref[item] { return sdk.Then(in, pass) })
	t.parent = sdk.NewWorkflow("parent", func(in sdk.Ref[item]) sdk.Ref[int] { return sdk.Then(sdk.ThenJob(in, child), t.finish) })
	t.proceed = sdk.NewSignal[item]("proceed")
	t.waiter = sdk.NewWorkflow("waiter", func(in sdk.Ref[item]) sdk.Ref[int] {
		got := sdk.AwaitSignal(in, t.proceed, sdk.About(sdk.Pick(in, func(i *item) *int64 { return &i.ID })))
		return sdk.Then(sdk.Pick(got, func(r *sdk.Received[item]) *item { return &r.Value }), t.finish)
	})
}

func (t *tasks) all() []sdk.Registrable {
	return []sdk.Registrable{t.finish, t.throttled, t.flaky, t.batchDone, t.chain, t.mapper, t.saga, t.parent, t.waiter}
}
