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
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
	"github.com/fanfold/fanfold/sdk/durable"
	"github.com/fanfold/fanfold/sdk/internal/replay"
)

var bank = account(durable.Define[int, int], deposit)

func accountOf(name string) sdk.Callee {
	return sdk.OrStart(bank, 0, sdk.Unique(sdk.UniqueConfig{Key: name}))
}

// wantBalance deposits 1 to find the balance before that.
func (w *world) wantBalance(name string, want int) {
	w.Helper()
	if got, err := deposit.Call(w.ctx, w.Client(), accountOf(name), 1); err != nil || got-1 != want {
		w.Errorf("%s has %d, %v; want %d", name, got-1, err, want)
	}
}

func (w *world) resend(id, from string) {
	w.Helper()
	w.must(w.Client().Call(w.ctx, func(ctx context.Context, api apiv1connect.FanfoldClient) error {
		_, err := api.RetryJob(ctx, &apiv1.RetryJobRequest{
			Id: id, From: from, Resend: true, Answers: &apiv1.Answers{SameKey: sameKeys.SameKey},
		})
		return err
	}))
}

// payer looks up an amount, sends it in each kind of message, and fails with the request's reply.
func payer(amount *atomic.Int64, mail *sdk.Task[string, string]) *sdk.Task[int, int] {
	return durable.Define("f", func(ctx context.Context, _ int) (int, error) {
		n, _ := durable.Step(ctx, "lookup", func(context.Context) (int, error) { return int(amount.Load()), nil })
		_ = durable.Send(ctx, deposit.Signal, accountOf("fee"), 1)
		_ = durable.Send(ctx, deposit.Signal, accountOf(fmt.Sprint("payee", n)), 5)
		total, err := durable.Request(ctx, deposit, accountOf("ledger"), n, 0)
		_, _ = durable.StartDetached(ctx, mail, fmt.Sprint(n))
		return 0, fmt.Errorf("total %d, %v", total, err)
	})
}

func TestRewind_SendsAChangedMessageOnlyOnRequest(t *testing.T) {
	inWorld(t, func(w *world) {
		codec, err := sdk.NewAESGCM("k", map[string][]byte{"k": make([]byte, 32)}) // it hides the receipts
		w.must(err)
		w.ConfigureClients(func(cfg *sdk.ClientConfig) { cfg.Codec = codec })
		var amount atomic.Int64
		amount.Store(10)
		mail := w.task("mail")
		f := payer(&amount, mail)
		w.serve(f, bank, mail)
		job := submit(w, f, 0)
		wantFailure(w, job, "total 10,")
		amount.Store(25)
		w.must(w.Client().RetryFrom(w.ctx, job.ID(), "lookup", sameKeys))
		time.Sleep(time.Second)
		w.wantHeld(job.ID(), "--from f:3 --resend")
		w.wantEffects("mail:10")
		w.resend(job.ID(), "f:3")
		wantFailure(w, job, "total 35,")
		w.resend(job.ID(), "lookup") // nothing has changed
		wantFailure(w, job, "total 35,")
		amount.Store(7)
		w.resend(job.ID(), "lookup")
		wantFailure(w, job, "total 42,")
		time.Sleep(time.Second)
		w.wantEffects("mail:10 mail:25 mail:7")
		for name, want := range map[string]int{"fee": 1, "payee10": 5, "payee25": 5, "payee7": 5, "ledger": 42} {
			w.wantBalance(name, want)
		}
	})
}

