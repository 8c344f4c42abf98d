package durable_test

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/fanfold/fanfold/sdk"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
	"github.com/fanfold/fanfold/sdk/durable"
)

func (w *world) wantMention(what string, text any, parts ...string) {
	w.Helper()
	for _, part := range parts {
		if !strings.Contains(fmt.Sprint(text), part) {
			w.Errorf("%s lacks %q: %v", what, part, text)
		}
	}
}

// wantAdvice checks that a rewind is refused exactly if it could do harm, and that its dry run says the same.
func (w *world) wantAdvice(id, from string, harm ...string) {
	w.Helper()
	plan := ask(w, apiv1connect.FanfoldClient.PreviewRerun, &apiv1.PreviewRerunRequest{Id: id, RetryFrom: from})
	err := w.Client().RetryFrom(w.ctx, id, from)
	if len(harm) == 0 {
		w.must(err)
		return
	}
	w.wantQuestion(err, append(harm, plan.Refusal)...)
	w.wantMention("the dry run", plan.Refusal, harm...)
	w.must(w.Client().RetryFrom(w.ctx, id, from, anyway))
}

func TestAdvice_OffersAHeldJobOnlyASafeRewind(t *testing.T) {
	for name, c := range map[string]struct {
		removed func(context.Context)
		harm    []string
	}{
		"only a sleep and the time": {removed: func(ctx context.Context) { durable.Now(ctx) }},
		"successful step": {
			removed: func(ctx context.Context) {
				_, _ = durable.Step(ctx, "refund", func(context.Context) (int, error) { return 0, nil })
			},
			harm: []string{"step refund: it has succeeded"},
		},
		"successful call": {
			removed: func(ctx context.Context) { _, _ = durable.Call(ctx, double, 1) },
			harm:    []string{"step double#2: it has succeeded"},
		},
		"a call that only sleeps": {removed: func(ctx context.Context) { durable.Start(ctx, nap, 60) }},
		"compensation": {
			removed: func(ctx context.Context) {
				compensate(ctx, "charge", double, 1)
				_, _ = durable.Step(ctx, "charge", func(context.Context) (int, error) { return 0, nil })
			},
			harm: []string{"step charge: it has succeeded"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(w *world) {
				version := func(first bool) *sdk.Task[int, int] {
					return durable.Define("f", func(ctx context.Context, _ int) (int, error) {
						_, _ = durable.Call(ctx, double, 0)
						if first {
							durable.Sleep(ctx, time.Millisecond)
							c.removed(ctx)
						}
						return durable.Receive(ctx, proceed, 0)
					})
				}
				worker := w.serve(version(true))
				job := submit(w, version(true), 0)
				time.Sleep(time.Second)
				w.must(worker.Stop())
				w.serve(version(false))
				w.send(job.ID(), 7)
				time.Sleep(time.Second)
				if e, _ := w.Client().Explain(w.ctx, job.ID()); c.harm != nil {
					w.wantMention("the advice", e,
						"Deploy compatible code", "cancel the job", "none for call double (entry 1)")
				}
				plan := ask(w, apiv1connect.FanfoldClient.PreviewRerun,
					&apiv1.PreviewRerunRequest{Id: job.ID(), RetryFrom: "2"})
				w.wantMention("the list of signals", plan.Signals, "proceed")
				w.wantAdvice(job.ID(), "2", c.harm...)
				wantResult(w, job, 7)
			})
		})
	}
}

func TestAdvice_CountsTheCallsOfACallerThatIsRewoundToo(t *testing.T) {
	inWorld(t, func(w *world) {
		child := durable.Define("child", func(ctx context.Context, _ int) (int, error) {
			_, err := durable.Step(ctx, "ship", func(context.Context) (int, error) {
				return 0, sdk.Permanent(errDeclined)
			})
			w.step(ctx, "alert")
			return 0, err
		})
		top := durable.Define("top", func(ctx context.Context, _ int) (int, error) {
			_, err := durable.Call(ctx, child, 0)
			_, _ = durable.Call(ctx, double, 1)
			return 0, err
		})
		w.serve(top, child)
		job := submit(w, top, 0)
		wantFailure(w, job)
		w.wantAdvice(w.journal(job.ID()).Entries[0].Job, "ship", "step double: ", "step child/alert: ")
	})
}

