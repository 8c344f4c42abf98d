package durable_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/fanfold/fanfold/sdk"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
	"github.com/fanfold/fanfold/sdk/durable"
)

func awaitProceed(ctx context.Context) { _, _ = durable.Receive(ctx, proceed, 0) }

// startUnder runs a new job under some code for a second.
func (w *world) startUnder(f *sdk.Task[int, int]) *sdk.Job[int] {
	w.Helper()
	worker := w.serve(f)
	job := submit(w, f, 0)
	time.Sleep(time.Second)
	w.must(worker.Stop())
	return job
}

// finishUnder deploys code that Check accepts, and sends signals until the job has succeeded.
func (w *world) finishUnder(f *sdk.Task[int, int], job *sdk.Job[int], signals int) {
	w.Helper()
	w.wantFindings(f, "[]")
	for range signals {
		w.send(job.ID(), 9)
	}
	worker := w.serve(f)
	wantResult(w, job, 9)
	w.must(worker.Stop())
}

func (w *world) wantFindings(f sdk.Registrable, want string) {
	w.Helper()
	report, err := durable.Check(w.ctx, w.Client(), f)
	if report.Checked == 0 || !strings.Contains(fmt.Sprint(report.Findings), want) {
		w.Errorf("Check reports %v, %v; want %q", report, err, want)
	}
}

func TestChanged_GivesOneAnswerInTwoPlaces(t *testing.T) {
	inWorld(t, func(w *world) {
		orders := func(n int, late func(context.Context) bool) *sdk.Task[int, int] {
			return strict(func(ctx context.Context) {
				for range n {
					if !late(ctx) {
						w.step(ctx, "early")
					}
					awaitProceed(ctx)
					if late(ctx) {
						w.step(ctx, "late")
					}
				}
			})
		}
		for n, want := range map[int]string{1: "early", 3: "early late late"} {
			w.effects = nil
			job := w.startUnder(orders(n, func(context.Context) bool { return false }))
			w.finishUnder(orders(n, func(ctx context.Context) bool { return durable.Changed(ctx, "late") }), job, n+1)
			w.wantEffects(want)
		}
	})
}

func TestAdopted_FitsTheReleasesBeforeAndAfterIt(t *testing.T) {
	inWorld(t, func(w *world) {
		order := func(discount func(context.Context) bool) *sdk.Task[int, int] {
			return strict(func(ctx context.Context) {
				applies := discount(ctx)
				awaitProceed(ctx)
				w.step(ctx, fmt.Sprint(applies))
			})
		}
		marked := order(func(ctx context.Context) bool { return durable.Changed(ctx, "discount") })
		adopted := order(func(ctx context.Context) bool { durable.Adopted(ctx, "discount"); return true })
		removed := order(func(context.Context) bool { return true })
		for _, deploy := range [][2]*sdk.Task[int, int]{{adopted, marked}, {adopted, removed}, {removed, adopted}} {
			w.finishUnder(deploy[1], w.startUnder(deploy[0]), 2)
		}
		w.wantEffects("true true true")
	})
}

func TestBegun_NoOtherCodeTakesThePlaceOfTheStep(t *testing.T) {
	for how, interrupt := range map[string]func(context.Context) error{
		"failed":  func(context.Context) error { return errors.New("timeout") },
		"snoozed": func(context.Context) error { return sdk.Snooze(time.Minute) },
		"drained": func(ctx context.Context) error { <-ctx.Done(); return ctx.Err() },
		"dead":    func(context.Context) error { return sdk.Permanent(errDeclined) },
	} {
		t.Run(how, func(t *testing.T) {
			inWorld(t, func(w *world) {
				var interrupted atomic.Bool
				pay := func(byWire func(context.Context) bool) *sdk.Task[int, int] {
					return durable.Define("f", func(ctx context.Context, _ int) (int, error) {
						name := map[bool]string{false: "card", true: "wire"}[byWire(ctx)]
						return durable.Step(ctx, name, func(ctx context.Context) (int, error) {
							w.note(ctx, name)
							if !interrupted.Swap(true) {
								return 0, interrupt(ctx)
							}
							return 9, nil
						})
					}, sdk.Retry(sdk.RetryPolicy{First: time.Minute}))
				}
				job := w.startUnder(pay(func(context.Context) bool { return false }))
				if how == "dead" {
					w.must(job.Retry(w.ctx))
				}
				renamed := pay(func(context.Context) bool { return true })
				w.wantFindings(renamed, `held at entry 1: step "card" has begun`)
				worker := w.serve(renamed)
				time.Sleep(3 * time.Minute)
				w.wantHeld(job.ID(), `entry 1: step "card" has begun`)
				w.must(worker.Stop())
				w.finishUnder(pay(func(ctx context.Context) bool { return durable.Changed(ctx, "wire") }), job, 0)
				w.wantEffects("card card")
				if w.distinctKeys() != 1 {
					w.Errorf("the keys are %q", w.keys)
				}
			})
		})
	}
}

