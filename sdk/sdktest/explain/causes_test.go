//go:build full

package explain_test

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/durable"
	"github.com/fanfold/fanfold/sdk/sdktest"
)

// A cause blocks a job for good. build returns the steps that get blocked, and the truth about them.
type cause struct {
	name  string
	build func(*world) (func(ref) ref, truth)
}

// blockedBy returns a step that runs a handler on the worker "culprit", which serves only its queue.
func (w *world) blockedBy(f sdk.Func[int, int], slots int, opts ...sdk.TaskOption) (*sdk.Task[int, int], *sdktest.Worker) {
	t := sdk.NewTask("blocked", f, append(opts, sdk.Queue("own"))...)
	return t, w.cluster.StartWorker(sdk.WorkerConfig{Name: "culprit", Queues: map[string]int{"own": slots}, LeaseTTL: time.Minute}, t)
}

func then(t *sdk.Task[int, int]) func(ref) ref { return func(in ref) ref { return sdk.Then(in, t) } }

// each returns a map over the numbers below 12, and a random one of them.
func (w *world) each(build func(odd int) *sdk.Task[int, int]) (steps func(ref) ref, item *uint64) {
	odd := w.IntN(12)
	t := build(odd)
	list := task(w, "list", func(context.Context, int) ([]int, error) { return []int{0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11}, nil })
	sum := task(w, "sum", func(_ context.Context, all []int) (int, error) { return len(all), nil })
	return func(in ref) ref { return sdk.Fold(sdk.Each(sdk.Then(in, list), t), sum, sdk.FanIn(3)) }, new(uint64(odd))
}

// after returns a step that passes a value on when another step has finished.
func (w *world) after(in ref, step sdk.Anchor) ref { return sdk.Then(in, w.last, sdk.After(step)) }

// function declares a durable function of the worker that never causes a wait.
func (w *world) function(f sdk.Func[int, int], opts ...sdk.TaskOption) *sdk.Task[int, int] {
	t := durable.Define(w.name("function"), f, opts...)
	w.tasks = append(w.tasks, t)
	return t
}

// only applies f to one input, and returns the others.
func only(odd int, f sdk.Func[int, int]) sdk.Func[int, int] {
	return func(ctx context.Context, n int) (int, error) {
		if n == odd {
			return f(ctx, n)
		}
		return n, nil
	}
}

// occupy starts another job of a task.
func (w *world) occupy(t *sdk.Task[int, int]) {
	_, err := t.Submit(w.Context(), w.client, 0)
	w.must(err)
	time.Sleep(time.Second)
}

func broken(context.Context, int) (int, error) { return 0, errors.New("disk on fire") }

var hourly = sdk.Retry(sdk.RetryPolicy{First: time.Hour})

