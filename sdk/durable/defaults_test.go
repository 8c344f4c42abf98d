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

func TestNoEffect_SkipsTheCompensationAtTheOnlyAttempt(t *testing.T) {
	rejected := sdk.NoEffect(errors.New("connection reset"))
	tests := map[string]struct {
		answer      func(ctx context.Context, attempt int32) error
		compensated bool
	}{
		"rejection": {func(context.Context, int32) error { return rejected }, false},
		"Permanent": {func(context.Context, int32) error { return sdk.Permanent(errDeclined) }, true},
		"second attempt": {func(_ context.Context, attempt int32) error {
			if attempt == 1 {
				return errors.New("busy")
			}
			return rejected
		}, true},
		"after Once": {func(ctx context.Context, _ int32) error {
			_, _ = sdk.Once(ctx, "debit", func(context.Context) (int, error) { return 1, nil })
			return rejected
		}, true},
	}
	for name, test := range tests {
		for _, form := range []string{"task", "step"} {
			inWorld(t, func(w *world) {
				var attempts atomic.Int32
				charge := func(ctx context.Context, _ string) (string, error) {
					return "", test.answer(ctx, attempts.Add(1))
				}
				unit := sdk.WithUndo(sdk.NewTask("charge", charge), w.reversal("charge"))
				if form == "step" {
					unit = durable.Define("order", func(ctx context.Context, in string) (string, error) {
						compensate(ctx, "charge", w.task("undo"), in)
						return durable.Step(ctx, "charge", func(ctx context.Context) (string, error) {
							return charge(ctx, in)
						})
					})
				}
				w.serve(unit, w.task("undo"))
				wantFailure(w, submit(w, unit, "visa"))
				if compensated := w.distinctKeys() > 0; compensated != test.compensated {
					t.Errorf("%s in a %s: compensated is %v, want %v", name, form, compensated, test.compensated)
				}
			})
		}
	}
}

func TestRepair_AsksUnlessTheRejectionWasStated(t *testing.T) {
	for failure, asks := range map[error]bool{
		sdk.Permanent(errDeclined):                   true,
		sdk.NoEffect(errors.New("connection reset")): false,
	} {
		inWorld(t, func(w *world) {
			ship := sdk.NewTask("ship", func(context.Context, string) (string, error) { return "", failure })
			w.serve(ship)
			job := submit(w, ship, "1")
			wantFailure(w, job)
			if err := w.repair(job.ID(), "2"); errors.Is(err, sdk.ErrConflict) != asks {
				t.Errorf("%v: the repair returns %v, want a conflict: %v", failure, err, asks)
			}
		})
	}
}

func TestStop_DiscardsTheResultOfAHandlerThatLooked(t *testing.T) {
	for looks, want := range map[bool]int32{true: 2, false: 1} {
		inWorld(t, func(w *world) {
			var attempts atomic.Int32
			slow := sdk.NewTask("slow", func(ctx context.Context, _ int) (int32, error) {
				attempt := attempts.Add(1)
				if attempt == 1 {
					time.Sleep(1100 * time.Millisecond)
				}
				if looks {
					_ = ctx.Err()
				}
				return attempt, nil
			}, sdk.Timeout(time.Second))
			w.serve(slow)
			wantResult(w, submit(w, slow, 0), want)
		})
	}
}

func TestDrain_StopsHandlersLateAndSparesAtMostOnce(t *testing.T) {
	for timeout, want := range map[time.Duration]string{30 * time.Second: "25s", 4 * time.Second: "2s"} {
		inWorld(t, func(w *world) {
			var began atomic.Pointer[time.Time]
			watch := func(ctx context.Context, _ int) (int, error) {
				select {
				case <-ctx.Done():
					w.note(ctx, time.Since(*began.Load()).Round(time.Second).String())
				case <-time.After(timeout + 500*time.Millisecond):
				}
				return 7, nil
			}
			plain, once := sdk.NewTask("plain", watch), sdk.NewTask("once", watch, sdk.AtMostOnce())
			worker := w.StartWorker(sdk.WorkerConfig{DrainTimeout: timeout}, plain, once)
			stopped, spared := submit(w, plain, 0), submit(w, once, 0)
			time.Sleep(time.Second)
			began.Store(new(time.Now()))
			w.must(worker.Stop())
			w.wantEffects(want)
			wantResult(w, spared, 7)
			if state := w.state(stopped.ID()); state == "SUCCESS" {
				t.Error("the stopped handler has succeeded")
			}
		})
	}
}

