package streams_test

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/durable"
)

func TestAttempt_WithdrawsOnlyItsOwnValuesSinceItsCheckpoint(t *testing.T) {
	inWorld(t, func(w *world) {
		resume := func(ctx context.Context) (int, error) {
			if has, _ := sdk.Saved(ctx, new(int)); !has {
				w.say(ctx, "a", "b")
				w.must(sdk.Save(ctx, 1))
			}
			if sdk.Info(ctx).Attempt == 1 {
				w.say(ctx, "lost", "before")
			}
			_, err := sdk.Once(ctx, "once", func(ctx context.Context) (int, error) {
				w.say(ctx, "c", "d")
				return 0, nil
			})
			if sdk.Info(ctx).Attempt == 1 {
				w.say(ctx, "lost", "after")
				return 0, errFlaky
			}
			return 0, err // the second attempt appends nothing
		}
		task := sdk.NewTask("task", func(ctx context.Context, _ int) (int, error) { return resume(ctx) })
		function := durable.Define("function", func(ctx context.Context, _ int) (int, error) {
			_, _ = durable.Step(ctx, "first", resume)
			durable.Sleep(ctx, 5*time.Second) // long enough for a replay
			_, _ = durable.Step(ctx, "second", resume)
			return durable.Call(ctx, task, 0)
		})
		start(w, task, 0).want("abcd", sdk.Success)
		start(w, function, 0).want("abcdabcdabcd", sdk.Success)
	})
}

func TestRewind_WithdrawsRemovedStepsAndCalls(t *testing.T) {
	for _, held := range []bool{false, true} {
		inWorld(t, func(w *world) {
			var fixed atomic.Bool
			var nested *sdk.Task[int, int]
			nested = durable.Define("nested", func(ctx context.Context, depth int) (int, error) {
				w.step(ctx, fmt.Sprint(depth))
				if depth == 1 {
					return 0, nil
				}
				return durable.Call(ctx, nested, depth-1)
			})
			stuck := make(chan struct{}, 100)
			r := start(w, durable.Define("f", func(ctx context.Context, _ int) (int, error) {
				w.step(ctx, "a")
				_, _ = durable.Call(ctx, nested, 1)
				if fixed.Load() {
					w.step(ctx, "z")
					return 0, nil
				}
				w.step(ctx, "b")
				_, _ = durable.Call(ctx, nested, 2)
				if held {
					stuck <- struct{}{}
					panic("bug")
				}
				return 0, errFlaky
			}), 0, nested)
			if held {
				<-stuck
				w.awaitState(r.job, "RETRY")
			} else {
				r.want("a1b21", sdk.Failure)
			}
			fixed.Store(true)
			w.must(w.Client().RetryFrom(w.ctx, r.job, "b", repeatAll))
			r.want("a1z", sdk.Success)
		})
	}
}

func (w *world) awaitState(job, state string) {
	for range time.Tick(10 * time.Millisecond) {
		status, err := w.Client().Status(w.ctx, job)
		w.must(err)
		if status.Steps[0].State == state {
			return
		}
	}
}

func TestRetry_WithdrawsWhatRunsAgainAfterACompensation(t *testing.T) {
	inWorld(t, func(w *world) {
		var round atomic.Int32
		say := sdk.NewTask("say", func(ctx context.Context, n int) (int, error) {
			w.say(ctx, fmt.Sprint(round.Load()))
			return n, nil
		})
		list := sdk.NewTask("list", func(context.Context, int) ([]int, error) {
			return make([]int, 2-round.Load()), nil
		})
		undo := sdk.NewTask("undo", func(context.Context, sdk.Undo[int, []int]) (int, error) { return 0, nil })
		last := sdk.NewTask("last", func(context.Context, []int) (int, error) {
			if round.Load() == 0 {
				return 0, sdk.Permanent(errFlaky)
			}
			return 0, nil
		})
		child := sdk.NewWorkflow("child", func(n sdk.Ref[int]) sdk.Ref[int] { return sdk.Then(n, say) })
		saga := sdk.NewWorkflow("saga", func(n sdk.Ref[int]) sdk.Ref[int] {
			items := sdk.Then(sdk.Then(n, say), sdk.WithUndo(list, undo))
			return sdk.Then(sdk.EachJob(sdk.Each(items, say), child), last)
		})
		w.StartWorker(sdk.WorkerConfig{}, saga)
		job, err := saga.Submit(w.ctx, w.Client(), 0)
		w.must(err)
		_, _ = job.Await(w.ctx) // waits for the compensation too
		r := w.reader(job.ID())
		r.want("00000", sdk.Failure)
		round.Add(1)
		w.must(w.Client().Retry(w.ctx, r.job, repeatAll))
		r.want("011", sdk.Success)
	})
}

func TestRetry_WithdrawsTheValuesOfAPurgedChild(t *testing.T) {
	inWorld(t, func(w *world) {
		var failed atomic.Value
		say := sdk.NewTask("say", func(ctx context.Context, n int) (int, error) {
			w.say(ctx, "a")
			if failed.CompareAndSwap(nil, sdk.Info(ctx).Job) {
				return 0, sdk.Permanent(errFlaky)
			}
			return n, nil
		})
		child := sdk.NewWorkflow("child", func(n sdk.Ref[int]) sdk.Ref[int] { return sdk.Then(n, say) })
		parent := sdk.NewWorkflow("parent", func(n sdk.Ref[[]int]) sdk.Ref[[]int] { return sdk.EachJob(n, child) })
		r := start(w, parent, []int{1})
		r.want("", sdk.Failure)
		w.must(w.Client().Purge(w.ctx, failed.Load().(string)))
		w.must(w.Client().Retry(w.ctx, r.job, repeatAll))
		r.want("a", sdk.Success)
	})
}

func TestContinueAsNew_WithdrawsNothing(t *testing.T) {
	inWorld(t, func(w *world) {
		next := sdk.NewTask("next", func(ctx context.Context, n int) (int, error) {
			w.say(ctx, fmt.Sprint(n))
			return n + 1, nil
		})
		small := sdk.NewTask("small", func(_ context.Context, n int) (bool, error) { return n < 3, nil })
		loop := sdk.NewWorkflow("loop", func(n sdk.Ref[int]) sdk.Ref[int] {
			more := sdk.Then(n, next)
			sdk.Again(n, sdk.Then(more, small), more)
			return more
		})
		start(w, loop, 0).want("012", sdk.Success)
		start(w, durable.Define("f", func(ctx context.Context, n int) (int, error) {
			w.step(ctx, "f")
			if _, err := durable.Call(ctx, loop, n); err != nil || n == 2 {
				return 0, err
			}
			return 0, durable.Continue(ctx, n+1)
		}), 0).want("f012f12f2", sdk.Success)
	})
}

var repeatAll = sdk.Answers{Repeat: []string{"*"}}