var causes = []cause{
	{"no worker", func(*world) (func(ref) ref, truth) {
		return then(sdk.Declare[int, int]("blocked")), truth{step: "blocked", code: "NO_WORKER", text: []string{"task blocked in queue default"}, since: true}
	}},
	{"a paused queue", func(w *world) (func(ref) ref, truth) {
		t, _ := w.blockedBy(hang, 1)
		w.must(w.client.SetQueue(w.Context(), "own", sdk.QueueSettings{}))
		w.must(w.client.PauseQueue(w.Context(), "own"))
		return then(t), truth{step: "blocked", code: "QUEUE_PAUSED", text: []string{"queue own"}, since: true}
	}},
	{"no free slot", func(w *world) (func(ref) ref, truth) {
		t, _ := w.blockedBy(hang, 1)
		w.occupy(t)
		return then(t), truth{step: "blocked", code: "NO_FREE_SLOT", text: []string{"culprit"}, since: true}
	}},
	{"a limit", func(w *world) (func(ref) ref, truth) {
		t, _ := w.blockedBy(hang, 4)
		w.must(w.client.SetLimit(w.Context(), sdk.Limit{Scope: sdk.LimitTask, Name: "blocked", Kind: sdk.LimitConcurrency, N: 1}))
		w.occupy(t)
		return then(t), truth{step: "blocked", code: "LIMIT_FULL", text: []string{"task blocked is at its concurrency limit"}, since: true}
	}},
	{"a slow handler", func(w *world) (func(ref) ref, truth) {
		t, _ := w.blockedBy(hang, 1)
		return then(t), truth{step: "blocked", code: "RUNNING", text: []string{"is running"}, worker: "culprit", since: true}
	}},
	{"a silent worker", func(w *world) (func(ref) ref, truth) {
		t, worker := w.blockedBy(hang, 1)
		return then(t), truth{step: "blocked", code: "RUNNING", text: []string{"disconnected or silent"}, worker: "culprit", since: true,
			after: func(string) { worker.Isolate(); time.Sleep(35 * time.Second) }}
	}},
	{"a backoff", func(w *world) (func(ref) ref, truth) {
		t, _ := w.blockedBy(broken, 1, hourly)
		return then(t), truth{step: "blocked", code: "RETRY", text: []string{"disk on fire"}, worker: "culprit", since: true}
	}},
	{"a snooze after a failure", func(w *world) (func(ref) ref, truth) {
		t, _ := w.blockedBy(func(ctx context.Context, n int) (int, error) {
			if sdk.Info(ctx).Attempt == 1 {
				return broken(ctx, n)
			}
			return 0, sdk.Snooze(time.Hour)
		}, 1, sdk.Retry(sdk.RetryPolicy{First: time.Millisecond}))
		return then(t), truth{step: "blocked", code: "RETRY", text: []string{"snoozed"}}
	}},
	{"a signal", func(w *world) (func(ref) ref, truth) {
		signal := sdk.NewSignal[int]("approved")
		return func(in ref) ref {
			return w.after(in, sdk.AwaitSignal(in, signal))
		}, truth{code: "WAITING", text: []string{"signal approved"}, since: true}
	}},
	{"a delay", func(w *world) (func(ref) ref, truth) {
		t := w.pass()
		return func(in ref) ref {
			return sdk.Then(in, t, sdk.Delay(time.Hour), sdk.StepName("blocked"))
		}, truth{step: "blocked", code: "SCHEDULED", text: []string{"1h0m0s"}}
	}},
	{"a function that waits for a signal", func(w *world) (func(ref) ref, truth) {
		signal := sdk.NewSignal[int]("approved")
		f := w.function(func(ctx context.Context, _ int) (int, error) { return durable.Receive(ctx, signal, 0) })
		return then(f), truth{code: "WAITING", text: []string{"signal approved"}}
	}},
	{"a function that sleeps", func(w *world) (func(ref) ref, truth) {
		f := w.function(func(ctx context.Context, n int) (int, error) { durable.Sleep(ctx, time.Hour); return n, nil })
		return then(f), truth{code: "WAITING", text: []string{"timer"}}
	}},
	{"a function whose step fails", func(w *world) (func(ref) ref, truth) {
		f := w.function(func(ctx context.Context, n int) (int, error) {
			return durable.Step(ctx, "burn", func(ctx context.Context) (int, error) { return broken(ctx, n) })
		}, hourly)
		return then(f), truth{code: "RETRY", text: []string{"burn", "disk on fire"}, worker: "helper", since: true}
	}},
	{"a paused job", func(w *world) (func(ref) ref, truth) {
		child := w.flow("child", then(sdk.Declare[int, int]("blocked")))
		return func(in ref) ref { return sdk.ThenJob(in, child) }, truth{code: "JOB_PAUSED", text: []string{"for review"},
			after: func(job string) { w.must(w.client.Pause(w.Context(), job, "for review")) }}
	}},
	{"a slow item", func(w *world) (func(ref) ref, truth) {
		steps, item := w.each(func(odd int) *sdk.Task[int, int] { t, _ := w.blockedBy(only(odd, hang), 3); return t })
		return steps, truth{step: "blocked", code: "RUNNING", text: []string{fmt.Sprintf("item %d:", *item)}, worker: "culprit", item: item, since: true}
	}},
	{"a failing item", func(w *world) (func(ref) ref, truth) {
		steps, item := w.each(func(odd int) *sdk.Task[int, int] { t, _ := w.blockedBy(only(odd, broken), 3, hourly); return t })
		return steps, truth{step: "blocked", code: "RETRY", text: []string{fmt.Sprintf("item %d:", *item), "disk on fire"},
			worker: "culprit", item: item, since: true}
	}},
	{"an item whose worker has left", func(w *world) (func(ref) ref, truth) {
		var worker *sdktest.Worker
		steps, item := w.each(func(odd int) (t *sdk.Task[int, int]) { t, worker = w.blockedBy(only(odd, hang), 3); return t })
		return steps, truth{step: "blocked", code: "NO_WORKER", item: item, since: true, after: func(string) { _ = worker.Stop() }}
	}},
	{"a handler that ignores the end of its job", func(w *world) (func(ref) ref, truth) {
		t, _ := w.blockedBy(func(context.Context, int) (int, error) { <-w.over; return 0, nil }, 1)
		undo := task(w, "undo", func(context.Context, sdk.Undo[int, int]) (int, error) { return 0, nil })
		fail := task(w, "fail", func(context.Context, int) (int, error) {
			time.Sleep(time.Second)
			return 0, sdk.Permanent(errors.New("no"))
		})
		saga := w.flow("saga", func(in ref) ref { return w.after(in, sdk.Zip(sdk.Then(in, sdk.WithUndo(t, undo)), sdk.Then(in, fail))) })
		return func(in ref) ref { return w.after(in, sdk.ThenJobSettled(in, saga)) }, truth{
			code: "WAITING", text: []string{"step blocked of job", "to stop on worker culprit"}, worker: "culprit", since: true,
			holder: func(leaf string) string {
				for child, err := range w.client.List(w.Context(), sdk.JobFilter{Workflow: saga.Name() + ".undo"}) {
					w.must(err)
					return child.GetId()
				}
				return "the compensation job, which is missing"
			},
		}
	}},
}

