package durable_test

import (
	"context"
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/fanfold/fanfold/sdk"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
	"github.com/fanfold/fanfold/sdk/durable"
)

var offeredRewind = regexp.MustCompile("`fanfold job retry \\w{26} --from ")

func (w *world) wantMention(what string, text any, parts ...string) {
	w.Helper()
	for _, part := range parts {
		if !strings.Contains(fmt.Sprint(text), part) {
			w.Errorf("%s lacks %q: %v", what, part, text)
		}
	}
}

// wantAdvice checks that a rewind is offered exactly if it does no harm, and that the explanation,
// both dry runs and the rewind itself name the harm.
func (w *world) wantAdvice(id, from string, harm ...string) {
	w.Helper()
	e, err := w.Client().Explain(w.ctx, id)
	w.must(err)
	plan := ask(w, apiv1connect.FanfoldClient.PreviewRerun, &apiv1.PreviewRerunRequest{Id: id, RetryFrom: from})
	bulk := ask(w, apiv1connect.FanfoldClient.PreviewBulk, &apiv1.PreviewBulkRequest{
		Operation: &apiv1.BulkOperation{Action: "REWIND", From: from, All: true},
	})
	safe := len(harm) == 0
	if offeredRewind.MatchString(e.String()) != safe || plan.UnsafeRewind == safe || (bulk.Warned == 0) != safe {
		w.Errorf("safe is %t, but the explanation is %v\nand the dry runs are %v\nand %v", safe, e, plan, bulk)
	}
	w.wantMention("the explanation", e, harm...)
	w.wantMention("the dry run", plan.Warnings, harm...)
	w.wantMention("the bulk dry run", bulk.LastWarning, harm...)
	done := ask(w, apiv1connect.FanfoldClient.RetryJob, &apiv1.RetryJobRequest{Id: id, From: from})
	w.wantMention("the rewind's note", done.Note, harm...)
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
			harm: []string{"effects stay", "step refund (entry 3, succeeded)"},
		},
		"successful call": {
			removed: func(ctx context.Context) { _, _ = durable.Call(ctx, double, 1) },
			harm:    []string{"call double#2 (entry 3, succeeded)"},
		},
		"running call": {
			removed: func(ctx context.Context) { durable.Start(ctx, nap, 60) },
			harm:    []string{"call nap (entry 3, may have had an effect)"},
		},
		"compensation": {
			removed: func(ctx context.Context) {
				compensate(ctx, "charge", double, 1)
				_, _ = durable.Step(ctx, "charge", func(context.Context) (int, error) { return 0, nil })
			},
			harm: []string{"drops", "compensation double#2 (entry 3)"},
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
		w.wantAdvice(w.journal(job.ID()).Entries[0].Job, "ship", "call double (entry 2 of job "+job.ID())
	})
}

func TestAdvice_WithholdsAResendThatDropsACompensation(t *testing.T) {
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
		w.must(w.Client().RetryFrom(w.ctx, job.ID(), "1"))
		w.serve(sender(2))
		time.Sleep(time.Second)
		w.wantHeld(job.ID(), "stays in effect")
		w.wantAdvice(job.ID(), "2", "compensation double (entry 1)")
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
		if fmt.Sprint(plan.Signals) != "[proceed (entry 4)]" || strings.Contains(fmt.Sprint(plan.Warnings), "charge") {
			w.Errorf("the dry run is %v", plan)
		}
		w.wantMention("the list of problems", w.problems(), "DEAD_JOBS: fanfold bulk retry --workflow f --dry-run")
		done := ask(w, apiv1connect.FanfoldClient.RetryJob, &apiv1.RetryJobRequest{Id: job.ID()})
		for _, text := range []any{plan.Warnings, done.Note} {
			w.wantMention("the warning", text, "call loop (entry 5, succeeded)", "earlier runs: 2")
		}
	})
}

func TestAdvice_WithholdsTheRewindOfAStepThatBecameACall(t *testing.T) {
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
		w.wantAdvice(job.ID(), "1", "step double (entry 1, succeeded)")
	})
}

func TestAdvice_WithholdsTheRewindOfARenamedStepThatHasBegun(t *testing.T) {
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
		w.wantAdvice(job.ID(), "1", "step charge (entry 1, may have had an effect)")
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

func TestAdvice_WithholdsARewindThatMayChangeTheInputOfAFailedStep(t *testing.T) {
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
		w.wantAdvice(job.ID(), "1", "happened: step refund (entry 2, may have had an effect)")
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
		h.wantMention("the dry run", plan.Warnings, "call double (entry 1 of", "step wire of", "step payout (entry 2")
		if text := fmt.Sprint(plan.Warnings); strings.Contains(text, "book") || strings.Contains(text, "decline") {
			h.Errorf("the dry run names work that is compensated or has failed: %s", text)
		}
	})
}

func TestAdvice_WithholdsARewindThatGivesAFailedStepANewKey(t *testing.T) {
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
		h.wantMention("the dry run", plan, "unsafe_rewind", "step wire (entry 1, may have had an effect)")
	})
}
