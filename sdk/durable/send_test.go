package durable_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/fanfold/fanfold/jepsen-lite/testrun"
	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/durable"
	"github.com/fanfold/fanfold/sdk/sdktest"
)

func TestRequest_WaitsWithoutASlot(t *testing.T) {
	inWorld(t, func(w *world) {
		entity := account(durable.Define[int, int], deposit)
		f := durable.Define("f", func(ctx context.Context, n int) (string, error) {
			key := fmt.Sprint(n)
			to := sdk.OrStart(entity, 0, sdk.Unique(sdk.UniqueConfig{Key: key}))
			missing := durable.Send(ctx, deposit.Signal, sdk.ToUnique("account", key), 1)
			_ = durable.Send(ctx, deposit.Signal, to, 10)
			total, _ := durable.Request(ctx, deposit, to, n, 0)
			_, rejected := durable.Request(ctx, deposit, to, -1, 0)
			_, late := durable.Request(ctx, bonus, to, 1, time.Minute) // long enough for a replay
			_, silent := durable.Request(ctx, deposit, to, 0, 0)
			return fmt.Sprint(total, errors.Is(missing, sdk.ErrNotFound), errors.Is(rejected, errDeclined),
				errors.Is(late, durable.ErrTimeout), errors.Is(silent, sdk.ErrNoReply)), nil
		})
		w.StartWorker(sdk.WorkerConfig{Queues: map[string]int{"default": 1}}, f, entity)
		for i, job := range []*sdk.Job[string]{submit(w, f, 1), submit(w, f, 2)} {
			wantResult(w, job, fmt.Sprint(11+i, true, true, true, true))
		}
	})
}

func TestSend_HappensOnceDespiteACrash(t *testing.T) {
	testrun.Slow(t)
	entity := account(durable.Define[int, int], deposit)
	pay := sdk.NewTask("pay", func(ctx context.Context, n int) (int, error) {
		return 0, deposit.Send(ctx, sdk.ClientOf(ctx), sdk.ToUnique("account", "a"), n, sdk.SignalKey(sdk.Key(ctx)))
	})
	f := durable.Define("f", func(ctx context.Context, _ int) (int, error) {
		to := sdk.OrStart(entity, 0, keyA)
		_ = durable.Send(ctx, deposit.Signal, to, 100)
		_, _ = durable.StartDetached(ctx, pay, 10)
		durable.Sleep(ctx, 2*time.Minute)
		total, err := durable.Request(ctx, deposit, to, 1, 0)
		return total, errors.Join(err, durable.Send(ctx, deposit.Signal, sdk.ToUnique("account", "a"), 0)) // ends its recipient
	})
	sdktest.Explore(t, f, 0, func() sdktest.Scenario[int] {
		return sdktest.Scenario[int]{Options: []sdktest.Option{sdktest.Register(entity, pay)}, Check: func(total int, err error) error {
			if total != 111 {
				return fmt.Errorf("the total is %d, %v", total, err)
			}
			return nil
		}}
	}, sdktest.SkipFaults("retry", "fail", "cancel", "cancel-before", "redrive"))
}

func TestStart_DelayedAndDetached(t *testing.T) {
	inWorld(t, func(w *world) {
		mail := w.task("mail")
		f := durable.Define("f", func(ctx context.Context, _ int) (string, error) {
			_, _ = durable.Call(ctx, mail, "call", sdk.RunIn(time.Minute))
			return durable.StartDetached(ctx, mail, "detached", sdk.RunIn(time.Minute))
		})
		w.serve(f, mail)
		job := submit(w, f, 0)
		time.Sleep(59 * time.Second)
		w.wantEffects("")
		id, err := job.Await(w.ctx)
		w.must(err)
		w.wantEffects("mail:call")
		wantResult(w, mail.Attach(w.Client(), id), "detached")
	})
}
