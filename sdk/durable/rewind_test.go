package durable_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/durable"
)

func TestRewind_HeldJobKeepsItsKeyInboxCallsAndCompensations(t *testing.T) {
	inWorld(t, func(w *world) {
		refund := w.task("refund")
		gift := durable.Define("gift", func(ctx context.Context, _ int) (int, error) {
			compensate(ctx, "gift", refund, "gift")
			w.step(ctx, "gift")
			return 0, nil
		})
		version := func(bad bool) *sdk.Task[int, int] {
			return durable.Define("f", func(ctx context.Context, _ int) (int, error) {
				compensate(ctx, "charge", refund, "charge")
				w.step(ctx, "charge")
				early := durable.Start(ctx, nap, 1)
				if bad && durable.Changed(ctx, "gift") {
					durable.Start(ctx, nap, 60)
					_, _ = durable.Call(ctx, gift, 0)
				}
				n, _ := durable.Receive(ctx, proceed, 0)
				minutes, _ := early.Get(ctx)
				w.step(ctx, fmt.Sprint("ship", n+minutes))
				return 0, errDeclined
			})
		}
		worker := w.serve(version(true), gift)
		job := submit(w, version(true), 0, keyA)
		time.Sleep(time.Second)
		if err := w.Client().RetryFrom(w.ctx, job.ID(), "4"); !errors.Is(err, sdk.ErrNotEnded) {
			w.Errorf("rewinding a job that is not stuck: %v", err)
		}
		w.must(worker.Stop())
		w.serve(version(false), refund)
		w.send(job.ID(), 7)
		time.Sleep(time.Second)
		w.wantHeld(job.ID(), "entry 4")
		removed := w.journal(job.ID()).Entries[4].Job
		w.must(w.Client().RetryFrom(w.ctx, job.ID(), "4"))
		if submit(w, version(false), 0, keyA).ID() != job.ID() || w.state(removed) != "CANCELED" {
			w.Error("the job has lost its key, or the removed call continues")
		}
		wantFailure(w, job)
		w.wantEffects("charge gift refund:gift ship8 refund:charge")
	})
}

func TestRewind_WaitsForAStuckCompensationOfARemovedCall(t *testing.T) {
	for remedy, effects := range map[string]string{
		"retry": "gift refund ship", "purge": "gift ship", "retention": "gift", "discard": "gift",
	} {
		t.Run(remedy, func(t *testing.T) {
			inWorld(t, func(w *world) {
				var fixed atomic.Bool
				compensation := make(chan string, 1)
				refund := sdk.NewTask("refund", func(ctx context.Context, _ string) (int, error) {
					if !fixed.Load() {
						compensation <- sdk.Info(ctx).Job
						return 0, sdk.Permanent(errDeclined)
					}
					w.note(ctx, "refund")
					return 0, nil
				})
				gift := durable.Define("gift", func(ctx context.Context, _ int) (int, error) {
					compensate(ctx, "gift", refund, "")
					w.step(ctx, "gift")
					return 0, nil
				})
				version := func(bad bool) *sdk.Task[int, int] {
					return durable.Define("f", func(ctx context.Context, _ int) (int, error) {
						if bad {
							_, _ = durable.Call(ctx, gift, 0)
						}
						n, err := durable.Receive(ctx, proceed, 0)
						w.step(ctx, "ship")
						return n, err
					})
				}
				worker := w.serve(version(true), gift)
				job := submit(w, version(true), 0, sdk.Retain(time.Minute))
				time.Sleep(time.Second)
				w.must(worker.Stop())
				w.serve(version(false), refund)
				w.send(job.ID(), 7)
				time.Sleep(time.Second)
				removed := w.journal(job.ID()).Entries[0].Job
				w.must(w.Client().RetryFrom(w.ctx, job.ID(), "1"))
				time.Sleep(10 * time.Second)
				w.wantEffects("gift")
				if e, _ := w.Client().Explain(w.ctx, job.ID()); !strings.Contains(e.String(), removed) {
					w.Errorf("the explanation is %v", e)
				}
				fixed.Store(true)
				switch remedy {
				case "retry":
					w.must(w.Client().Retry(w.ctx, <-compensation))
				case "purge":
					w.must(w.Client().Purge(w.ctx, removed))
				case "discard":
					w.must(w.abandon(<-compensation))
					time.Sleep(3 * time.Minute)
					if got := fmt.Sprint(w.problems()); !strings.Contains(got, "NOT_COMPENSATED: fanfold job show "+removed) {
						w.Errorf("the function waits, and the problems are %s", got)
					}
				case "retention":
					time.Sleep(2 * time.Minute)
				}
				time.Sleep(2 * time.Second)
				w.wantEffects(effects)
			})
		})
	}
}

func TestRewind_DropsAStepThatHasBegun(t *testing.T) {
	inWorld(t, func(w *world) {
		pay := func(how string, err error) *sdk.Task[int, int] {
			return durable.Define("f", func(ctx context.Context, _ int) (int, error) {
				w.step(ctx, "quote")
				return durable.Step(ctx, how, func(ctx context.Context) (int, error) {
					w.note(ctx, how)
					return sdk.Info(ctx).Attempt, sdk.RetryAfter(err, 1000*time.Hour)
				})
			})
		}
		card := pay("card", errDeclined)
		worker := w.serve(card)
		job := submit(w, card, 0)
		time.Sleep(time.Second)
		w.must(worker.Stop())
		w.serve(pay("wire", nil))
		w.must(w.Client().RetryFrom(w.ctx, job.ID(), "card"))
		wantResult(w, job, 1)
		w.wantEffects("quote card wire")
	})
}

