package durable_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/durable"
)

// payOut is a step that pays an account, unless its name begins with "closed".
func (w *world) payOut(ctx context.Context, step, account string) error {
	_, err := durable.Step(ctx, step, func(ctx context.Context) (string, error) { return w.payTo(ctx, account) })
	return err
}

func (w *world) payTo(ctx context.Context, account string) (string, error) {
	if strings.HasPrefix(account, "closed") {
		return "", sdk.NoEffect(errDeclined)
	}
	w.note(ctx, account)
	return account, nil
}

func (w *world) repair(id string, input any, noEffect ...string) error {
	return w.Client().Repair(w.ctx, id, sdk.RepairConfig{Input: input, NoEffect: noEffect})
}

func (w *world) wantRefusal(err error, want string) {
	w.Helper()
	if err == nil || !strings.Contains(err.Error(), want) {
		w.Errorf("got the error %v, want one with %q", err, want)
	}
}

func (w *world) wantWarning(id, want string) {
	w.Helper()
	status, err := w.Client().Status(w.ctx, id)
	w.must(err)
	if got := strings.Join(status.Warnings, "\n"); !strings.Contains(got, want) {
		w.Errorf("the warnings are %q, want one with %q", got, want)
	}
}

func TestRepair_KeepsAHandledFailureUnlessItIsNamed(t *testing.T) {
	inWorld(t, func(w *world) {
		type cards struct{ First, Second, Carrier string }
		order := durable.Define("order", func(ctx context.Context, c cards) (int, error) {
			declined := w.payOut(ctx, "charge", c.First)
			if declined != nil {
				w.must(w.payOut(ctx, "charge", c.Second))
			}
			if err := w.payOut(ctx, "ship", c.Carrier); err != nil {
				return 0, errors.Join(declined, err)
			}
			return 0, nil
		})
		payroll := durable.Define("payroll", func(ctx context.Context, accounts []string) (failed int, _ error) {
			for _, account := range accounts {
				if w.payOut(ctx, "pay", account) != nil {
					failed++
				}
			}
			if failed > 0 {
				return 0, fmt.Errorf("%d payouts have failed", failed)
			}
			return 0, nil
		})
		w.serve(order, payroll)

		job := submit(w, order, cards{"closed", "visa", "closed"})
		wantFailure(w, job, "step ship")
		w.must(w.repair(job.ID(), cards{"amex", "visa", "post"}))
		wantResult(w, job, 0)
		w.wantEffects("visa post")

		job = submit(w, payroll, []string{"ann", "closed", "eve"})
		wantFailure(w, job, "1 payouts")
		w.must(w.repair(job.ID(), []string{"ann", "bob", "eve"}, "payroll"))
		wantFailure(w, job, "1 payouts")
		w.wantRefusal(w.repair(job.ID(), nil, "pay#3"), "step pay#3 has succeeded")
		w.wantRefusal(w.repair(job.ID(), nil, "pay#4"), `no step "pay#4"`)
		w.must(w.repair(job.ID(), nil, "pay#2"))
		wantResult(w, job, 0)
		w.wantEffects("visa post ann eve bob")
	})
}

// The cluster ends the lease at the repaired entry. That is no expiry, and discards no result.
func TestRepair_LogsNoExpiredLease(t *testing.T) {
	inWorld(t, func(w *world) {
		order := durable.Define("order", func(ctx context.Context, account string) (int, error) {
			w.step(ctx, "reserve")
			err := w.payOut(ctx, "pay", account)
			w.step(ctx, "notify")
			return 0, err
		})
		var logged bytes.Buffer
		worker := w.StartWorker(sdk.WorkerConfig{Logger: slog.New(slog.NewTextHandler(&logged, nil))}, order)
		job := submit(w, order, "closed")
		wantFailure(w, job, "step pay")
		w.must(w.repair(job.ID(), "visa", "pay"))
		wantResult(w, job, 0)
		w.must(worker.Stop())
		if strings.Contains(logged.String(), "report rejected") {
			t.Errorf("the worker has logged:\n%s", &logged)
		}
	})
}

