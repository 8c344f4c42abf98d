//go:build full

package durable_test

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/durable"
)

func TestRewind_RepeatsNoMessageAfterADay(t *testing.T) {
	inWorld(t, func(w *world) {
		var amount atomic.Int64
		var lose atomic.Bool
		amount.Store(10)
		mail := w.task("mail")
		f := payer(&amount, mail)
		worker := w.StartWorker(loseReceipt("request deposit", &lose), f, bank, mail)
		job := submit(w, f, 0)
		wantFailure(w, job, "total 10,")
		lose.Store(true)
		unrecorded := submit(w, f, 0)
		time.Sleep(time.Second)
		w.must(worker.Stop())
		time.Sleep(25 * time.Hour)
		w.serve(f, bank, mail)
		w.must(w.Client().RetryFrom(w.ctx, job.ID(), "lookup", sameKeys))
		wantFailure(w, job, "total 10,")
		w.must(w.Client().RetryFrom(w.ctx, unrecorded.ID(), "lookup", sameKeys))
		wantFailure(w, unrecorded, "no longer stored")
		time.Sleep(time.Second)
		w.wantEffects("mail:10 mail:10")
		w.wantBalance("ledger", 20)
		w.wantBalance("fee", 2)
	})
}

func TestMessages_WaitAtAFullInboxUnlessThatIsOfNoUse(t *testing.T) {
	inWorld(t, func(w *world) {
		to := sdk.ToUnique("busy", "a")
		ask := durable.Define("ask", func(ctx context.Context, timeout time.Duration) (int, error) {
			n, err := durable.Request(ctx, deposit, to, 1, timeout)
			if errors.As(err, new(*durable.StepError)) {
				return -1, nil
			}
			return n, err
		}, sdk.NoRetry())
		busy := durable.Define("busy", func(ctx context.Context, _ int) (int, error) {
			durable.Sleep(ctx, 5*time.Minute)
			deadlocked, err := durable.Call(ctx, ask, 0)
			_, _ = durable.Receive(ctx, proceed, 0)
			r, _ := durable.Next(ctx, deposit.Signal).Get(ctx)
			return deadlocked, errors.Join(err, deposit.Reply(ctx, r, 7))
		})
		recipient := submit(w, busy, 0, keyA)
		for range 1000 {
			w.send(recipient.ID(), 0)
		}
		w.serve(ask, busy)
		patient := submit(w, ask, 0)
		wantResult(w, submit(w, ask, time.Second), -1)
		wantResult(w, recipient, -1)
		wantResult(w, patient, 7)
	})
}
