package durable_test

import (
	"context"
	"errors"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/fanfold/fanfold/jepsen-lite/testrun"
	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/durable"
	"github.com/fanfold/fanfold/sdk/internal/invariants"
)

func TestPages_CompensateEachEntryOnce(t *testing.T) {
	testrun.Slow(t)
	invariants.Skip = true
	t.Cleanup(func() { invariants.Skip = false })
	const people, frozen = 1_050, 7 // the frozen account is on the second page
	inWorld(t, func(w *world) {
		var thawed atomic.Bool
		refund := sdk.NewTask("refund", func(ctx context.Context, n int) (int, error) {
			if n == frozen && !thawed.Load() {
				return 0, sdk.Permanent(errDeclined)
			}
			w.note(ctx, strconv.Itoa(n))
			return n, nil
		})
		payroll := durable.Define("payroll", func(ctx context.Context, _ string) (string, error) {
			for n := range people {
				durable.CompensateWithKey(ctx, "pay", refund, func(string) int { return n })
				_, _ = durable.Step(ctx, "pay", func(context.Context) (int, error) { return n, nil })
			}
			return "", errDeclined
		})
		month := sdk.NewWorkflow("month", func(in sdk.Ref[string]) sdk.Ref[string] {
			sdk.Finally(in, w.task("tidy"))
			return sdk.Then(sdk.Then(in, w.reversible("open")), payroll)
		})
		w.serve(month, refund)
		job := submit(w, month, "1")
		if got := wantFailure(w, job).Undo; got != "STUCK" {
			t.Fatalf("the compensation is %s, want STUCK", got)
		}
		status, err := w.Client().Status(w.ctx, job.ID())
		w.must(err)
		for _, step := range status.Steps {
			if step.State == "UNDONE" {
				t.Errorf("step %s is UNDONE before the last page", step.Name)
			}
		}
		if err := w.Client().Retry(w.ctx, job.ID()); !errors.Is(err, sdk.ErrConflict) {
			t.Errorf("a retry before the last page returns %v, want a conflict", err)
		}
		thawed.Store(true)
		w.must(w.Client().Retry(w.ctx, status.Undo.Id))
		time.Sleep(time.Hour)
		wantFailure(w, job, "its steps were compensated")
		want := []string{"open:1"}
		for n := people - 1; n >= 0; n-- {
			want = append(want, strconv.Itoa(n))
		}
		if diff := cmp.Diff(append(want, "-open:1", "tidy:1"), w.effects); diff != "" {
			t.Errorf("effects (-want +got):\n%s", diff)
		}
	})
}