func TestRepair_RejectsAnInputThatShiftsALoop(t *testing.T) {
	inWorld(t, func(w *world) {
		payroll := durable.Define("payroll", func(ctx context.Context, accounts []string) (int, error) {
			for _, account := range accounts {
				if err := w.payOut(ctx, "pay", account); err != nil {
					return 0, err
				}
			}
			return 0, nil
		})
		w.serve(payroll)
		job := submit(w, payroll, []string{"ann", "closed", "eve"})
		wantFailure(w, job)
		w.wantRefusal(w.repair(job.ID(), []string{"bob", "eve"}), "had 3 items and now has 2")
		w.wantRefusal(w.repair(job.ID(), []string{"bob", "ann", "eve"}), "has moved to position 1")
		w.wantRefusal(w.repair(job.ID(), []string{"ann", "bob", "eve"}), "neither sorts nor filters")
		w.must(w.repair(job.ID(), []string{"ann", "bob", "eve"}, "payroll"))
		wantResult(w, job, 0)
		w.wantEffects("ann bob eve")
	})
}

// An empty account makes each of these functions skip its payout, which no check of the input can see.
func TestRepair_HoldsAFunctionThatWouldRepeatWork(t *testing.T) {
	for name, want := range map[string]string{"calls": "would repeat entry 1", "steps": `step "first" has begun`} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(w *world) {
				pay := sdk.NewTask("pay", w.payTo)
				calls := func(ctx context.Context, accounts []string) (int, error) {
					var all []*durable.Future[string]
					for _, account := range accounts {
						if account != "" {
							all = append(all, durable.Start(ctx, pay, account))
						}
					}
					_, err := durable.All(ctx, all...)
					return 0, err
				}
				steps := func(ctx context.Context, accounts []string) (_ int, err error) {
					if accounts[1] != "" {
						err = w.payOut(ctx, "first", accounts[1])
					}
					return 0, errors.Join(err, w.payOut(ctx, "second", "eve"), w.payOut(ctx, "third", "eve"))
				}
				f := durable.Define(name, calls)
				if name == "steps" {
					f = durable.Define(name, steps)
				}
				w.serve(f, pay)
				job := submit(w, f, []string{"eve", "closed", "eve"})
				wantFailure(w, job)
				var checked []string
				if name == "steps" {
					w.wantRefusal(w.repair(job.ID(), []string{"eve", "", "eve"}), "with second, third")
					checked = []string{"first"}
				}
				w.must(w.repair(job.ID(), []string{"eve", "", "eve"}, checked...))
				time.Sleep(time.Minute)
				if got := w.journal(job.ID()).Held; !strings.Contains(got, want) {
					t.Errorf("the job is held for %q, want %q", got, want)
				}
				w.must(w.Client().CancelWithoutCompensation(w.ctx, job.ID(), ""))
				w.must(w.repair(job.ID(), []string{"eve", "bob", "eve"}))
				wantResult(w, job, 0)
				w.wantEffects("eve eve bob")
			})
		})
	}
}

func TestRepair_GivesACompensationTheKeyThatItsStepGets(t *testing.T) {
	inWorld(t, func(w *world) {
		type order struct{ Hotel, Card string }
		refund := w.task("refund")
		var chargeKey string
		trip := durable.Define("trip", func(ctx context.Context, o order) (int, error) {
			durable.CompensateWithKey(ctx, "book", refund, func(string) string { return o.Hotel })
			w.step(ctx, "book")
			durable.CompensateWithKey(ctx, "charge", refund, func(key string) string { return key })
			_, _ = durable.Step(ctx, "charge", func(ctx context.Context) (int, error) {
				if o.Card == "slow" {
					<-ctx.Done()
				}
				chargeKey = sdk.Key(ctx)
				return 0, ctx.Err()
			})
			return 0, errDeclined
		})
		w.serve(trip, refund)
		job := submit(w, trip, order{"ritz", "slow"})
		time.Sleep(time.Second)
		w.must(w.Client().CancelWithoutCompensation(w.ctx, job.ID(), ""))
		time.Sleep(time.Second)
		oldKey := job.ID() + "/trip/0#charge#1"
		w.wantWarning(job.ID(), "unknown: step charge (key "+oldKey+")")
		w.wantRefusal(w.repair(job.ID(), order{"savoy", "visa"}), oldKey)
		w.must(w.repair(job.ID(), order{"savoy", "visa"}, "charge"))
		wantFailure(w, job, "its steps were compensated")
		if chargeKey == oldKey {
			t.Errorf("the corrected charge has kept the key %s", oldKey)
		}
		w.wantEffects("book refund:" + chargeKey + " refund:ritz")
	})
}