// A layer returns a workflow that cannot finish before another one has.
type layer struct {
	name string
	wrap func(w *world, inner *flow) *flow
}

// awaiting returns a task whose handler submits a workflow and waits for its result.
func awaiting[In any](w *world, inner *flow) *sdk.Task[In, int] {
	return task(w, "await", func(ctx context.Context, _ In) (int, error) {
		job, err := inner.Submit(ctx, sdk.ClientOf(ctx), 1)
		if err != nil {
			return 0, err
		}
		return job.Await(ctx)
	})
}

// saga returns a workflow whose compensation waits for another.
func (w *world) saga(inner *flow) *flow {
	return w.flow("saga", then(sdk.WithUndo(w.pass(), awaiting[sdk.Undo[int, int]](w, inner))))
}

// failing returns a workflow that fails after another has succeeded, inline or as a child job.
func (w *world) failing(first *flow) *flow {
	fail, child := w.fail(), w.IntN(2) == 0
	return w.flow("failing", func(in ref) ref {
		if child {
			return sdk.Then(sdk.ThenJob(in, first), fail)
		}
		return sdk.Then(sdk.Then(in, first), fail)
	})
}

// oneOfMany returns a list, and a workflow that runs inner for one of its items and ends at once
// for the others.
func (w *world) oneOfMany(inner *flow) (*sdk.Task[int, []int], *flow) {
	items := make([]int, 1+w.IntN(8))
	items[w.IntN(len(items))] = 1
	chosen, pass := task(w, "chosen", func(_ context.Context, n int) (bool, error) { return n == 1, nil }), w.pass()
	return task(w, "list", func(context.Context, int) ([]int, error) { return items, nil }),
		w.flow("item", func(in ref) ref {
			return sdk.If(sdk.Then(in, chosen), in, sdk.Unit[int, int](inner), sdk.Unit[int, int](pass))
		})
}

func (w *world) child(inner *flow) *flow {
	return w.flow("parent", func(in ref) ref { return sdk.ThenJob(in, inner) })
}

