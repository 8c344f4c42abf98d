package durable_test

import (
	"context"
	"errors"
	"maps"
	"math"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/durable"
)

// hotel has a task whose input is a script with one word for each call under a key. The last word
// repeats. Every call but "decline" books a room, whatever it then answers.
type hotel struct {
	*world
	book *sdk.Task[string, float64]

	mu     sync.Mutex
	calls  map[string]int
	booked map[string]string // the script, by key
	voided map[string]bool
}

var threeTries = sdk.Retry(sdk.RetryPolicy{MaxAttempts: 3, First: time.Hour, Factor: 1})

func inHotel(t *testing.T, test func(h *hotel)) {
	inWorld(t, func(w *world) {
		h := &hotel{world: w, calls: map[string]int{}, booked: map[string]string{}, voided: map[string]bool{}}
		release := sdk.NewTask("release", func(ctx context.Context, u sdk.Undo[string, float64]) (int, error) {
			return h.void(ctx, u.Key)
		})
		h.book = sdk.WithUndo(sdk.NewTask("book", h.reserve, threeTries, sdk.Timeout(10*time.Minute)), release)
		test(h)
	})
}

func (h *hotel) reserve(ctx context.Context, script string) (float64, error) {
	switch h.nextWord(sdk.Key(ctx), script) {
	case "decline":
		return 0, sdk.NoEffect(errDeclined)
	case "lose":
		return 0, errors.New("connection reset")
	case "snooze":
		return 0, sdk.Snooze(time.Hour)
	case "throttle":
		return 0, sdk.RateLimited(errors.New("too many requests"), time.Hour)
	case "hang":
		<-ctx.Done()
		return 0, ctx.Err()
	case "garble":
		return math.NaN(), nil
	}
	time.Sleep(time.Minute)
	return 1, nil
}

func (h *hotel) nextWord(key, script string) string {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.voided[key] {
		h.Errorf("the key %s was used after its compensation", key)
	}
	words := strings.Fields(script)
	word := words[min(h.calls[key], len(words)-1)]
	h.calls[key]++
	if word != "decline" {
		h.booked[key] = script
	}
	return word
}

func (h *hotel) void(_ context.Context, key string) (int, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.booked[key] == "" {
		h.Errorf("the key %s was compensated twice, or without a cause", key)
	}
	h.voided[key] = true
	delete(h.booked, key)
	return 0, nil
}

// wantLeft checks the scripts of the remaining bookings, and that the job lists exactly those that
// have not succeeded.
func (h *hotel) wantLeft(id string, want ...string) {
	h.Helper()
	status, err := h.Client().Status(h.ctx, id)
	h.must(err)
	h.mu.Lock()
	defer h.mu.Unlock()
	if diff := cmp.Diff(want, slices.Sorted(maps.Values(h.booked))); diff != "" {
		h.Errorf("remaining bookings (-want +got):\n%s", diff)
	}
	unused := maps.Clone(h.booked)
	maps.DeleteFunc(unused, func(_, script string) bool { return strings.HasSuffix(script, "ok") })
	var listed []string
	for _, task := range status.NotCompensated {
		listed = append(listed, task.Key)
	}
	slices.Sort(listed)
	if diff := cmp.Diff(slices.Sorted(maps.Keys(unused)), listed); diff != "" {
		h.Errorf("keys listed as not compensated (-want +got):\n%s", diff)
	}
}

// withAndWithout runs a test with KeepUncertain and with UndoUncertain. left returns its arguments only with the first.
func withAndWithout(t *testing.T, test func(h *hotel, left func(...string) []string)) {
	inHotel(t, func(h *hotel) {
		h.book = h.book.With(sdk.KeepUncertain())
		test(h, func(scripts ...string) []string { return scripts })
	})
	inHotel(t, func(h *hotel) {
		h.book = h.book.With(sdk.UndoUncertain())
		test(h, func(...string) []string { return nil })
	})
}

func TestUncertain_TaskEndedBetweenAttemptsIsCompensated(t *testing.T) {
	inHotel(t, func(h *hotel) {
		each := sdk.NewWorkflow("each", func(in sdk.Ref[[]string]) sdk.Ref[[]float64] { return sdk.Each(in, h.book) })
		h.serve(each)
		for _, script := range []string{"lose", "snooze", "throttle"} {
			canceled := submit(h.world, h.book, script)
			time.Sleep(time.Minute)
			h.must(h.Client().Cancel(h.ctx, canceled.ID(), ""))
			wantFailure(h.world, canceled, "its steps were compensated")
			h.wantLeft(canceled.ID())

			time.Sleep(time.Hour)
			late := submit(h.world, each, []string{script}, sdk.JobTimeout(time.Minute))
			wantFailure(h.world, late, "its steps were compensated")
			h.wantLeft(late.ID())
		}
		time.Sleep(time.Hour)
		overdue := submit(h.world, h.book, "snooze", sdk.Retry(sdk.RetryPolicy{Deadline: time.Minute}))
		wantFailure(h.world, overdue, "its steps were compensated")
		h.wantLeft(overdue.ID())
	})
}