func TestAdvice_AsksBeforeARewindDropsTheCompensationOfAMessage(t *testing.T) {
	inWorld(t, func(w *world) {
		receiver := durable.Define("receiver", func(ctx context.Context, _ int) (int, error) {
			durable.Sleep(ctx, time.Hour)
			return 0, nil
		})
		to := sdk.ToJob(submit(w, receiver, 0).ID())
		sender := func(n int) *sdk.Task[int, int] {
			return durable.Define("sender", func(ctx context.Context, _ int) (int, error) {
				compensate(ctx, "send proceed", double, 0)
				_ = durable.Send(ctx, proceed, to, n)
				return durable.Step(ctx, "ship", func(context.Context) (int, error) {
					return 0, sdk.RetryAfter(errDeclined, time.Hour)
				})
			})
		}
		worker := w.serve(receiver, sender(1))
		job := submit(w, sender(1), 0)
		time.Sleep(time.Second)
		w.must(worker.Stop())
		w.wantQuestion(w.Client().RetryFrom(w.ctx, job.ID(), "1"), "step send proceed: ")
		w.must(w.Client().RetryFrom(w.ctx, job.ID(), "1", sameKeys))
		w.serve(sender(2))
		time.Sleep(time.Second)
		w.wantHeld(job.ID(), "stays in effect")
	})
}

func TestAdvice_APlainRetryNamesWhatWasNotCompensated(t *testing.T) {
	inWorld(t, func(w *world) {
		loop := durable.Define("loop", func(ctx context.Context, n int) (int, error) {
			if n < 2 {
				return 0, durable.Continue(ctx, n+1)
			}
			return n, nil
		})
		f := durable.Define("f", func(ctx context.Context, _ int) (int, error) {
			_, _ = durable.Receive(ctx, proceed, 0)
			compensate(ctx, "charge", double, 0)
			w.step(ctx, "charge")
			_, _ = durable.Receive(ctx, proceed, 0)
			_, _ = durable.Call(ctx, loop, 0)
			return 0, errDeclined
		})
		w.serve(f, loop)
		job := submit(w, f, 0)
		w.send(job.ID(), 1)
		w.send(job.ID(), 2)
		wantFailure(w, job)
		plan := ask(w, apiv1connect.FanfoldClient.PreviewRerun, &apiv1.PreviewRerunRequest{Id: job.ID()})
		if fmt.Sprint(plan.Signals) != "[proceed (entry 4)]" || strings.Contains(plan.Refusal, "charge") {
			w.Errorf("the dry run is %v", plan)
		}
		w.wantQuestion(w.Client().Retry(w.ctx, job.ID()), "step loop: it has continued as new")
	})
}

func TestAdvice_AsksAboutTheRewindOfAStepThatBecameACall(t *testing.T) {
	inWorld(t, func(w *world) {
		version := func(charge func(context.Context)) *sdk.Task[int, int] {
			return durable.Define("f", func(ctx context.Context, _ int) (int, error) {
				charge(ctx)
				return durable.Receive(ctx, proceed, 0)
			})
		}
		old := version(func(ctx context.Context) { w.step(ctx, "double") })
		worker := w.serve(old)
		job := submit(w, old, 0)
		time.Sleep(time.Second)
		w.must(worker.Stop())
		w.serve(version(func(ctx context.Context) { _, _ = durable.Call(ctx, double, 1) }))
		w.send(job.ID(), 7)
		time.Sleep(time.Second)
		w.wantAdvice(job.ID(), "1", "step double: it has succeeded")
	})
}

