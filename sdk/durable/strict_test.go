package durable_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/fanfold/fanfold/jepsen-lite/testrun"
	"github.com/fanfold/fanfold/sdk"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/durable"
	"github.com/fanfold/fanfold/sdk/sdktest"
)

var (
	deposit = sdk.NewRequest[int, int]("deposit")
	bonus   = sdk.NewRequest[int, int]("bonus")
	keyA    = sdk.Unique(sdk.UniqueConfig{Key: "a"})
)

type constructor func(string, sdk.Func[int, int], ...sdk.TaskOption) *sdk.Task[int, int]

// account is an entity that adds up requests of several kinds.
func account(declare constructor, kinds ...*sdk.Request[int, int]) *sdk.Task[int, int] {
	return declare("account", func(ctx context.Context, total int) (int, error) {
		for {
			var next []durable.Awaitable
			for _, kind := range kinds {
				next = append(next, durable.Next(ctx, kind.Signal))
			}
			i := durable.First(ctx, next...)
			switch r, _ := next[i].(*durable.Future[sdk.Received[int]]).Get(ctx); {
			case r.Value == 0:
				return total, nil
			case r.Value < 0:
				_ = kinds[i].Reject(ctx, r, errDeclined)
			default:
				total += r.Value
				_ = kinds[i].Reply(ctx, r, total)
			}
		}
	})
}

func strict(body func(context.Context), opts ...sdk.TaskOption) *sdk.Task[int, int] {
	return durable.Define("f", release(body).Func(), opts...)
}

func (w *world) wantHeld(id, want string) {
	w.Helper()
	e, err := w.Client().Explain(w.ctx, id)
	w.must(err)
	if r := e.Reasons[0]; r.Code != "HELD" || !strings.Contains(r.Text, want) {
		w.Errorf("the job is %s: %s; want it held with %q", r.Code, r.Text, want)
	}
}

func TestHold_KeepsTheJobUntilFittingCodeReturns(t *testing.T) {
	inWorld(t, func(w *world) {
		refund := w.task("refund")
		pay := func(how string) *sdk.Task[int, int] {
			return strict(func(ctx context.Context) {
				compensate(ctx, how, refund, sdk.Info(ctx).Job)
				w.step(ctx, how)
			}, sdk.Retry(sdk.RetryPolicy{MaxAttempts: 1, Deadline: time.Minute}))
		}
		card := pay("card")
		worker := w.serve(card)
		job, canceled, late := submit(w, card, 0, keyA), submit(w, card, 0), submit(w, card, 0, sdk.JobTimeout(30*time.Minute))
		time.Sleep(time.Second)
		w.must(worker.Stop())
		for range 4 {
			w.serve(pay("wire"), refund)
		}
		for _, j := range []*sdk.Job[int]{job, canceled, late} {
			w.send(j.ID(), 9)
		}
		time.Sleep(20 * time.Minute)
		w.wantHeld(job.ID(), `entry 2: the journal has step "card", but the code has step "wire"`)
		w.wantEffects("card card card")
		if submit(w, card, 0, keyA).ID() != job.ID() {
			w.Error("the held job has lost its key")
		}
		w.must(canceled.Cancel(w.ctx, ""))
		wantFailure(w, canceled)
		wantFailure(w, late)

		began := time.Now()
		w.serve(card)
		wantResult(w, job, 9)
		if waited := time.Since(began); waited > 3*time.Second {
			w.Errorf("the new worker got the job after %v of virtual time", waited)
		}
		w.wantEffects("card card card refund:" + canceled.ID() + " refund:" + late.ID())
	})
}