func TestUncertain_FailedTaskIsCompensatedOrListed(t *testing.T) {
	withAndWithout(t, func(h *hotel, left func(...string) []string) {
		each := sdk.NewWorkflow("each", func(in sdk.Ref[[]string]) sdk.Ref[[]float64] {
			return sdk.Each(in, h.book, sdk.RunAll())
		})
		h.serve(each)
		job := submit(h.world, each, []string{
			"ok", "lose ok", "decline", "hang lose", "garble", "lose", "lose decline", "snooze decline",
		})
		uncertain := left("garble", "lose", "lose decline", "snooze decline")
		if failed := wantFailure(h.world, job); failed.NotCompensated != (uncertain != nil) {
			h.Errorf("%v remain, and the error is %v", uncertain, failed)
		}
		h.wantLeft(job.ID(), uncertain...)

		h.must(h.Client().Retry(h.ctx, job.ID(), anyway)) // under new keys, so the old ones must stay listed
		wantFailure(h.world, job)
		h.wantLeft(job.ID(), slices.Sorted(slices.Values(slices.Repeat(uncertain, 2)))...)
	})
}

func TestUncertain_UnsuccessfulJobWithAListIsAProblem(t *testing.T) {
	withAndWithout(t, func(h *hotel, left func(...string) []string) {
		wantProblems := func(want []string) {
			h.Helper()
			var got []string
			for _, p := range h.problems() {
				if id, ok := strings.CutPrefix(p, "UNCERTAIN_EFFECTS: fanfold job show "); ok {
					got = append(got, id)
				}
			}
			if !slices.Equal(got, want) {
				h.Errorf("the problems name the jobs %v, want %v", got, want)
			}
		}
		trip := durable.Define("trip", func(ctx context.Context, script string) (float64, error) {
			return durable.Call(ctx, h.book, script)
		})
		each := sdk.NewWorkflow("each", func(in sdk.Ref[[]string]) sdk.Ref[[]float64] {
			return sdk.Each(in, h.book, sdk.RunAll())
		})
		h.serve(trip, each)
		wantFailure(h.world, submit(h.world, trip, "decline"))
		wantProblems(nil)

		canceled := submit(h.world, each, []string{"ok", "garble", "snooze"})
		time.Sleep(5 * time.Minute)
		h.must(h.Client().Cancel(h.ctx, canceled.ID(), ""))
		wantFailure(h.world, canceled)
		wantProblems(left(canceled.ID()))
		h.must(h.Client().Purge(h.ctx, canceled.ID()))

		parent := submit(h.world, trip, "garble ok")
		wantFailure(h.world, parent)
		wantProblems(left(parent.ID()))
		h.must(h.Client().Retry(h.ctx, parent.ID()))
		time.Sleep(5 * time.Minute)
		wantProblems(nil)
	})
}

func TestUncertain_SurplusOfNeed(t *testing.T) {
	withAndWithout(t, func(h *hotel, left func(...string) []string) {
		first := sdk.NewWorkflow("first", func(in sdk.Ref[[]string]) sdk.Ref[sdk.Received[int]] {
			return sdk.AwaitSignal(sdk.Each(in, h.book, sdk.Need(1)), proceed)
		})
		h.serve(first)
		job := submit(h.world, first, []string{"hang", "ok", "lose", "decline"})
		time.Sleep(5 * time.Minute)
		h.wantLeft(job.ID(), append(left("hang", "lose"), "ok")...)

		h.must(h.Client().Cancel(h.ctx, job.ID(), ""))
		wantFailure(h.world, job, "its steps were compensated")
		h.wantLeft(job.ID())

		h.must(h.Client().Retry(h.ctx, job.ID()))
		h.send(job.ID(), 1)
		_, err := job.Await(h.ctx)
		h.must(err)
		h.wantLeft(job.ID(), append(left("hang", "lose"), "ok")...)
	})
}

func TestUncertain_CaughtInAnEarlierRunOfAChild(t *testing.T) {
	withAndWithout(t, func(h *hotel, left func(...string) []string) {
		repair := sdk.NewTask("repair", func(context.Context, string) (string, error) { return "ok", nil })
		loop := sdk.NewWorkflow("loop", func(in sdk.Ref[string]) sdk.Ref[string] {
			next := sdk.Then(in, repair)
			sdk.Again(in, sdk.Failed(sdk.ThenSettled(in, h.book)), next)
			return next
		})
		top := durable.Define("top", func(ctx context.Context, in string) (string, error) {
			return durable.Call(ctx, loop, in)
		})
		h.serve(top, loop)
		job := submit(h.world, top, "hang")
		wantResult(h.world, job, "ok")
		h.wantLeft(job.ID(), append(left("hang"), "ok")...)
	})
}