func TestRewind_KeepsNoReceiptOfACompensatedMessage(t *testing.T) {
	inWorld(t, func(w *world) {
		var lose atomic.Bool
		mail := w.task("mail")
		recall := w.task("recall")
		f := durable.Define("f", func(ctx context.Context, _ int) (int, error) {
			compensate(ctx, "start mail", recall, "")
			_, _ = durable.StartDetached(ctx, mail, "")
			return durable.Step(ctx, "stuck", func(context.Context) (int, error) { return 0, sdk.Snooze(time.Hour) })
		})
		w.StartWorker(loseReceipt("start mail", &lose), f, mail, recall)
		job := submit(w, f, 0)
		time.Sleep(time.Second)
		lose.Store(true)
		w.must(w.Client().RetryFrom(w.ctx, job.ID(), "start mail", anyway))
		time.Sleep(time.Second)
		w.must(job.Cancel(w.ctx, ""))
		wantFailure(w, job)
		lose.Store(false)
		w.must(job.Retry(w.ctx))
		time.Sleep(time.Second)
		w.wantEffects("mail: recall: mail:")
	})
}

// loseReceipt fails the step with a name after it has run, while lose is set.
func loseReceipt(step string, lose *atomic.Bool) sdk.WorkerConfig {
	fail := func(ctx context.Context, name string, next replay.StepFunc) ([]byte, error) {
		doc, err := next(ctx)
		if name == step && lose.Load() {
			return nil, sdk.RetryAfter(errDeclined, 1000*time.Hour)
		}
		return doc, err
	}
	intercept := func(ctx context.Context, in []byte, next sdk.Handler) ([]byte, error) {
		return next(replay.WithStepInterceptor(ctx, fail), in)
	}
	return sdk.WorkerConfig{Interceptors: []sdk.Interceptor{intercept}}
}

func TestRewind_NoticesAChangeToAnUnrecordedMessage(t *testing.T) {
	for _, step := range []string{"send deposit", "request deposit", "start pay"} {
		inWorld(t, func(w *world) {
			var first atomic.Bool
			first.Store(true)
			pay := sdk.NewTask("pay", func(ctx context.Context, n int) (int, error) {
				return deposit.Call(ctx, sdk.ClientOf(ctx), accountOf("a"), n)
			})
			f := durable.Define("f", func(ctx context.Context, _ int) (int, error) {
				n, err := durable.Step(ctx, "lookup", func(context.Context) (int, error) {
					return map[bool]int{true: 10, false: 25}[first.Load()], nil
				})
				switch step {
				case "send deposit":
					err = durable.Send(ctx, deposit.Signal, accountOf("a"), n)
				case "request deposit":
					_, err = durable.Request(ctx, deposit, accountOf("a"), n, 0)
				case "start pay":
					_, err = durable.StartDetached(ctx, pay, n)
				}
				return n, err
			})
			w.StartWorker(loseReceipt(step, &first), f, bank, pay)
			job := submit(w, f, 0)
			time.Sleep(time.Second)
			first.Store(false)
			w.must(w.Client().RetryFrom(w.ctx, job.ID(), "lookup", sameKeys))
			time.Sleep(time.Second)
			w.wantHeld(job.ID(), "--resend")
			w.resend(job.ID(), "2")
			wantResult(w, job, 25)
			time.Sleep(time.Second)
			w.wantBalance("a", 35)
		})
	}
}

func TestRewind_RepeatsARejectedRequest(t *testing.T) {
	inWorld(t, func(w *world) {
		picky := durable.Define("picky", func(ctx context.Context, _ int) (int, error) {
			for range 2 {
				r, _ := durable.Next(ctx, deposit.Signal).Get(ctx)
				_ = deposit.Reject(ctx, r, errDeclined)
			}
			r, _ := durable.Next(ctx, deposit.Signal).Get(ctx)
			return 0, deposit.Reply(ctx, r, r.Value)
		})
		f := durable.Define("f", func(ctx context.Context, n int) (int, error) {
			return durable.Request(ctx, deposit, sdk.OrStart(picky, 0, keyA), n, 0)
		})
		w.serve(f, picky)
		job := submit(w, f, 50)
		for range 2 {
			wantFailure(w, job, "declined")
			w.must(w.Client().RetryFrom(w.ctx, job.ID(), "2", sameKeys))
		}
		wantResult(w, job, 50)
	})
}

