package durable_test

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/durable"
)

func TestRetryFrom_AndFork_RunAReportedFailureAgain(t *testing.T) {
	inWorld(t, func(w *world) {
		var up atomic.Bool
		charge := w.task("charge")
		f := durable.Define("f", func(ctx context.Context, _ int) (int, error) {
			_, _ = durable.Call(ctx, charge, "1")
			label, _ := durable.Step(ctx, "label", func(context.Context) (string, error) { return strings.Repeat("x", 300_000), nil })
			_, err := durable.Step(ctx, "ship", func(ctx context.Context) (int, error) {
				if w.note(ctx, "ship"); up.Load() {
					return 0, nil
				}
				return 0, errDeclined
			})
			if err != nil {
				w.step(ctx, "alert")
				w.step(ctx, "alert")
			}
			return len(label), err
		}, sdk.NoRetry())
		w.serve(f, charge)
		c, job := w.Client(), submit(w, sdk.NewWorkflow("w", func(n sdk.Ref[int]) sdk.Ref[int] { return sdk.Then(sdk.Then(n, double), f) }), 0)
		wantFailure(w, job)
		up.Store(true)
		w.must(job.Retry(w.ctx))
		wantFailure(w, job)
		advice := "`fanfold job retry " + job.ID() + " --from 3`"
		if e, _ := c.Explain(w.ctx, job.ID()); !strings.Contains(e.GetReasons()[0].Text, advice) {
			w.Errorf("the explanation is %v", e)
		}
		for entry, want := range map[string]error{"alert": sdk.ErrInvalid, "alert#3": sdk.ErrNotFound, "0": sdk.ErrNotFound, "7": sdk.ErrNotFound} {
			if err := c.RetryFrom(w.ctx, job.ID(), entry); !errors.Is(err, want) {
				w.Errorf("from %s: %v", entry, err)
			}
		}
		w.must(c.RetryFrom(w.ctx, job.ID(), "f:3", sameKeys))
		wantResult(w, job, 300_000)
		fork, err := c.Fork(w.ctx, job.ID(), "ship", sdk.WithAnswers(anyway))
		w.must(err)
		wantResult(w, f.Attach(c, fork), 300_000)
		if w.wantEffects("charge:1 ship alert alert ship ship"); w.keys[1] != w.keys[4] || w.keys[1] == w.keys[5] {
			w.Errorf("the keys are %q", w.keys)
		}
	})
}

func TestFork_TakesOverNothingThatWasCompensated(t *testing.T) {
	inWorld(t, func(w *world) {
		refund := w.task("refund")
		f := durable.Define("f", func(ctx context.Context, _ int) (int, error) {
			w.step(ctx, "load")
			compensate(ctx, "charge", refund, "")
			w.step(ctx, "charge")
			w.step(ctx, "ship")
			return 0, errDeclined
		})
		w.serve(f, refund)
		c, job := w.Client(), submit(w, f, 0)
		wantFailure(w, job)
		if _, err := c.Fork(w.ctx, job.ID(), "ship", sdk.WithAnswers(anyway)); !errors.Is(err, sdk.ErrConflict) {
			w.Errorf("a fork after the refunded charge: %v", err)
		}
		w.must(c.RetryFrom(w.ctx, job.ID(), "ship", anyway))
		wantFailure(w, job)
		fork, err := c.Fork(w.ctx, job.ID(), "charge", sdk.WithAnswers(anyway))
		w.must(err)
		wantFailure(w, f.Attach(c, fork))
		w.wantEffects("load" + strings.Repeat(" charge ship refund:", 3))
	})
}