func TestUncertain_FailedBranchNeverReusesACompensatedKey(t *testing.T) {
	inHotel(t, func(h *hotel) {
		race := sdk.NewWorkflow("race", func(in sdk.Ref[string]) sdk.Ref[float64] {
			return sdk.FirstOf([]sdk.Ref[float64]{
				sdk.Then(in, h.book, sdk.UndoUncertain(), sdk.NoRetry()),
				sdk.Then(in, h.book, sdk.UndoUncertain()),
			})
		})
		h.serve(race)
		job := submit(h.world, race, "lose")
		wantFailure(h.world, job)
		h.must(h.Client().Retry(h.ctx, job.ID()))
		wantFailure(h.world, job)
		h.wantLeft(job.ID())
	})
}

func TestUncertain_SuccessUnderTheSameKeyEndsTheListing(t *testing.T) {
	inHotel(t, func(h *hotel) {
		h.book = h.book.With(sdk.KeepUncertain())
		top := durable.Define("top", func(ctx context.Context, in string) (float64, error) {
			return durable.Call(ctx, h.book, in)
		})
		h.serve(top, h.book)
		job := submit(h.world, top, "lose lose lose ok")
		wantFailure(h.world, job, "were not compensated")
		if status, _ := h.Client().Status(h.ctx, job.ID()); len(status.GetNotCompensated()) != 1 {
			h.Errorf("the caller lists %v, want its call", status.GetNotCompensated())
		}
		h.must(h.Client().Retry(h.ctx, job.ID()))
		wantResult(h.world, job, 1)
		h.wantLeft(job.ID(), "lose lose lose ok")
	})
}

func TestUncertain_CaughtStepOfAFunctionIsListed(t *testing.T) {
	inHotel(t, func(h *hotel) {
		void := sdk.NewTask("void", h.void)
		shrug := durable.Define("shrug", func(ctx context.Context, scripts []string) (int, error) {
			durable.CompensateWithKey(ctx, "book", void, func(key string) string { return key })
			_, _ = durable.StepWith(ctx, "book", func(ctx context.Context) (float64, error) {
				return h.reserve(ctx, scripts[0])
			}, sdk.KeepUncertain())
			if len(scripts) > 1 {
				return 0, durable.Continue(ctx, scripts[1:])
			}
			return 0, nil
		}, threeTries)
		h.serve(shrug, void)
		job := submit(h.world, shrug, []string{"lose", "decline", "lose ok", "snooze decline"})
		wantResult(h.world, job, 0)
		h.wantLeft(job.ID(), "lose", "lose ok", "snooze decline")
	})
}

func TestUncertain_CaughtFunctionIsCompensated(t *testing.T) {
	inHotel(t, func(h *hotel) {
		trip := durable.Define("trip", func(ctx context.Context, in string) (int, error) {
			_, _ = durable.Call(ctx, h.book, in)
			return 0, errDeclined
		})
		catch := sdk.NewWorkflow("catch", func(in sdk.Ref[string]) sdk.Ref[sdk.Settled[int]] {
			return sdk.ThenSettled(in, trip)
		})
		h.serve(catch, h.book)
		job := submit(h.world, catch, "ok")
		_, err := job.Await(h.ctx)
		h.must(err)
		time.Sleep(time.Minute)
		h.wantLeft(job.ID())
	})
}

func TestUncertain_CaughtCallIsCompensatedAndWarnsWithoutTheOption(t *testing.T) {
	withAndWithout(t, func(h *hotel, left func(...string) []string) {
		top := durable.Define("top", func(ctx context.Context, in string) (int, error) {
			_, _ = durable.Call(ctx, h.book, in, sdk.JobTimeout(time.Minute))
			return 0, nil
		})
		h.serve(top, h.book)
		job := submit(h.world, top, "lose")
		wantResult(h.world, job, 0)
		h.wantLeft(job.ID())
		status, err := h.Client().Status(h.ctx, job.ID())
		h.must(err)
		if len(status.Warnings) != len(left("a warning")) {
			h.Errorf("the warnings are %q", status.Warnings)
		}
	})
}

func TestUndoUncertain_NeedsACompensation(t *testing.T) {
	inWorld(t, func(w *world) {
		_, err := double.Submit(w.ctx, w.Client(), 1, sdk.UndoUncertain())
		if !errors.Is(err, sdk.ErrInvalid) || !strings.Contains(err.Error(), "has a compensation") {
			w.Errorf("the submission returned %v", err)
		}
	})
}