func TestHold_WithinAStepWaitsForANewWorker(t *testing.T) {
	inWorld(t, func(w *world) {
		mail := func(broken bool) *sdk.Task[int, int] {
			return strict(func(ctx context.Context) {
				_, _ = durable.Step(ctx, "mail", func(ctx context.Context) (int, error) {
					w.note(ctx, fmt.Sprint(broken))
					if broken {
						durable.Now(ctx)
					}
					return 0, nil
				})
			})
		}
		w.serve(mail(true))
		w.serve(mail(true))
		time.Sleep(100 * time.Millisecond)
		job := submit(w, mail(true), 0)
		time.Sleep(10 * time.Minute)
		w.wantHeld(job.ID(), "retry-now")
		w.wantEffects("true")
		w.must(w.Client().Call(w.ctx, func(ctx context.Context, api apiv1connect.FanfoldClient) error {
			_, err := api.RetryNow(ctx, &apiv1.RetryNowRequest{Id: job.ID()})
			return err
		}))
		time.Sleep(time.Minute)
		w.wantEffects("true true")

		// The old workers have free slots, and the new one has none at first.
		busy := sdk.NewTask("busy", func(context.Context, int) (int, error) {
			time.Sleep(10 * time.Second)
			return 0, nil
		})
		submit(w, busy, 0)
		w.StartWorker(sdk.WorkerConfig{Queues: map[string]int{"default": 1}}, mail(false), busy)
		w.send(job.ID(), 9)
		wantResult(w, job, 9)
		w.wantEffects("true true false")
	})
}

// quote records a value, and waits.
func quote[T any](value T) *sdk.Task[int, int] {
	return strict(func(ctx context.Context) {
		_, _ = durable.Step(ctx, "quote", func(context.Context) ([]*T, error) { return []*T{&value}, nil })
	})
}

func TestCheck_ReportsARenamedField(t *testing.T) {
	inWorld(t, func(w *world) {
		w.startUnder(quote(struct{ Cents, Tax int }{Cents: 500}))
		w.wantFindings(quote(struct{ Amount, Tax int }{}),
			`lose a value at entry 1: the recorded result has a value for "Cents"`)
		w.wantFindings(quote(struct{ Tax int }{}), "[]")
		w.wantFindings(quote(struct{ Cents, VAT int }{}), "[]")
		w.wantFindings(quote(struct {
			Amount int `json:"cents"`
			Added  int
		}{}), "[]")
	})
}

func TestDeploy_ARenamedFieldHoldsTheJob(t *testing.T) {
	inWorld(t, func(w *world) {
		older := quote(struct{ Cents int }{Cents: 500})
		job := w.startUnder(older)
		newer := w.serve(quote(struct{ Amount int }{}))
		w.send(job.ID(), 0)
		time.Sleep(time.Second)
		why, err := w.Client().Explain(w.ctx, job.ID())
		w.must(err)
		w.wantMention("the explanation", why.String(), "HELD", "Cents", "Amount")
		w.must(newer.Stop())
		w.serve(older)
		_, err = job.Await(w.ctx)
		w.must(err)
	})
}

