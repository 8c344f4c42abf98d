package sdktest_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/sdktest"
)

func TestAgain_AFailureSaysThatEarlierRunsAreFinal(t *testing.T) {
	type seats struct {
		Left int
		More bool
	}
	book := sdk.NewTask("book", func(ctx context.Context, s seats) (seats, error) {
		sdk.Log(ctx).Info("booked")
		return seats{s.Left - 1, s.Left > 1}, nil
	})
	release := sdk.NewTask("release", func(context.Context, sdk.Undo[seats, seats]) (bool, error) { return true, nil })
	pay := sdk.NewTask("pay", func(context.Context, seats) (bool, error) { return false, sdk.Permanent(errors.New("declined")) })
	loop := sdk.NewWorkflow("seats", func(s sdk.Ref[seats]) sdk.Ref[seats] {
		next := sdk.Then(s, sdk.WithUndo(book, release))
		sdk.Again(s, sdk.Pick(next, func(s *seats) *bool { return &s.More }), next)
		return next
	})
	order := sdk.NewWorkflow("order", func(s sdk.Ref[seats]) sdk.Ref[bool] { return sdk.Then(sdk.ThenJob(s, loop), pay) })
	tidy := sdk.NewWorkflow("tidy", func(s sdk.Ref[seats]) sdk.Ref[bool] {
		sdk.Finally(s, book)
		return sdk.Then(s, pay)
	})
	synctest.Test(t, func(t *testing.T) {
		c := sdktest.NewCluster(t, 1)
		c.StartWorker(sdk.WorkerConfig{}, order, tidy)
		fail := func(w *sdk.Workflow[seats, bool], n int, want string) string {
			t.Helper()
			job, err := w.Submit(t.Context(), c.Client(), seats{Left: n})
			if err != nil {
				t.Fatal(err)
			}
			if _, err := job.Await(t.Context()); err == nil || !strings.HasSuffix(err.Error(), "declined; "+want) {
				t.Errorf("%v\nwant %s", err, want)
			}
			return job.ID()
		}
		fail(tidy, 1, "its finally steps have run")
		fail(order, 1, "its steps were compensated")
		id := fail(order, 3, "it was compensated in part; the effects of runs that had continued as new remain")
		var runs []uint64
		for child, err := range c.Client().List(t.Context(), sdk.JobFilter{PartOf: id}) {
			if err != nil {
				t.Fatal(err)
			}
			for a := range c.Client().Attempts(t.Context(), child.Id, sdk.AttemptFilter{EarlierRuns: true}) {
				runs = append(runs, a.GetRun())
			}
			for line := range c.Client().Logs(t.Context(), child.Id, sdk.LogFilter{}) {
				runs = append(runs, line.GetRun())
			}
		}
		if want := []uint64{0, 1, 2, 0, 1, 2}; !slices.Equal(runs, want) {
			t.Errorf("the attempts and log lines are of the runs %v, want %v", runs, want)
		}
	})
}
