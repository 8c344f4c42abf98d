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

// teller pays under each key once, and loses its responses until it is repaired.
type teller struct {
	*world
	repaired atomic.Bool
	paid     map[string]bool
}

func atTeller(t *testing.T, test func(b *teller)) {
	inWorld(t, func(w *world) { test(&teller{world: w, paid: map[string]bool{}}) })
}

func (b *teller) pay(ctx context.Context, _ string) (string, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.paid[sdk.Key(ctx)] = true
	if !b.repaired.Load() {
		return "", sdk.Permanent(errors.New("connection reset"))
	}
	return "paid", nil
}

func (b *teller) wantPayments(want int) {
	b.Helper()
	b.mu.Lock()
	defer b.mu.Unlock()
	if len(b.paid) != want {
		b.Errorf("the payments have the keys %v, want %d", b.paid, want)
	}
}

func (w *world) wantQuestion(err error, parts ...string) {
	w.Helper()
	for _, part := range parts {
		if !errors.Is(err, sdk.ErrConflict) || !strings.Contains(err.Error(), part) {
			w.Fatalf("got the error %v, want a refusal with %q", err, part)
		}
	}
}

type refundUnit interface {
	sdk.Submittable[string, string]
	sdk.Registrable
}

// refunds returns each form of a credit note that has a compensation, followed by a payout that has none.
func (b *teller) refunds() map[string]refundUnit {
	note := sdk.WithUndo(b.task("note"), b.reversal("note"))
	payout := sdk.NewTask("payout", b.pay)
	child := sdk.NewWorkflow("payout", func(in sdk.Ref[string]) sdk.Ref[string] { return sdk.Then(in, payout) })
	type ref = sdk.Ref[string]
	return map[string]refundUnit{
		"task":  sdk.NewWorkflow("refund", func(in ref) ref { return sdk.Then(sdk.Then(in, note), payout) }),
		"child": sdk.NewWorkflow("refund", func(in ref) ref { return sdk.ThenJob(sdk.Then(in, note), child) }),
		"step": durable.Define("refund", func(ctx context.Context, in string) (string, error) {
			b.reversibleStep(ctx, "note")
			return durable.Step(ctx, "payout", func(ctx context.Context) (string, error) { return b.pay(ctx, in) })
		}),
		"call": durable.Define("refund", func(ctx context.Context, in string) (string, error) {
			b.reversibleStep(ctx, "note")
			return durable.Call(ctx, payout, in)
		}),
	}
}

func TestRetry_AsksBeforeAPayoutGetsANewKey(t *testing.T) {
	for _, form := range []string{"task", "child", "step", "call"} {
		for payments, answer := range map[int]sdk.Answers{
			1: {SameKey: []string{"payout"}}, 3: {Repeat: []string{"payout"}},
		} {
			t.Run(fmt.Sprint(form, answer), func(t *testing.T) {
				atTeller(t, func(b *teller) {
					refund := b.refunds()[form]
					b.serve(refund, b.task("undo"))
					if form == "call" {
						b.serve(sdk.NewTask("payout", b.pay))
					}
					job := submit(b.world, refund, "ann")
					for _, repaired := range []bool{false, true} {
						wantFailure(b.world, job)
						b.repaired.Store(repaired)
						b.wantQuestion(b.Client().Retry(b.ctx, job.ID()),
							"(idempotency key ", "--no-effect payout", "--same-key payout", "--repeat payout")
						b.must(b.Client().Retry(b.ctx, job.ID(), answer))
					}
					wantResult(b.world, job, "paid")
					b.wantPayments(payments)
				})
			})
		}
	}
}

func TestRetry_AFailedTaskWithTheSameInputKeepsItsKey(t *testing.T) {
	atTeller(t, func(b *teller) {
		note := sdk.WithUndo(b.task("note"), b.reversal("note"))
		refund := sdk.NewWorkflow("refund", func(in sdk.Ref[string]) sdk.Ref[string] {
			return sdk.Then(in, sdk.NewTask("payout", b.pay), sdk.After(sdk.Then(in, note)))
		})
		b.serve(refund)
		job := submit(b.world, refund, "ann")
		wantFailure(b.world, job)
		b.repaired.Store(true)
		b.must(b.Client().Retry(b.ctx, job.ID()))
		wantResult(b.world, job, "paid")
		b.wantPayments(1)
	})
}

func TestRetry_AnAnswerBindsAChildThatResumesLater(t *testing.T) {
	atTeller(t, func(b *teller) {
		refund := b.refunds()["step"].(sdk.Unit[string, string])
		top := durable.Define("top", func(ctx context.Context, in string) (string, error) {
			return durable.Call(ctx, refund, in)
		})
		b.serve(top, refund, b.task("undo"))
		job := submit(b.world, top, "ann")
		wantFailure(b.world, job)
		b.repaired.Store(true)
		b.wantQuestion(b.Client().Retry(b.ctx, job.ID()), "--same-key refund/payout")
		b.must(b.Client().Retry(b.ctx, job.ID(), sdk.Answers{SameKey: []string{"refund/payout"}}))
		wantResult(b.world, job, "paid")
		b.wantPayments(1)
	})
}