// A second cluster with the same job is what a restore leaves.
func TestMessages_StartJobsWithTheSameKeysAfterARestore(t *testing.T) {
	id := sdk.NewJobID()
	var keys []string
	for range 2 {
		inWorld(t, func(w *world) {
			mail := w.task("mail")
			entity := durable.Define("entity", func(ctx context.Context, _ int) (int, error) {
				w.step(ctx, "open")
				return durable.Receive(ctx, proceed, 0)
			})
			f := durable.Define("f", func(ctx context.Context, _ int) (int, error) {
				_, _ = durable.StartDetached(ctx, mail, "", sdk.RunIn(time.Second))
				return 0, durable.Send(ctx, proceed, sdk.OrStart(entity, 0, keyA), 1)
			})
			w.serve(f, mail, entity)
			submit(w, f, 0, sdk.JobID(id))
			time.Sleep(2 * time.Second)
			w.wantEffects("open mail:")
			keys = append(keys, fmt.Sprint(w.keys))
		})
	}
	if keys[0] != keys[1] {
		t.Errorf("the keys are %q", keys)
	}
}

func TestMessages_WaitAtAQuotaThatTheirSendersFill(t *testing.T) {
	inWorld(t, func(w *world) {
		slow := durable.Define("slow", func(ctx context.Context, _ int) (int, error) {
			w.step(ctx, "slow")
			durable.Sleep(ctx, time.Minute)
			return 0, nil
		})
		f := durable.Define("f", func(ctx context.Context, _ int) (int, error) {
			_, a := durable.Request(ctx, deposit, accountOf("a"), 1, 0)
			b := durable.Send(ctx, deposit.Signal, accountOf("b"), 1)
			_, c := durable.StartDetached(ctx, slow, 0)
			_, d := durable.StartDetached(ctx, slow, 0)
			return 0, errors.Join(a, b, c, d)
		}, sdk.Retry(sdk.RetryPolicy{MaxAttempts: 1, Deadline: time.Second}))
		w.must(w.Client().SetBudget(w.ctx, sdk.Budget{Jobs: 2}))
		jobs := []*sdk.Job[int]{submit(w, f, 0), submit(w, f, 0)}
		w.serve(f, bank, slow)
		time.Sleep(30 * time.Second)
		w.wantEffects("slow slow")
		if e, _ := w.Client().Explain(w.ctx, jobs[0].ID()); !strings.Contains(e.String(), "waiting at a limit") {
			w.Errorf("the explanation is %v", e)
		}
		for _, job := range jobs {
			wantResult(w, job, 0)
		}
		time.Sleep(time.Second)
		w.wantEffects("slow slow slow slow")
		w.wantBalance("a", 2)
		w.wantBalance("b", 2)
	})
}

func TestSignal_ForOneJobNeverReachesItsSuccessor(t *testing.T) {
	inWorld(t, func(w *world) {
		f := durable.Define("f", func(ctx context.Context, _ int) (int, error) {
			n, _ := durable.Receive(ctx, deposit.Signal, 0)
			extra, _ := durable.Receive(ctx, bonus.Signal, time.Second)
			w.step(ctx, fmt.Sprint(n, "+", extra))
			durable.Sleep(ctx, 5*time.Second)
			return 0, nil
		})
		w.serve(f)
		job := submit(w, f, 0, keyA, sdk.WithSignal(deposit.Signal, 1))
		time.Sleep(2 * time.Second)
		w.must(bonus.Send(w.ctx, w.Client(), sdk.ToJob(job.ID()), 8))
		w.must(deposit.Send(w.ctx, w.Client(), sdk.ToJob(job.ID()), 9))
		submit(w, f, 0, keyA, sdk.WithSignal(deposit.Signal, 2))
		w.must(bonus.Send(w.ctx, w.Client(), sdk.ToUnique("f", "a"), 3))
		if _, err := deposit.Call(w.ctx, w.Client(), sdk.ToJob(job.ID()), 7); !errors.Is(err, sdk.ErrConflict) {
			w.Errorf("a late request: %v", err)
		}
		time.Sleep(20 * time.Second)
		w.wantEffects("1+0 2+3")
	})
}