func TestOnce_HasItsOwnKey(t *testing.T) {
	inWorld(t, func(w *world) {
		transfer := func(ctx context.Context, name string) (string, error) {
			task := sdk.Key(ctx)
			suffix := func(ctx context.Context) (string, error) { return strings.TrimPrefix(sdk.Key(ctx), task), nil }
			debit, _ := sdk.Once(ctx, "debit", suffix)
			second, _ := sdk.Once(ctx, name, suffix)
			return fmt.Sprintf("%q %q", debit, second), nil
		}
		plain := sdk.NewTask("plain", transfer)
		paired := sdk.WithUndo(sdk.NewTask("paired", transfer), w.reversal("paired"))
		w.serve(plain, paired)
		wantResult(w, submit(w, plain, "credit"), `"#debit" "#credit"`)
		wantFailure(w, submit(w, paired, "credit"), `"debit" and "credit" would share the key`)
		wantFailure(w, submit(w, plain, "debit"), "debit")
	})
}

func TestKeepUncertain_MustBeNamedWhereTheJobContinues(t *testing.T) {
	w := &world{T: t}
	pair := sdk.WithUndo(w.task("book"), w.reversal("book"))
	type booking = *sdk.Task[string, string]
	type rooms = sdk.Ref[[]string]
	for name, continues := range map[string]func(rooms, booking) sdk.Anchor{
		"Need":        func(in rooms, book booking) sdk.Anchor { return sdk.Each(in, book, sdk.Need(1)) },
		"Tolerate":    func(in rooms, book booking) sdk.Anchor { return sdk.Each(in, book, sdk.Tolerate(1)) },
		"EachSettled": func(in rooms, book booking) sdk.Anchor { return sdk.EachSettled(in, book) },
		"ThenSettled": func(in rooms, book booking) sdk.Anchor { return sdk.ThenSettled(sdk.Const(in, "12"), book) },
	} {
		declare := func(book booking) (refusal any) {
			defer func() { refusal = recover() }()
			sdk.NewWorkflow("trip", func(in rooms) sdk.Ref[int] {
				return sdk.Then(sdk.Const(in, 1), double, sdk.After(continues(in, book)))
			})
			return nil
		}
		if refusal := fmt.Sprint(declare(pair)); !strings.Contains(refusal, "sdk.KeepUncertain()") {
			t.Errorf("%s without a choice: %s", name, refusal)
		}
		for _, choice := range []sdk.AnyOption{sdk.KeepUncertain(), sdk.UndoUncertain()} {
			if refusal := declare(pair.With(choice)); refusal != nil {
				t.Errorf("%s with a choice: %v", name, refusal)
			}
		}
	}
}

func TestStep_ThatFailedIsCompensatedBeforeTheNextOperation(t *testing.T) {
	inWorld(t, func(w *world) {
		var up atomic.Bool
		order := durable.Define("order", func(ctx context.Context, _ int) (int, error) {
			compensate(ctx, "visa", w.task("undo"), "visa")
			_, _ = durable.Step(ctx, "visa", func(ctx context.Context) (int, error) {
				w.note(ctx, "visa")
				return 0, sdk.Permanent(errors.New("garbled"))
			})
			w.reversibleStep(ctx, "amex")
			if !up.Load() {
				return 0, errDeclined
			}
			return 7, nil
		})
		w.serve(order, w.task("undo"))
		job := submit(w, order, 0)
		wantFailure(w, job)
		w.wantEffects("visa undo:visa amex undo:amex")

		up.Store(true)
		w.must(w.Client().Retry(w.ctx, job.ID()))
		wantResult(w, job, 7)
		w.wantEffects("visa undo:visa amex undo:amex visa undo:visa amex")
		if w.distinctKeys() != 7 {
			t.Errorf("the retry has used a compensated key: %q", w.keys)
		}
	})
}