func TestRetry_AsksAboutAnAtMostOnceTaskAndAFinallyStep(t *testing.T) {
	atTeller(t, func(b *teller) {
		wire := sdk.NewTask("wire", b.pay, sdk.AtMostOnce())
		locked := sdk.NewWorkflow("locked", func(in sdk.Ref[string]) sdk.Ref[string] {
			lock := sdk.Then(in, b.task("lock"))
			sdk.Finally(lock, b.task("unlock"))
			return sdk.Then(lock, sdk.NewTask("payout", b.pay))
		})
		b.serve(wire, locked)
		once, guarded := submit(b.world, wire, "ann"), submit(b.world, locked, "bob")
		time.Sleep(time.Minute)
		all := sdk.Answers{SameKey: []string{"*"}}
		b.wantQuestion(b.Client().Retry(b.ctx, once.ID(), all), "it runs at most once")
		b.wantQuestion(b.Client().Retry(b.ctx, guarded.ID(), all), "may have released what step lock set up")
		b.must(b.Client().Retry(b.ctx, once.ID(), sdk.Answers{NoEffect: []string{"wire"}}))
		b.must(b.Client().Retry(b.ctx, guarded.ID(), sdk.Answers{Repeat: []string{"unlock"}}))
	})
}

func TestRewind_AsksBeforeItRemovesAStepOrACommit(t *testing.T) {
	for payments, answer := range map[int]sdk.Answers{
		1: {SameKey: []string{"payout"}, Repeat: []string{"commit"}}, 2: {Repeat: []string{"*"}},
	} {
		atTeller(t, func(b *teller) {
			b.repaired.Store(true)
			order := durable.Define("order", func(ctx context.Context, in string) (int, error) {
				_, _ = durable.Step(ctx, "payout", func(ctx context.Context) (string, error) { return b.pay(ctx, in) })
				durable.Commit(ctx)
				return durable.Call(ctx, decline, 0)
			})
			b.serve(order)
			job := submit(b.world, order, "ann")
			wantFailure(b.world, job)
			b.wantQuestion(b.Client().RetryFrom(b.ctx, job.ID(), "payout"), "step commit: ", "step payout: ")
			b.must(b.Client().RetryFrom(b.ctx, job.ID(), "payout", answer))
			wantFailure(b.world, job)
			b.wantPayments(payments)
		})
	}
}

func TestFork_AsksAndThenReplacesItsOriginal(t *testing.T) {
	atTeller(t, func(b *teller) {
		payout := sdk.NewTask("payout", b.pay)
		b.serve(payout)
		job := submit(b.world, payout, "ann")
		wantFailure(b.world, job)
		_, err := b.Client().Fork(b.ctx, job.ID(), "")
		b.wantQuestion(err, job.ID()+"/payout/0", "--no-effect payout")
		_, err = b.Client().Fork(b.ctx, job.ID(), "", sdk.WithAnswers(sdk.Answers{NoEffect: []string{"payout"}}))
		b.must(err)
		b.wantQuestion(b.Client().Retry(b.ctx, job.ID()), "was replaced by")
	})
}

func TestChange_AsksAboutATriedStepAndRefusesAnInputThatNobodyReads(t *testing.T) {
	for keys, answer := range map[int]sdk.Answers{1: {SameKey: []string{"pay"}}, 2: {Repeat: []string{"pay"}}} {
		inWorld(t, func(w *world) {
			pay := sdk.NewTask("pay", func(ctx context.Context, cents int) (int, error) {
				w.note(ctx, fmt.Sprint(cents))
				if cents == 900 {
					return 0, errors.New("connection reset")
				}
				return cents, nil
			}, threeTries)
			order := sdk.NewWorkflow("order", func(in sdk.Ref[int]) sdk.Ref[sdk.Received[int]] {
				return sdk.AwaitSignal(sdk.Then(in, pay), proceed)
			})
			w.serve(order)
			job := submit(w, order, 900)
			time.Sleep(time.Minute)
			w.wantQuestion(w.Client().ChangeInput(w.ctx, job.ID(), 90), job.ID()+"/pay/0")
			w.must(w.Client().ChangeInput(w.ctx, job.ID(), 90, answer))
			time.Sleep(2 * time.Hour)
			if w.wantEffects("900 90"); w.distinctKeys() != keys {
				t.Errorf("with %v, the keys are %q", answer, w.keys)
			}
			w.wantQuestion(w.Client().ChangeInput(w.ctx, job.ID(), 9), "no remaining step")
		})
	}
}
