package durable_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/durable"
)

func TestCompensateWithKey_GetsTheKeyOfItsStep(t *testing.T) {
	inWorld(t, func(w *world) {
		refund := w.task("refund")
		f := durable.Define("f", func(ctx context.Context, run int) (int, error) {
			if run == 0 {
				return 0, durable.Continue(ctx, 1)
			}
			for range 2 {
				durable.CompensateWithKey(ctx, "charge", refund, func(key string) string { return key })
				w.step(ctx, "charge")
			}
			return 0, errDeclined
		})
		w.serve(f, refund)
		job := submit(w, f, 0)
		wantFailure(w, job)
		w.must(job.Retry(w.ctx))
		wantFailure(w, job)
		var want []string
		for keys := range slices.Chunk(w.keys, 4) {
			want = append(want, "charge", "charge", "refund:"+keys[1], "refund:"+keys[0])
		}
		w.wantEffects(strings.Join(want, " "))
		if w.distinctKeys() != 8 {
			w.Errorf("the keys are %q", w.keys)
		}

		misused := durable.Define("misused", func(ctx context.Context, _ int) (int, error) {
			durable.CompensateWithKey(ctx, "double", refund, func(key string) string { return key })
			return durable.Call(ctx, double, 1)
		})
		w.serve(misused)
		held := submit(w, misused, 0)
		time.Sleep(time.Second)
		w.wantHeld(held.ID(), "must be a Step")
	})
}

func TestCompensation_SendsARequestWithoutADeadlock(t *testing.T) {
	for _, config := range []sdk.WorkerConfig{
		{Queues: map[string]int{"default": 2}, Prefetch: sdk.NoPrefetch},
		{Queues: map[string]int{"default": 1, "other": 1}, Slots: 2},
	} {
		inWorld(t, func(w *world) {
			entity := account(durable.Define[int, int], deposit)
			to := sdk.OrStart(entity, 0, keyA)
			back := sdk.NewTask("back", func(ctx context.Context, n int) (int, error) {
				return deposit.Call(ctx, sdk.ClientOf(ctx), to, n, sdk.SignalKey(sdk.Key(ctx)))
			})
			f := durable.Define("f", func(ctx context.Context, _ int) (int, error) {
				compensate(ctx, "take", back, 10)
				w.step(ctx, "take")
				durable.Sleep(ctx, time.Second)
				return 0, errDeclined
			})
			slow := sdk.NewTask("slow", func(context.Context, int) (int, error) {
				time.Sleep(time.Minute)
				return 0, nil
			})
			w.StartWorker(config, f, back, entity, slow)
			jobs, err := sdk.SubmitBatch(w.ctx, w.Client(), f, make([]int, 10))
			w.must(err)
			for _, job := range jobs {
				wantFailure(w, job)
			}
			if total, err := deposit.Call(w.ctx, w.Client(), to, 1); total != 101 {
				w.Errorf("the total is %d, %v", total, err)
			}

			// The worker is back at its two slots.
			jobs, err = sdk.SubmitBatch(w.ctx, w.Client(), slow, make([]int, 3))
			w.must(err)
			time.Sleep(90 * time.Second)
			states := fmt.Sprint(w.state(jobs[0].ID()), w.state(jobs[1].ID()), w.state(jobs[2].ID()))
			if strings.Count(states, "SUCCESS") != 2 {
				w.Errorf("after one round, three tasks are %s", states)
			}
		})
	}
}