func TestChanged_AppliesOnlyFromWhereTheJournalEnds(t *testing.T) {
	inWorld(t, func(w *world) {
		billing := func(fee func(context.Context) bool) *sdk.Task[int, int] {
			return strict(func(ctx context.Context) {
				for range 3 {
					_, _ = durable.Receive(ctx, proceed, 0)
					if w.step(ctx, "bill"); fee(ctx) {
						w.step(ctx, "fee")
					}
				}
			})
		}
		older := billing(func(context.Context) bool { return false })
		marked := billing(func(ctx context.Context) bool { return durable.Changed(ctx, "fee") })
		adopted := billing(func(ctx context.Context) bool { durable.Adopted(ctx, "fee"); return true })
		for want, fleet := range map[string][]*sdk.Task[int, int]{
			"bill bill fee bill fee": {older, marked, marked, marked}, "bill fee bill fee bill fee": {marked, adopted, adopted, adopted},
		} {
			w.effects = nil
			job := submit(w, older, 0)
			for _, f := range fleet {
				worker := w.serve(f)
				w.send(job.ID(), 9)
				time.Sleep(time.Second)
				w.must(worker.Stop())
			}
			wantResult(w, job, 9)
			w.wantEffects(want)
		}
	})
}

func TestFirst_AWaitingEntityGetsANewKindOfRequest(t *testing.T) {
	for _, declare := range []constructor{durable.Lenient[int, int], durable.Define[int, int]} {
		for _, deployAfter := range []time.Duration{0, time.Minute} {
			inWorld(t, func(w *world) {
				older := account(declare, deposit)
				worker, to := w.serve(older), sdk.OrStart(older, 0, keyA)
				_, err := deposit.Call(w.ctx, w.Client(), to, 500)
				w.must(err)
				time.AfterFunc(deployAfter, func() {
					_ = worker.Stop()
					w.serve(account(declare, bonus, deposit))
				})
				time.Sleep(5 * time.Second)
				if total, err := bonus.Call(w.ctx, w.Client(), to, 1); total != 501 {
					w.Errorf("the total is %d, %v", total, err)
				}
			})
		}
	}
}

func TestFirst_ANewKindOfRequestOutlastsAnOldWorkerThatIsTheNewest(t *testing.T) {
	inWorld(t, func(w *world) {
		older := account(durable.Define[int, int], deposit)
		first, to := w.serve(older), sdk.OrStart(older, 0, keyA)
		_, err := deposit.Call(w.ctx, w.Client(), to, 500)
		w.must(errors.Join(err, first.Stop()))
		w.serve(account(durable.Define[int, int], bonus, deposit))
		time.Sleep(time.Second)
		restarted := w.serve(older)
		time.Sleep(time.Second)
		time.AfterFunc(time.Minute, func() { _ = restarted.Stop() })
		if total, err := bonus.Call(w.ctx, w.Client(), to, 1); total != 501 {
			w.Errorf("the total is %d, %v", total, err)
		}
	})
}

func TestHold_EndsWhenFittingCodeSnoozes(t *testing.T) {
	inWorld(t, func(w *world) {
		broken := strict(func(context.Context) { panic("oops") })
		worker, job := w.serve(broken), submit(w, broken, 0)
		time.Sleep(time.Second)
		w.wantHeld(job.ID(), "oops")
		w.must(worker.Stop())
		w.serve(strict(func(ctx context.Context) {
			_, _ = durable.Step(ctx, "poll", func(context.Context) (int, error) { return 0, sdk.Snooze(time.Hour) })
		}))
		if time.Sleep(time.Minute); w.journal(job.ID()).Held != "" {
			w.Error("the job is still held")
		}
	})
}

func TestHold_ProtectsTheStateOfAnEntityFromOtherTypes(t *testing.T) {
	inWorld(t, func(w *world) {
		older := durable.Define("f", func(ctx context.Context, run int) (int, error) {
			if run == 0 {
				return 0, durable.Continue(ctx, 1)
			}
			_, _ = durable.Receive(ctx, proceed, 0)
			_, _ = durable.Receive(ctx, proceed, 0)
			return durable.Receive(ctx, proceed, 0)
		})
		text := sdk.NewSignal[string]("proceed")
		w.serve(older)
		job := submit(w, older, 0)
		w.send(job.ID(), 1)
		w.must(text.Send(w.ctx, w.Client(), sdk.ToJob(job.ID()), "never fitted"))
		time.Sleep(time.Second)
		for want, newer := range map[string]sdk.Registrable{
			"[]":              older,
			"held at entry 1": durable.Define("f", func(context.Context, string) (int, error) { return 0, nil }),
			`entry 2: the journal has signal "proceed", but the code cannot decode it`: strict(func(ctx context.Context) { _, _ = durable.Receive(ctx, text, 0) }),
		} {
			if report, err := durable.Check(w.ctx, w.Client(), newer); report.Checked != 1 || !strings.Contains(fmt.Sprint(report.Findings), want) {
				w.Errorf("got %v, %v; want %s", report, err, want)
			}
		}
	})
}