var layers = []layer{
	{"a child job", func(w *world, inner *flow) *flow {
		before, after := w.pass(), w.pass()
		return w.flow("parent", func(in ref) ref { return sdk.Then(sdk.ThenJob(sdk.Then(in, before), inner), after) })
	}},
	{"one of many child jobs", func(w *world, inner *flow) *flow {
		list, item := w.oneOfMany(w.child(inner))
		return w.flow("many", func(in ref) ref { return w.after(in, sdk.EachJob(sdk.Then(in, list), item)) })
	}},
	{"a race with a dead branch and a timer", func(w *world, inner *flow) *flow {
		fail, late := w.fail(), w.pass()
		return w.flow("race", func(in ref) ref {
			return sdk.FirstOf([]ref{sdk.Then(in, fail), sdk.Then(in, late, sdk.Delay(24*time.Hour)), sdk.ThenJob(in, inner)})
		})
	}},
	{"a handler that awaits", func(w *world, inner *flow) *flow { return w.flow("awaits", then(awaiting[int](w, inner))) }},
	{"the calls of a function", func(w *world, inner *flow) *flow {
		pass, race := w.pass(), w.IntN(2) == 0
		return w.flow("calls", then(w.function(func(ctx context.Context, n int) (int, error) {
			quick, slow := durable.Start(ctx, pass, n), durable.Start(ctx, inner, n)
			if race {
				return durable.First(ctx, durable.After(ctx, 24*time.Hour), slow), nil
			}
			_, err := durable.All(ctx, quick, slow)
			return n, err
		})))
	}},
	{"the compensation of a function", func(w *world, inner *flow) *flow {
		undo := awaiting[int](w, inner)
		fails := w.flow("fails", then(w.function(func(ctx context.Context, n int) (int, error) {
			durable.CompensateWithKey(ctx, "do", undo, func(string) int { return n })
			if _, err := durable.Step(ctx, "do", func(context.Context) (int, error) { return n, nil }); err != nil {
				return 0, err
			}
			return 0, errors.New("no")
		})))
		return w.flow("catches", then(w.function(func(ctx context.Context, n int) (int, error) { return durable.Call(ctx, fails, n) })))
	}},
	{"a child job that needs a key", func(w *world, inner *flow) *flow {
		key, pass := sdk.Unique(sdk.UniqueConfig{Key: "k", OnConflict: sdk.Wait, SharedScope: w.name("scope")}), w.pass()
		return w.flow("locks", then(w.function(func(ctx context.Context, n int) (int, error) {
			durable.Start(ctx, inner, n, key)
			return durable.Call(ctx, pass, n, key)
		})))
	}},
	{"a finally step", func(w *world, inner *flow) *flow {
		pass, last := w.pass(), awaiting[int](w, inner)
		return w.flow("finally", func(in ref) ref { sdk.Finally(in, last); return sdk.Then(in, pass) })
	}},
	{"the compensation of a child", func(w *world, inner *flow) *flow {
		child := w.failing(w.saga(inner))
		return w.flow("catches", func(in ref) ref { return w.after(in, sdk.ThenJobSettled(in, child)) })
	}},
	{"the compensation of one of many children", func(w *world, inner *flow) *flow {
		list, item := w.oneOfMany(w.failing(w.saga(inner)))
		return w.flow("catches", func(in ref) ref { return w.after(in, sdk.EachJobSettled(sdk.Then(in, list), item)) })
	}},
	{"the compensation of a race's loser", func(w *world, inner *flow) *flow {
		loser, late, winner := w.saga(inner), w.pass(), w.pass()
		return w.flow("race", func(in ref) ref {
			return sdk.FirstOf([]ref{sdk.Then(sdk.Then(in, loser), late, sdk.Delay(time.Hour)), sdk.Then(in, winner, sdk.Delay(time.Second))})
		})
	}},
	{"the holder of a key", func(w *world, inner *flow) *flow {
		return w.flow("keyed", then(task(w, "twice", func(ctx context.Context, _ int) (int, error) {
			if _, err := inner.Submit(ctx, sdk.ClientOf(ctx), 1, sdk.KeepLatest("k")); err != nil {
				return 0, err
			}
			time.Sleep(time.Second) // until the first has started, the second would replace it
			second, err := inner.Submit(ctx, sdk.ClientOf(ctx), 1, sdk.KeepLatest("k"))
			if err != nil {
				return 0, err
			}
			return second.Await(ctx)
		})))
	}},
	{"the first in line for a key", func(w *world, inner *flow) *flow {
		line, key, other := 1+w.IntN(3), sdk.Unique(sdk.UniqueConfig{Key: "k", OnConflict: sdk.Wait, SharedScope: w.name("scope")}), w.pass()
		return w.flow("queued", then(task(w, "line", func(ctx context.Context, _ int) (int, error) {
			last, err := inner.Submit(ctx, sdk.ClientOf(ctx), 1, key)
			for i := 0; i < line && err == nil; i++ {
				last, err = other.Submit(ctx, sdk.ClientOf(ctx), 1, key)
			}
			if err != nil {
				return 0, err
			}
			return last.Await(ctx)
		})))
	}},
}