func TestRepair_AfterContinueRejectsTheFirstRunsState(t *testing.T) {
	inWorld(t, func(w *world) {
		type plan struct {
			Card  string
			Month int
		}
		subscription := durable.Define("subscription", func(ctx context.Context, p plan) (int, error) {
			if p.Card == "old" && p.Month == 2 {
				p.Card = "closed"
			}
			if err := w.payOut(ctx, "charge", fmt.Sprint(p.Card, p.Month)); err != nil || p.Month == 2 {
				return 0, err
			}
			return 0, durable.Continue(ctx, plan{p.Card, p.Month + 1})
		})
		w.serve(subscription)
		job := submit(w, subscription, plan{Card: "old"})
		wantFailure(w, job)
		w.wantRefusal(w.repair(job.ID(), plan{Card: "new"}), `the present input is {"Card":"old","Month":2}`)
		w.wantRefusal(w.repair(job.ID(), map[string]string{"Card": "new"}), `lacks the member "Month"`)
		stale := sdk.RepairConfig{Input: plan{Card: "new"}, Step: "subscription"}
		w.wantRefusal(w.Client().Repair(w.ctx, job.ID(), stale), `sets "Month" back`)
		w.wantRefusal(w.repair(job.ID(), plan{"new", 1}), `changes "Month" from 2 to 1`)
		w.must(w.repair(job.ID(), plan{"new", 2}))
		wantResult(w, job, 0)
		w.wantEffects("old0 old1 new2")
	})
}

func TestRepair_AfterContinueAsksBeforeTheStateChanges(t *testing.T) {
	for name, codec := range map[string]sdk.Codec{"plain": nil, "codec": wrapping{}} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(w *world) {
				w.ConfigureClients(func(c *sdk.ClientConfig) { c.Codec, c.Namespace = codec, "pay" })
				accounts := []string{"a", "b", "c", "closed", "e"}
				payroll := durable.Define("payroll", func(ctx context.Context, next int) (int, error) {
					if err := w.payOut(ctx, "pay", accounts[next]); err != nil || next == 4 {
						return 0, err
					}
					return 0, durable.Continue(ctx, next+1)
				})
				w.serve(payroll)
				job := submit(w, payroll, 0)
				wantFailure(w, job)
				w.wantRefusal(w.repair(job.ID(), 1), "step payroll needs a check")
				advice := "`fanfold job retry " + job.ID() + " --namespace pay --no-effect payroll -i INPUT`"
				if codec != nil {
					advice = "with payroll in RepairConfig.NoEffect"
				}
				w.wantRefusal(w.repair(job.ID(), 4), advice)
				w.must(w.repair(job.ID(), 4, "payroll"))
				wantResult(w, job, 0)
				w.wantEffects("a b c e")
			})
		})
	}
}

func TestRepair_RepeatsNoSuccessThatFollowsACompensatedCall(t *testing.T) {
	inWorld(t, func(w *world) {
		reserve := w.reversible("reserve")
		order := durable.Define("order", func(ctx context.Context, carrier string) (int, error) {
			_, _ = durable.Call(ctx, reserve, "1")
			w.step(ctx, "pay")
			return 0, w.payOut(ctx, "ship", carrier)
		})
		w.serve(order, reserve)
		job := submit(w, order, "closed")
		wantFailure(w, job)
		err := w.repair(job.ID(), "post")
		w.wantRefusal(err, "step pay would run again under a new key")
		if strings.Contains(fmt.Sprint(err), "`fanfold") {
			t.Errorf("the error %q advises a command, and each would pay twice", err)
		}
	})
}

func TestRepair_AnAnswerDoesNotVouchForALaterKey(t *testing.T) {
	inWorld(t, func(w *world) {
		ship := sdk.NewTask("ship", func(ctx context.Context, zip string) (string, error) {
			w.note(ctx, zip)
			return "", sdk.Permanent(context.DeadlineExceeded)
		})
		w.serve(ship)
		job := submit(w, ship, "1")
		wantFailure(w, job)
		w.must(w.repair(job.ID(), "2", "ship"))
		wantFailure(w, job)
		w.wantRefusal(w.repair(job.ID(), "3", "ship"), job.ID()+"/ship/0/1")
		w.must(w.repair(job.ID(), "3", "ship@1"))
		wantFailure(w, job)
		w.wantEffects("1 2 3")
	})
}