type lockedLog struct{ *world }

func (l lockedLog) Write(line []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.effects = append(l.effects, string(line))
	return len(line), nil
}

var hazardRuns int // a process warns once for each name

func TestHazards_HoldAStrictFunctionAndWarnAnother(t *testing.T) {
	inWorld(t, func(w *world) {
		type hidden struct{ cents int }
		cases := map[string]func(context.Context){
			"sdk.Key belongs to a step":  func(ctx context.Context) { sdk.Key(ctx) },
			"sdk.Save belongs to a step": func(ctx context.Context) { _ = sdk.Save(ctx, 1) },
			"sdk.Fence differs":          func(ctx context.Context) { sdk.Fence(ctx) },
			"repeats a client's call":    func(ctx context.Context) { _, _ = double.Submit(ctx, sdk.ClientOf(ctx), 1) },
			"in the body of a function":  func(ctx context.Context) { _ = proceed.Send(ctx, w.Client(), sdk.ToSubject("x"), 1) },
			"cancel its call of nap":     func(ctx context.Context) { durable.Start(ctx, nap, 1) },
			"does not survive JSON": func(ctx context.Context) {
				_, _ = durable.Step(ctx, "a", func(context.Context) (hidden, error) { return hidden{1}, nil })
			},
			"use durable.Request": func(ctx context.Context) {
				_, _ = durable.Step(ctx, "a", func(ctx context.Context) (int, error) {
					var helpers sync.WaitGroup
					helpers.Go(func() { _, _ = deposit.Call(ctx, w.Client(), sdk.ToJobKey("none"), 1) })
					helpers.Wait()
					return 0, nil
				})
			},
			"waits for": func(ctx context.Context) {
				durable.Sleep(ctx, time.Duration(3000+time.Now().UnixMilli()%997)*time.Millisecond)
			},
		}
		body := func(ctx context.Context, name string) (int, error) { cases[name](ctx); return 1, nil }
		hazardRuns++
		holds, warns := durable.Define("holds", body), durable.Lenient(fmt.Sprint("warns", hazardRuns), body)
		w.serve(holds)
		w.StartWorker(sdk.WorkerConfig{Logger: slog.New(slog.NewTextHandler(lockedLog{w}, nil))}, warns)
		for want := range cases {
			job := submit(w, holds, want)
			wantResult(w, submit(w, warns, want), 1)
			time.Sleep(time.Second)
			w.wantHeld(job.ID(), want)
			w.mu.Lock()
			if !strings.Contains(strings.Join(w.effects, ""), want) {
				w.Errorf("no warning has %q", want)
			}
			w.mu.Unlock()
		}
	})
}

func TestStep_OwnsItsKeyAndCheckpoints(t *testing.T) {
	inWorld(t, func(w *world) {
		f := durable.Define("f", func(outer context.Context, _ int) (all []string, err error) {
			for _, name := range []string{"a", "b"} {
				seen, _ := durable.Step(outer, name, func(ctx context.Context) (string, error) {
					w.note(outer, name)
					saved := ""
					_, _ = sdk.Saved(outer, &saved)
					once, _ := sdk.Once(ctx, "x", func(context.Context) (string, error) { return fmt.Sprint(name, sdk.Info(ctx).Attempt), nil })
					if saved == "" {
						return "", errors.Join(sdk.Save(ctx, name), errDeclined)
					}
					return fmt.Sprint(saved, once, sdk.Key(outer) == sdk.Key(ctx)), nil
				})
				all = append(all, seen)
			}
			return all, nil
		})
		w.serve(f)
		wantResult(w, submit(w, f, 0), []string{"aa1true", "bb1true"})
		if w.wantEffects("a a b b"); w.distinctKeys() != 2 {
			w.Errorf("the keys are %q", w.keys)
		}
	})
}