func TestFunction_IsHeldForACompensationAfterItsStep(t *testing.T) {
	inWorld(t, func(w *world) {
		order := durable.Define("order", func(ctx context.Context, _ int) (int, error) {
			w.step(ctx, "charge")
			compensate(ctx, "charge", w.task("undo"), "charge")
			return durable.Receive(ctx, proceed, 0)
		})
		w.serve(order, w.task("undo"))
		job := submit(w, order, 0)
		time.Sleep(time.Second)
		w.wantHeld(job.ID(), "CompensateWithKey")
	})
}

func TestFirst_HoldsALoopWithAUsedNext(t *testing.T) {
	inWorld(t, func(w *world) {
		count := durable.Define("count", func(ctx context.Context, _ int) (int, error) {
			next := durable.Next(ctx, proceed)
			for durable.First(ctx, next, durable.After(ctx, time.Hour)) == 0 {
				_, _ = next.Get(ctx)
				w.step(ctx, "credit")
			}
			return 0, nil
		})
		w.serve(count)
		job := submit(w, count, 0)
		w.send(job.ID(), 1)
		time.Sleep(time.Second)
		w.wantHeld(job.ID(), "Next")
		w.wantEffects("credit")
	})
}

func TestCompensation_ThatReadsANilOutSticksAtOnce(t *testing.T) {
	inWorld(t, func(w *world) {
		charge := sdk.NewTask("charge", func(context.Context, int) (int, error) { return 0, sdk.Permanent(errDeclined) })
		refund := sdk.NewTask("refund", func(ctx context.Context, u sdk.Undo[int, int]) (int, error) {
			w.note(ctx, "refund")
			return *u.Out, nil
		})
		pair := sdk.WithUndo(charge, refund)
		w.serve(pair)
		if failure := wantFailure(w, submit(w, pair, 0)); failure.Undo != "STUCK" {
			t.Errorf("the compensation is %s", failure.Undo)
		}
		w.wantEffects("refund")
	})
}

func TestOnce_RecordsWorkThatEndsAfterATimeoutUnlessItLooked(t *testing.T) {
	for looks, want := range map[bool]string{false: "mail", true: "mail mail"} {
		inWorld(t, func(w *world) {
			mail := sdk.NewTask("mail", func(ctx context.Context, _ int) (int, error) {
				return sdk.Once(ctx, "send", func(ctx context.Context) (int, error) {
					w.note(ctx, "mail")
					if sdk.Info(ctx).Attempt == 1 {
						time.Sleep(1500 * time.Millisecond)
					}
					if looks {
						_ = ctx.Err()
					}
					return 7, nil
				})
			}, sdk.Timeout(time.Second))
			w.serve(mail)
			wantResult(w, submit(w, mail, 0), 7)
			w.wantEffects(want)
		})
	}
}

func TestStop_DiscardsTheResultOfAHandlerThatRanUntilItsDeadline(t *testing.T) {
	inWorld(t, func(w *world) {
		slow := sdk.NewTask("slow", func(ctx context.Context, _ int) (int, error) {
			if deadline, _ := ctx.Deadline(); sdk.Info(ctx).Attempt == 1 {
				time.Sleep(time.Until(deadline))
			}
			return sdk.Info(ctx).Attempt, nil
		}, sdk.Timeout(time.Second))
		w.serve(slow)
		wantResult(w, submit(w, slow, 0), 2)
	})
}
