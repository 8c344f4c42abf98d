package durable_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/durable"
)

// passing returns bodies that give an input to a finished call, a running call and a compensation.
func passing[In any](w *world, in In) []func(context.Context) {
	return []func(context.Context){
		func(ctx context.Context) { _, _ = durable.Call(ctx, sdk.Declare[In, int]("send"), in) },
		func(ctx context.Context) { durable.Start(ctx, sdk.Declare[In, int]("unserved"), in) },
	}
}

func TestReplay_ComparesTheFieldsThatBothInputsHave(t *testing.T) {
	type v1 struct {
		ID     int64 `json:",omitempty"`
		Unused string
	}
	type v2 struct {
		ID     int64 `json:",omitempty"`
		UUID   [16]byte
		Filled string
	}
	const id = 1 << 60
	inWorld(t, func(w *world) {
		w.serve(sdk.NewTask("send", func(context.Context, any) (int, error) { return 0, nil }))
		older := passing(w, map[string][]v1{"k": {{id, "x"}}})
		for _, c := range []struct {
			in   map[string][]v2
			fits bool
		}{
			{map[string][]v2{"k": {{ID: id, Filled: "y"}}}, true},
			{map[string][]v2{"k": {{ID: id + 1}}}, false},
			{map[string][]v2{"k": {{}}}, false},
			{map[string][]v2{"k": {{ID: id}, {ID: id}}}, false},
			{map[string][]v2{"other": {{ID: id}}}, false},
		} {
			for i, newer := range passing(w, c.in) {
				worker, job := w.serve(release(older[i])), submit(w, release(older[i]), 0)
				time.Sleep(time.Second)
				w.must(worker.Stop())
				worker = w.serve(release(newer))
				w.send(job.ID(), 9)
				if c.fits {
					wantResult(w, job, 9)
				} else {
					wantFailure(w, job, "recorded with another input")
				}
				w.must(worker.Stop())
			}
		}
	})
}

func TestReplay_DoesNotSetAViewBack(t *testing.T) {
	count, phase, added := sdk.NewView[int]("count"), sdk.NewView[int]("phase"), sdk.NewView[int]("added")
	inWorld(t, func(w *world) {
		read := func(v *sdk.View[int], job string) int {
			seen, err := v.Read(w.ctx, w.Client(), job)
			if err != nil {
				w.Error(err)
			}
			return seen.Value
		}
		var counts []int
		f := durable.Lenient("f", func(ctx context.Context, _ int) (int, error) {
			if len(counts) > 0 { // as after a deploy
				_ = added.Publish(ctx, 7)
			}
			_ = phase.Publish(ctx, 1)
			_, _ = durable.Step(ctx, "a", func(ctx context.Context) (int, error) { return 0, phase.Publish(ctx, 2) })
			timer := durable.After(ctx, time.Minute) // the journal ends here, but the replay does not
			for n := 1; n <= 3; n++ {
				_ = count.Publish(ctx, n)
				counts = append(counts, read(count, sdk.Info(ctx).Job))
			}
			_, _ = timer.Get(ctx)
			return 0, count.Publish(ctx, 4)
		})
		w.serve(f)
		job := submit(w, f, 0)
		wantResult(w, job, 0)
		got := fmt.Sprint(counts, read(count, job.ID()), read(phase, job.ID()), read(added, job.ID()))
		if want := "[1 2 3 3 3 3] 4 2 7"; got != want {
			w.Errorf("readers saw %s, want %s", got, want)
		}
	})
}

func TestStep_EachAttemptGetsAFreshDeadline(t *testing.T) {
	inWorld(t, func(w *world) {
		f := durable.Lenient("f", func(ctx context.Context, _ int) (int, error) {
			ctx, cancel := context.WithTimeout(ctx, 500*time.Millisecond)
			defer cancel()
			durable.Sleep(ctx, time.Second) // short enough to stay in memory
			return durable.Step(ctx, "request", func(ctx context.Context) (int, error) {
				deadline, _ := ctx.Deadline()
				w.note(ctx, time.Until(deadline).Round(100*time.Millisecond).String())
				switch sdk.Info(ctx).Attempt {
				case 1:
					<-ctx.Done()
				case 3:
					return 3, nil
				}
				return 0, sdk.RetryAfter(errors.New("unavailable"), 200*time.Millisecond)
			})
		})
		w.serve(f)
		wantResult(w, submit(w, f, 0), 3)
		w.wantEffects("500ms 500ms 500ms")
	})
}
