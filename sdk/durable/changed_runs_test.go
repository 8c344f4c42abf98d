package durable_test

import (
	"context"
	"testing"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/durable"
)

// The guide's way to move a step into the next run.
func TestChanged_AnAnswerInTheInputMovesAStepOnce(t *testing.T) {
	const first, charged, mustCharge = 0, 1, 2
	inWorld(t, func(w *world) {
		release := func(changed func(context.Context, string) bool) *sdk.Task[int, int] {
			return durable.Define("order", func(ctx context.Context, state int) (int, error) {
				if state == mustCharge {
					w.step(ctx, "late")
				}
				if state != first {
					return 9, nil
				}
				next := mustCharge
				if !changed(ctx, "late-charge") {
					w.step(ctx, "early")
					next = charged
				}
				awaitProceed(ctx)
				return 0, durable.Continue(ctx, next)
			})
		}
		older := w.startUnder(release(func(context.Context, string) bool { return false }))
		marked := release(durable.Changed)
		w.serve(marked)
		w.send(older.ID(), 0)
		wantResult(w, older, 9)
		w.wantEffects("early")
		newer := submit(w, marked, first)
		w.send(newer.ID(), 0)
		wantResult(w, newer, 9)
		w.wantEffects("early late")
	})
}