func TestLateSignal_StartsAnotherJobOnlyIfItCarriesASubmission(t *testing.T) {
	inWorld(t, func(w *world) {
		body := func(ctx context.Context, _ int) (int, error) {
			w.step(ctx, "charge")
			_, _ = durable.Receive(ctx, proceed, 0)
			durable.Sleep(ctx, 5*time.Second)
			return 0, nil
		}
		order, lenient := durable.Define("order", body), durable.Lenient("lenient", body)
		w.serve(order, lenient)
		for _, c := range []struct {
			f       *sdk.Task[int, int]
			carries bool
			want    string
		}{{order, false, "charge"}, {order, true, "charge charge"}, {lenient, false, "charge charge"}} {
			w.effects = nil
			job := submit(w, c.f, 0, keyA, sdk.WithSignal(proceed, 1))
			if c.carries {
				submit(w, c.f, 0, keyA, sdk.WithSignal(proceed, 2))
			} else {
				w.send(job.ID(), 2)
			}
			time.Sleep(20 * time.Second)
			w.wantEffects(c.want)
		}
	})
}

func TestHold_AFullJournalRunsNoFurtherStep(t *testing.T) {
	if !testrun.Nightly() {
		t.Skip("records 25,000 entries")
	}
	inWorld(t, func(w *world) {
		filling := func(continues bool) *sdk.Task[int, int] {
			return durable.Define("f", func(ctx context.Context, n int) (int, error) {
				for range n {
					durable.After(ctx, time.Hour)
				}
				if n > 0 && continues && durable.Changed(ctx, "continue") {
					return 0, durable.Continue(ctx, 0)
				}
				w.step(ctx, "next")
				return 1, nil
			})
		}
		w.serve(filling(false))
		job := submit(w, filling(false), 25_000)
		for page := new(apiv1.ListJournalResponse); page.Held == ""; page = w.journal(job.ID()) {
			time.Sleep(100 * time.Millisecond)
		}
		w.wantHeld(job.ID(), "the journal is full")
		w.serve(filling(true))
		wantResult(w, job, 1)
		w.wantEffects("next")
	})
}

func TestSdktest_FindsCodeThatIsNotDeterministic(t *testing.T) {
	nothing := func(context.Context) (int, error) { return 0, nil }
	for want, body := range map[string]func(context.Context) int{
		"but the code has step": func(ctx context.Context) int {
			for who := range map[string]int{"a": 1, "b": 2, "c": 3} {
				_, _ = durable.Step(ctx, "pay "+who, nothing)
			}
			return 0
		},
		"recorded with another input": func(ctx context.Context) int {
			_, _ = durable.Call(ctx, double, time.Now().Year())
			return 0
		},
		`has step "send proceed", but`: func(ctx context.Context) int {
			_ = durable.Send(ctx, proceed, sdk.OrStart(nap, time.Now().Year(), sdk.Unique(sdk.UniqueConfig{})), 1)
			return 0
		},
		"but the code returns": func(ctx context.Context) int {
			inStock := false
			_, _ = durable.Step(ctx, "check", func(context.Context) (int, error) { inStock = true; return 0, nil })
			if inStock {
				_, _ = durable.Step(ctx, "ship", nothing)
			}
			return 0
		},
		"a replay returns (0": func(ctx context.Context) (n int) {
			_, _ = durable.Step(ctx, "count", func(context.Context) (int, error) { n++; return 0, nil })
			return n
		},
		"is held at entry 1: panic: oops": func(context.Context) int { panic("oops") },
	} {
		f := durable.Define("f", func(ctx context.Context, _ int) (int, error) { return body(ctx), nil })
		if _, err := sdktest.Try(t, f, 0, sdktest.Register(double)); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}
