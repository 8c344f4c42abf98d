package durable_test

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/fanfold/fanfold/jepsen-lite/testrun"
	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/durable"
)

func TestCancel_CompensatesTheFunctionAndItsCallsInReverse(t *testing.T) {
	inWorld(t, func(w *world) {
		undo := w.task("undo")
		inner := durable.Define("inner", func(ctx context.Context, name string) (int, error) {
			compensate(ctx, name, undo, name)
			w.step(ctx, name)
			if name == "running" {
				durable.Sleep(ctx, 24*time.Hour)
			}
			return 0, nil
		})
		f := durable.Define("f", func(ctx context.Context, _ int) (int, error) {
			defer w.step(ctx, "deferred")
			compensate(ctx, "a", undo, "a")
			w.step(ctx, "a")
			_, _ = durable.Call(ctx, inner, "b")
			_, _ = durable.Call(ctx, nap, 0)
			compensate(ctx, "c", undo, "c")
			w.step(ctx, "c")
			_, err := durable.Call(ctx, inner, "running")
			w.step(ctx, "too late")
			return 0, err
		})
		w.serve(f, inner, undo)
		job := submit(w, f, 0)
		time.Sleep(time.Hour)
		w.must(job.Cancel(w.ctx, "no"))
		if e := wantFailure(w, job); e.Undo != "UNDONE" || e.FinallyOnly {
			w.Errorf("the error is %+v", e)
		}
		w.wantEffects("a b c running undo:running undo:c undo:b undo:a")
	})
}

func TestRetry_RunsAgainOnlyWhatWasCompensatedOrCameLater(t *testing.T) {
	inWorld(t, func(w *world) {
		undo := w.task("undo")
		var fixed atomic.Bool
		f := durable.Define("f", func(ctx context.Context, _ int) (int, error) {
			w.step(ctx, "check")
			compensate(ctx, "charge", undo, "charge")
			w.step(ctx, "charge")
			n, _ := durable.Receive(ctx, proceed, 0)
			return durable.Step(ctx, "ship", func(context.Context) (int, error) {
				if !fixed.Load() {
					return 0, sdk.Permanent(errDeclined)
				}
				return n, nil
			})
		})
		w.serve(f, undo)
		job := submit(w, f, 0, sdk.WithSignal(proceed, 7))
		if e := wantFailure(w, job, "step ship: declined", "compensated"); !errors.Is(e, errDeclined) {
			w.Errorf("the error %+v has lost its identity", e)
		}
		fixed.Store(true)
		w.must(job.Retry(w.ctx, anyway))
		wantResult(w, job, 7)
		w.wantEffects("check charge undo:charge charge")
		if w.distinctKeys() != 4 {
			w.Errorf("the keys are %q", w.keys)
		}
	})
}

func TestRetry_RepeatsOnlyTheFailuresThatTheFunctionHasNotHandled(t *testing.T) {
	inWorld(t, func(w *world) {
		var fixed atomic.Bool
		try := func(ctx context.Context, name string) (string, error) {
			if w.note(ctx, name); !fixed.Load() {
				return "", sdk.Permanent(errDeclined)
			}
			return name, nil
		}
		remote := sdk.NewTask("remote", try)
		f := durable.Define("f", func(ctx context.Context, _ int) (string, error) {
			_, a := durable.Step(ctx, "handled", func(ctx context.Context) (string, error) { return try(ctx, "step") })
			_, b := durable.Call(ctx, remote, "handled")
			early, slow := durable.Start(ctx, remote, "fatal"), durable.Start(ctx, nap, 600)
			durable.Sleep(ctx, time.Minute)
			w.step(ctx, "meanwhile")
			c, err := early.Get(ctx)
			if err != nil {
				return "", err
			}
			d, err := slow.Get(ctx)
			return fmt.Sprint(a != nil, b != nil, c, d), err
		})
		w.serve(f, remote)
		job := submit(w, f, 0)
		wantFailure(w, job, "declined")
		if err := w.Client().Retry(w.ctx, w.journal(job.ID()).Entries[1].Job); !errors.Is(err, sdk.ErrConflict) {
			w.Errorf("retrying a call whose failure was handled: %v", err)
		}
		fixed.Store(true)
		w.must(job.Retry(w.ctx))
		wantResult(w, job, "true truefatal600")
		w.wantEffects("step handled fatal meanwhile fatal")
	})
}

func TestPause_StopsAfterTheRunningStep(t *testing.T) {
	inWorld(t, func(w *world) {
		remote := w.task("remote")
		slow := func(ctx context.Context, name string) {
			_, _ = durable.Step(ctx, name, func(ctx context.Context) (int, error) {
				time.Sleep(time.Minute)
				w.note(ctx, name)
				return 0, nil
			})
		}
		f := durable.Define("f", func(ctx context.Context, _ int) (int, error) {
			slow(ctx, "a")
			slow(ctx, "b")
			time.Sleep(time.Minute)
			_, _ = durable.Call(ctx, remote, "c")
			return durable.Receive(ctx, proceed, time.Hour)
		})
		w.serve(f, remote)
		job := submit(w, f, 0)
		pauseAfter := func(d time.Duration, want string) {
			time.Sleep(d)
			w.must(w.Client().Pause(w.ctx, job.ID(), ""))
			time.Sleep(2 * time.Hour)
			w.wantEffects(want)
		}
		pauseAfter(30*time.Second, "a")
		w.must(w.Client().Resume(w.ctx, job.ID()))
		pauseAfter(90*time.Second, "a b") // between a step and a call
		w.must(w.Client().Resume(w.ctx, job.ID()))
		pauseAfter(10*time.Minute, "a b remote:c")
		w.send(job.ID(), 5) // after the timeout, which has not taken effect yet
		w.must(w.Client().Resume(w.ctx, job.ID()))
		wantResult(w, job, 5)
	})
}