func TestDeploy_AnotherTimeoutHoldsNothing(t *testing.T) {
	inWorld(t, func(w *world) {
		waiting := func(d time.Duration) *sdk.Task[int, int] {
			return strict(func(ctx context.Context) {
				durable.Sleep(ctx, d/time.Hour*time.Millisecond)
				_, _ = durable.Receive(ctx, proceed, d/time.Hour*time.Millisecond)
				durable.First(ctx, durable.Next(ctx, proceed), durable.After(ctx, d))
			})
		}
		w.finishUnder(waiting(48*time.Hour), w.startUnder(waiting(24*time.Hour)), 2)

		racing := func(a, b time.Duration) *sdk.Task[int, int] {
			return strict(func(ctx context.Context) {
				durable.First(ctx, durable.After(ctx, a), durable.After(ctx, b))
			})
		}
		w.startUnder(racing(time.Hour, time.Minute))
		w.wantFindings(racing(time.Minute, time.Hour), "waits for 1m0s instead of 1h0m0s")
	})
}

func TestDeploy_AnEntityGetsASecondKindOfRequest(t *testing.T) {
	inWorld(t, func(w *world) {
		older := durable.Define("account", func(ctx context.Context, total int) (int, error) {
			for {
				r, _ := durable.Next(ctx, deposit.Signal).Get(ctx)
				total += r.Value
				_ = deposit.Reply(ctx, r, total)
			}
		})
		newer := account(durable.Define[int, int], bonus, deposit)
		for i, turn := range []struct {
			code *sdk.Task[int, int]
			kind *sdk.Request[int, int]
		}{{older, deposit}, {newer, deposit}, {older, deposit}, {newer, bonus}, {newer, deposit}} {
			worker := w.serve(turn.code)
			total, err := turn.kind.Call(w.ctx, w.Client(), sdk.OrStart(older, 0, keyA), 1)
			if total != i+1 {
				w.Fatalf("request %d: the total is %d, %v", i+1, total, err)
			}
			w.must(worker.Stop())
			w.wantFindings(newer, "[]")
		}
		w.wantFindings(older, "signal bonus has won")
	})
}

// pricing starts a call, and reads its result only after a signal.
func pricing[T any](result T) (f *sdk.Task[int, int], price sdk.Registrable) {
	task := sdk.NewTask("price", func(context.Context, int) (T, error) { return result, nil })
	return strict(func(ctx context.Context) {
		call := durable.Start(ctx, task, 0)
		awaitProceed(ctx)
		_, _ = call.Get(ctx)
	}), task
}

func TestCheck_ReportsARenamedFieldOfAnUnreadResult(t *testing.T) {
	inWorld(t, func(w *world) {
		older, price := pricing(struct{ Cents int }{500})
		w.serve(price)
		w.startUnder(older)
		newer, _ := pricing(struct{ Amount int }{})
		w.wantFindings(newer, `result of price has a value for "Cents"`)
	})
}

func TestChanged_WarnsWhereItMustGuess(t *testing.T) {
	inWorld(t, func(w *world) {
		hazardRuns++
		loops := func(changed func(context.Context, string) bool) *sdk.Task[int, int] {
			return durable.Define(fmt.Sprint("loops", hazardRuns), func(ctx context.Context, _ int) (int, error) {
				changed(ctx, "before")
				for range 3 {
					changed(ctx, "before")
					changed(ctx, "within")
					changed(ctx, "after")
					awaitProceed(ctx)
					changed(ctx, "within")
				}
				changed(ctx, "after")
				return 9, nil
			})
		}
		job := w.startUnder(loops(func(context.Context, string) bool { return false }))
		w.StartWorker(sdk.WorkerConfig{Logger: slog.New(slog.NewTextHandler(lockedLog{w}, nil))},
			loops(durable.Changed))
		for range 3 {
			w.send(job.ID(), 0)
		}
		wantResult(w, job, 9)
		w.mu.Lock()
		defer w.mu.Unlock()
		warnings := map[string]bool{`before\") stays false`: true, `after\") was false`: true, "within": false}
		for text, want := range warnings {
			if strings.Contains(strings.Join(w.effects, ""), text) != want {
				w.Errorf("a warning has %s: want %t", text, want)
			}
		}
	})
}