func TestRewind_CalledFunctionResumesItsFamily(t *testing.T) {
	inWorld(t, func(w *world) {
		var up atomic.Bool
		child := durable.Define("child", func(ctx context.Context, _ int) (int, error) {
			w.step(ctx, "charge")
			n, err := durable.Step(ctx, "ship", func(ctx context.Context) (int, error) {
				if !up.Load() {
					return 0, sdk.Permanent(errDeclined)
				}
				w.note(ctx, "ship")
				return 5, nil
			})
			if err != nil {
				w.step(ctx, "alert")
			}
			return n, err
		})
		middle := durable.Define("middle", func(ctx context.Context, _ int) (int, error) {
			w.step(ctx, "reserve")
			n, err := durable.Call(ctx, child, 0)
			if err != nil {
				w.step(ctx, "page")
			}
			return n, err
		})
		refund := w.task("refund")
		top := durable.Define("top", func(ctx context.Context, saga bool) (int, error) {
			if saga {
				compensate(ctx, "hold", refund, "")
				_, _ = durable.Step(ctx, "hold", func(context.Context) (int, error) { return 0, nil })
			}
			return durable.Call(ctx, middle, 0)
		})
		w.serve(top, middle, child, refund)
		childOf := func(id string, call int) string {
			return w.journal(w.journal(id).Entries[call].Job).Entries[1].Job
		}
		job := submit(w, top, false)
		wantFailure(w, job)
		called := childOf(job.ID(), 0)
		advice := "`fanfold job retry " + called + " --from 2`"
		if e, _ := w.Client().Explain(w.ctx, job.ID()); !strings.Contains(e.String(), advice) {
			w.Errorf("the explanation is %v", e)
		}
		up.Store(true)
		w.must(w.Client().RetryFrom(w.ctx, called, "ship", anyway))
		wantResult(w, job, 5)
		w.wantEffects("reserve charge alert page ship")

		up.Store(false)
		saga := submit(w, top, true)
		wantFailure(w, saga)
		if err := w.Client().RetryFrom(w.ctx, childOf(saga.ID(), 2), "ship"); !errors.Is(err, sdk.ErrConflict) {
			w.Errorf("rewinding a call that was compensated: %v", err)
		}
	})
}

func TestRewind_WaitsForTheCompensationOfARemovedCall(t *testing.T) {
	inWorld(t, func(w *world) {
		release := sdk.NewTask("release", func(ctx context.Context, _ int) (int, error) {
			time.Sleep(5 * time.Second)
			w.note(ctx, "release")
			return 0, nil
		})
		book := durable.Define("book", func(ctx context.Context, _ int) (int, error) {
			compensate(ctx, "reserve", release, 0)
			w.step(ctx, "reserve")
			return 0, nil
		})
		f := durable.Define("f", func(ctx context.Context, _ int) (int, error) {
			_, _ = durable.Call(ctx, book, 0)
			if w.distinctKeys() == 1 {
				panic("oops")
			}
			return 1, nil
		})
		w.serve(f, book, release)
		job := submit(w, f, 0)
		time.Sleep(200 * time.Millisecond)
		w.must(w.Client().RetryFrom(w.ctx, job.ID(), "1"))
		wantResult(w, job, 1)
		w.wantEffects("reserve release reserve")
	})
}

func TestRewind_ReturnsEachSignalForItsOwnRecipient(t *testing.T) {
	inWorld(t, func(w *world) {
		var fixed atomic.Bool
		f := durable.Define("f", func(ctx context.Context, _ int) (int, error) {
			n, _ := durable.Receive(ctx, proceed, 0)
			if !fixed.Load() {
				awaitProceed(ctx)
				awaitProceed(ctx)
				panic("oops")
			}
			w.step(ctx, fmt.Sprint(n))
			return 0, nil
		})
		job := submit(w, f, 0, keyA, sdk.WithSignal(proceed, 1))
		w.send(job.ID(), 2)
		submit(w, f, 0, keyA, sdk.WithSignal(proceed, 3))
		w.serve(f)
		time.Sleep(200 * time.Millisecond)
		fixed.Store(true)
		w.must(w.Client().RetryFrom(w.ctx, job.ID(), "1"))
		time.Sleep(10 * time.Second)
		w.wantEffects("1 3")
	})
}

func TestRewind_HoldsADetachedJobWithAnotherDelay(t *testing.T) {
	inWorld(t, func(w *world) {
		var hours atomic.Int64
		hours.Store(1000)
		f := durable.Define("f", func(ctx context.Context, _ int) (int, error) {
			_, _ = durable.StartDetached(ctx, double, 1, sdk.RunIn(time.Duration(hours.Load())*time.Hour))
			return 0, errDeclined
		})
		w.serve(f)
		job := submit(w, f, 0)
		for _, next := range []int64{1000, 1} {
			wantFailure(w, job)
			hours.Store(next)
			time.Sleep(time.Second)
			w.must(w.Client().RetryFrom(w.ctx, job.ID(), "1", sameKeys))
		}
		time.Sleep(time.Second)
		w.wantHeld(job.ID(), "--resend")
	})
}