func TestJobTimeout_IncludesWaits(t *testing.T) {
	inWorld(t, func(w *world) {
		w.serve()
		wantFailure(w, submit(w, nap, 120, sdk.JobTimeout(time.Hour)), "1h0m0s")
	})
}

func TestRace_ALosingFunctionIsCompensated(t *testing.T) {
	inWorld(t, func(w *world) {
		undo := w.task("undo")
		loser := durable.Define("loser", func(ctx context.Context, _ int) (int, error) {
			compensate(ctx, "hold", undo, "hold")
			w.step(ctx, "hold")
			return durable.Call(ctx, nap, 1000)
		})
		race := sdk.NewWorkflow("race", func(n sdk.Ref[int]) sdk.Ref[int] {
			return sdk.FirstOf([]sdk.Ref[int]{sdk.Then(n, loser), sdk.Then(n, nap)})
		})
		w.serve(loser, undo)
		wantResult(w, submit(w, race, 5), 5)
		w.wantEffects("hold undo:hold")
		for status := range w.Client().List(w.ctx, sdk.JobFilter{State: sdk.Running}) {
			w.Errorf("job %v is still running", status)
		}
	})
}

func TestAgain_EachRunOfAGraphHasItsOwnJournal(t *testing.T) {
	inWorld(t, func(w *world) {
		type loop struct {
			N    int
			More bool
		}
		turn := durable.Define("turn", func(ctx context.Context, l loop) (loop, error) {
			w.step(ctx, "turn")
			n, err := durable.Call(ctx, double, l.N)
			return loop{n, n < 8}, err
		})
		graph := sdk.NewWorkflow("loop", func(l sdk.Ref[loop]) sdk.Ref[loop] {
			next := sdk.Then(l, turn)
			sdk.Again(l, sdk.Pick(next, func(l *loop) *bool { return &l.More }), next)
			return next
		})
		w.serve(graph)
		wantResult(w, submit(w, graph, loop{N: 1}), loop{N: 8})
		if w.distinctKeys() != 3 {
			w.Errorf("the keys are %q", w.keys)
		}
	})
}

func TestCall_WithAKeyIsALock(t *testing.T) {
	inWorld(t, func(w *world) {
		f := durable.Define("f", func(ctx context.Context, _ int) (int, error) {
			return durable.Call(ctx, nap, 10, sdk.Unique(sdk.UniqueConfig{Key: "k", OnConflict: sdk.Wait}))
		})
		w.serve(f)
		began := time.Now()
		for _, job := range []*sdk.Job[int]{submit(w, f, 0), submit(w, f, 1), submit(w, f, 2)} {
			wantResult(w, job, 10)
		}
		if took := time.Since(began).Truncate(time.Minute); took != 30*time.Minute {
			w.Errorf("three calls of 10 minutes took %v of virtual time", took)
		}
	})
}

func TestRetry_WaitsForItsKeyBeforeItRetriesCalls(t *testing.T) {
	inWorld(t, func(w *world) {
		attempts := 0
		flaky := sdk.NewTask("flaky", func(_ context.Context, n int) (int, error) {
			if attempts++; attempts == 1 {
				return 0, sdk.Permanent(errors.New("not yet"))
			}
			return n, nil
		})
		f := durable.Define("f", func(ctx context.Context, n int) (int, error) {
			if n == 2 {
				durable.Sleep(ctx, time.Hour)
				return n, nil
			}
			return durable.Call(ctx, flaky, n)
		})
		w.serve(f, flaky)
		key := sdk.Unique(sdk.UniqueConfig{Key: "k", OnConflict: sdk.Wait})
		first := submit(w, f, 1, key)
		wantFailure(w, first, "not yet")
		second := submit(w, f, 2, key)
		w.must(first.Retry(w.ctx))
		wantResult(w, second, 2)
		wantResult(w, first, 1)
	})
}

func TestCall_ByNameIsCompensatedToo(t *testing.T) {
	inWorld(t, func(w *world) {
		refunds := 0
		refund := sdk.NewTask("refund", func(context.Context, int) (int, error) { refunds++; return 0, nil })
		book := durable.Define("book", func(ctx context.Context, n int) (int, error) {
			compensate(ctx, "charge", refund, n)
			return durable.Step(ctx, "charge", func(context.Context) (int, error) { return n, nil })
		})
		trip := durable.Define("trip", func(ctx context.Context, n int) (int, error) {
			_, _ = durable.Call(ctx, sdk.Declare[int, int]("book"), n)
			return 0, errors.New("no flight")
		})
		w.serve(trip, book, refund)
		wantFailure(w, submit(w, trip, 1), "no flight")
		time.Sleep(time.Minute)
		if refunds != 1 {
			t.Errorf("%d refunds", refunds)
		}
	})
}

func TestStart_AtTheLimitContinuesWhenAnyCallEnds(t *testing.T) {
	testrun.Slow(t)
	inWorld(t, func(w *world) {
		f := durable.Lenient("f", func(ctx context.Context, _ int) (int, error) {
			for i := range 1000 {
				if i == 500 {
					durable.Start(ctx, nap, 10)
				} else {
					durable.Start(ctx, sdk.Declare[int, int]("unserved"), i)
				}
			}
			return durable.Call(ctx, double, 21)
		})
		w.serve(f)
		job := submit(w, f, 0)
		time.Sleep(5 * time.Minute)
		if page := w.journal(job.ID()); page.Count != 1000 || page.WaitingFor != "waiting for any of its 1000 running calls, to start another" {
			w.Errorf("the function has %d entries and is %q", page.Count, page.WaitingFor)
		}
		wantResult(w, job, 42)
	})
}
