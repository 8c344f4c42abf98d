package durable_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/durable"
)

func TestCheck_ListsWhatWouldHappenAndChangesNothing(t *testing.T) {
	inWorld(t, func(w *world) {
		view := sdk.NewView[int]("view")
		begin := func(ctx context.Context, step, subject string, in any) *durable.Future[int] {
			_, _ = view.Publish(ctx, 1), sdk.SetAttributes(ctx, map[string]string{"a": "b"})
			w.step(ctx, step)
			_ = durable.Send(ctx, proceed, sdk.ToSubject(subject), 1)
			return durable.Start(ctx, sdk.Declare[any, int]("unserved"), in)
		}
		body := func(step, subject string, in any) func(context.Context) {
			return func(ctx context.Context) { begin(ctx, step, subject, in) }
		}
		input := map[string]int{"n": 1}
		f := strict(body("a", "s", input))
		w.serve(f)
		job := submit(w, sdk.NewWorkflow("w", func(n sdk.Ref[int]) sdk.Ref[int] { return sdk.Then(sdk.Then(sdk.Then(n, double), f), f) }), 0)
		time.Sleep(time.Second)
		file, err := durable.SaveJournal(w.ctx, w.Client(), job.ID())
		w.must(err)
		released, err := os.ReadFile("testdata/journal-1.json")
		w.must(err)
		index := w.journal(job.ID()).Index
		for want, newer := range map[string]sdk.Registrable{
			"[]":                       strict(body("a", "s", map[string]int{"n": 1, "added": 2})),
			"would be held at entry 1": strict(body("b", "s", input)),
			"another recipient":        strict(body("a", "t", input)),
			"would deviate at entry 1": release(body("b", "s", input)),
			"waits for call":           strict(func(ctx context.Context) { _, _ = begin(ctx, "a", "s", input).Get(ctx) }),
			"would fail":               release(body("a", "s", 2)),
			"a client's call":          release(func(ctx context.Context) { _, _ = double.Submit(ctx, w.Client(), 1) }),
		} {
			for _, got := range []string{
				fmt.Sprint(durable.Check(w.ctx, w.Client(), newer)),
				fmt.Sprint(durable.CheckJournal(w.ctx, file, newer)), fmt.Sprint(durable.CheckJournal(w.ctx, released, newer)),
			} {
				if !strings.HasPrefix(got, "{1 ") || !strings.Contains(got, want) || !strings.HasSuffix(got, "<nil>") {
					w.Errorf("got %s, want %s", got, want)
				}
			}
		}
		if w.wantEffects("a"); w.journal(job.ID()).Index != index {
			w.Error("a check has written to the log")
		}
		for bad, unit := range map[string]sdk.Registrable{"": f, "{}": f, string(file[:99]): f, string(file): nap, string(released): double} {
			if _, err := durable.CheckJournal(w.ctx, []byte(bad), unit); !errors.Is(err, sdk.ErrInvalid) {
				w.Errorf("%.20q: %v", bad, err)
			}
		}
	})
}