func TestAdvice_AsksAboutTheRewindOfARenamedStepThatHasBegun(t *testing.T) {
	inWorld(t, func(w *world) {
		version := func(step string) *sdk.Task[int, int] {
			return durable.Define("f", func(ctx context.Context, _ int) (int, error) {
				return durable.Step(ctx, step, func(context.Context) (int, error) {
					return 0, sdk.RetryAfter(errDeclined, time.Minute)
				})
			})
		}
		worker := w.serve(version("charge"))
		job := submit(w, version("charge"), 0)
		time.Sleep(time.Second)
		w.must(worker.Stop())
		w.serve(version("pay"))
		time.Sleep(2 * time.Minute)
		w.wantAdvice(job.ID(), "1", "step charge: it has begun")
	})
}

func TestAdvice_OffersAFailedJobARewindThatRemovesOnlyFailures(t *testing.T) {
	inWorld(t, func(w *world) {
		f := durable.Define("f", func(ctx context.Context, _ int) (int, error) {
			w.step(ctx, "charge")
			_, err := durable.Step(ctx, "ship", func(context.Context) (int, error) {
				return 0, sdk.Permanent(errDeclined)
			})
			durable.Sleep(ctx, time.Second)
			return 0, err
		})
		w.serve(f)
		job := submit(w, f, 0)
		wantFailure(w, job)
		w.wantAdvice(job.ID(), "2")
	})
}

func TestAdvice_AsksAboutARewindThatMayChangeTheInputOfAFailedStep(t *testing.T) {
	inWorld(t, func(w *world) {
		fail := func(context.Context) (int, error) { return 0, sdk.Permanent(errDeclined) }
		f := durable.Define("f", func(ctx context.Context, _ int) (int, error) {
			_, err := durable.Step(ctx, "think", fail)
			_, _ = durable.Step(ctx, "refund", fail)
			durable.Sleep(ctx, time.Second)
			return 0, err
		})
		w.serve(f)
		job := submit(w, f, 0)
		wantFailure(w, job)
		w.wantAdvice(job.ID(), "1", "changed: step refund: it was not clearly rejected")
	})
}

func TestAdvice_NamesWhatACompensationHasLeftInEffect(t *testing.T) {
	inHotel(t, func(h *hotel) {
		graph := sdk.NewWorkflow("graph", func(in sdk.Ref[string]) sdk.Ref[string] {
			return sdk.Then(in, h.task("wire"), sdk.After(sdk.Then(in, h.book)))
		})
		inner := durable.Define("inner", func(ctx context.Context, in string) (string, error) {
			_, _ = durable.Call(ctx, double, 1)
			return durable.Call(ctx, graph, in)
		})
		top := durable.Define("top", func(ctx context.Context, in string) (int, error) {
			_, _ = durable.Call(ctx, inner, in)
			h.step(ctx, "payout")
			return durable.Call(ctx, decline, 0)
		})
		h.serve(top, inner, graph)
		job := submit(h.world, top, "ok")
		wantFailure(h.world, job)
		plan := ask(h.world, apiv1connect.FanfoldClient.PreviewRerun, &apiv1.PreviewRerunRequest{Id: job.ID()})
		h.wantMention("the dry run", plan.Refusal, "step inner/double: ", "step inner/graph/wire: ", "step payout: ")
		if text := plan.Refusal; strings.Contains(text, "book") || strings.Contains(text, "decline") {
			h.Errorf("the dry run names work that is compensated or has failed: %s", text)
		}
	})
}

func TestAdvice_AsksAboutARewindThatGivesAFailedStepANewKey(t *testing.T) {
	inHotel(t, func(h *hotel) {
		f := durable.Define("f", func(ctx context.Context, in string) (float64, error) {
			_, err := durable.Step(ctx, "wire", func(ctx context.Context) (float64, error) {
				return h.reserve(ctx, "lose")
			})
			_, _ = durable.Call(ctx, h.book, in)
			return 0, err
		}, sdk.NoRetry())
		h.serve(f, h.book)
		job := submit(h.world, f, "ok")
		wantFailure(h.world, job)
		plan := ask(h.world, apiv1connect.FanfoldClient.PreviewRerun,
			&apiv1.PreviewRerunRequest{Id: job.ID(), RetryFrom: "wire"})
		h.wantMention("the dry run", plan.Refusal, "step wire: it was not clearly rejected")
	})
}
