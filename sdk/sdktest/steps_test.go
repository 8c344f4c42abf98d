package sdktest_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/sdktest"
)

func TestNeedShare_FinishesWithTheFastestItems(t *testing.T) {
	wait := sdk.NewTask("wait", func(ctx context.Context, minutes int) (int, error) {
		return minutes, sleep(ctx, time.Duration(minutes)*time.Minute)
	})
	fastest := func(share float64) func(sdk.Ref[[]int]) sdk.Ref[[]int] {
		return func(in sdk.Ref[[]int]) sdk.Ref[[]int] { return sdk.Each(in, wait, sdk.NeedShare(share)) }
	}
	got := sdktest.Run(t, sdk.NewWorkflow("fastest", fastest(0.6)), []int{3, 50, 1, 40, 2})
	if diff := cmp.Diff([]int{3, 1, 2}, got); diff != "" {
		t.Errorf("results (-want +got):\n%s", diff)
	}
	for _, share := range []float64{0, 1.01} {
		if err := sdk.Check("fastest", fastest(share)); err == nil || !strings.Contains(err.Error(), "not between 0.001 and 1") {
			t.Errorf("NeedShare(%v): %v", share, err)
		}
	}
}

func TestLetRun_TheLoserOfARaceFinishes(t *testing.T) {
	for name, c := range map[string]struct {
		opts     []sdk.SomeOption
		finishes bool
	}{
		"default": {nil, false},
		"LetRun":  {[]sdk.SomeOption{sdk.LetRun()}, true},
	} {
		t.Run(name, func(t *testing.T) {
			var finished atomic.Bool
			hare := sdk.NewTask("hare", func(ctx context.Context, _ int) (string, error) { return "hare", sleep(ctx, time.Second) })
			tortoise := sdk.NewTask("tortoise", func(ctx context.Context, _ int) (string, error) {
				err := sleep(ctx, 10*time.Second)
				finished.Store(err == nil)
				return "tortoise", err
			})
			race := sdk.NewWorkflow("race", func(in sdk.Ref[int]) sdk.Ref[string] {
				return sdk.FirstOf([]sdk.Ref[string]{sdk.Then(in, tortoise), sdk.Then(in, hare)}, c.opts...)
			})
			if winner := sdktest.Run(t, race, 0); winner != "hare" || finished.Load() != c.finishes {
				t.Errorf("%s won, and the loser finished: %v", winner, finished.Load())
			}
		})
	}
}

// TestThenSettled_TheJobGoesOn after a task that is dead, and its error is a value that decides.
func TestThenSettled_TheJobGoesOn(t *testing.T) {
	half := sdk.NewTask("half", func(_ context.Context, n int) (int, error) {
		if n%2 != 0 {
			return 0, sdk.Permanent(errors.New("odd"))
		}
		return n / 2, nil
	})
	tell := sdk.NewTask("tell", func(_ context.Context, s sdk.Settled[int]) (string, error) {
		if s.Error != nil {
			return "no: " + s.Error.Message, nil
		}
		return "half is " + string(rune('0'+s.Value)), nil
	})
	w := sdk.NewWorkflow("w", func(n sdk.Ref[int]) sdk.Ref[sdk.Pair[sdk.Settled[int], string]] {
		s := sdk.ThenSettled(n, half)
		return sdk.Zip(s, sdk.Then(s, tell))
	})
	if out := sdktest.Run(t, w, 8); out.Second != "half is 4" || out.First.Value != 4 {
		t.Errorf("%+v", out)
	}
	if out := sdktest.Run(t, w, 7); out.Second != "no: odd" || out.First.Error == nil {
		t.Errorf("%+v", out)
	}
	alone := sdk.NewWorkflow("alone", func(n sdk.Ref[int]) sdk.Ref[sdk.Settled[int]] { return sdk.ThenSettled(n, half) })
	if out := sdktest.Run(t, alone, 8); out.Value != 4 {
		t.Errorf("%+v", out)
	}
}

func TestTolerateShare_TheBudgetGrowsWithTheList(t *testing.T) {
	picky := sdk.NewTask("picky", func(_ context.Context, bad bool) (int, error) {
		if bad {
			return 0, sdk.Permanent(errors.New("bad item"))
		}
		return 1, nil
	})
	flow := sdk.NewWorkflow("mostly", func(list sdk.Ref[[]bool]) sdk.Ref[int] {
		return sdk.Fold(sdk.Each(list, picky, sdk.TolerateShare(0.1), sdk.Tolerate(1)), sum)
	})
	synctest.Test(t, func(t *testing.T) {
		c := sdktest.NewCluster(t, 1)
		c.StartWorker(sdk.WorkerConfig{}, flow)
		for _, one := range []struct{ items, bad, want int }{{30, 3, 27}, {30, 4, 0}, {29, 3, 0}, {5, 1, 4}, {5, 2, 0}} {
			list := make([]bool, one.items)
			for i := range one.bad {
				list[i] = true
			}
			got, err := await(t, must(flow.Submit(t.Context(), c.Client(), list))(t))
			if got != one.want || errors.Is(err, sdk.ErrJobFailed) != (one.want == 0) {
				t.Errorf("%+v: %d, %v", one, got, err)
			}
		}
	})
}

// The other worker runs the speculative attempt, and the first attempt is canceled.
func TestCopySlow_AnItemThatHangsHoldsNobodyUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := sdktest.NewCluster(t, 3)
		var began atomic.Int32
		ended := make(chan error, 1)
		twice := sdk.NewTask("twice", func(ctx context.Context, n int) (int, error) {
			if n == 7 && began.Add(1) == 1 {
				<-ctx.Done()
				ended <- context.Cause(ctx)
				return 0, ctx.Err()
			}
			time.Sleep(100 * time.Millisecond)
			return 2 * n, nil
		})
		flow := sdk.NewWorkflow("flow", func(in sdk.Ref[[]int]) sdk.Ref[[]int] { return sdk.Each(in, twice) }, sdk.CopySlow())
		for range 2 {
			c.StartWorker(sdk.WorkerConfig{}, flow)
		}
		start := time.Now()
		job, err := flow.Submit(t.Context(), c.Client(), []int{5, 6, 7, 8})
		if err != nil {
			t.Fatal(err)
		}
		got, err := job.Await(t.Context())
		if err != nil || !slices.Equal(got, []int{10, 12, 14, 16}) {
			t.Fatalf("%v, %v", got, err)
		}
		if took := time.Since(start); took > 5*time.Second {
			t.Errorf("the job took %v", took)
		}
		if cause := <-ended; !errors.Is(cause, sdk.ErrJobCanceled) {
			t.Errorf("the first attempt ends with %v", cause)
		}
	})
}

// TestDelay_KeepsTimeOverAFailover: a step waits without a worker, and the next leader keeps the time.
func TestDelay_KeepsTimeOverAFailover(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		delay := sdktest.Sized(2*time.Minute, 10*time.Minute)
		c := sdktest.NewCluster(t, 3)
		now := sdk.NewTask("now", func(context.Context, time.Time) (time.Time, error) { return time.Now(), nil })
		since := sdk.NewTask("since", func(_ context.Context, then time.Time) (time.Duration, error) { return time.Since(then), nil })
		remind := sdk.NewWorkflow("remind", func(in sdk.Ref[time.Time]) sdk.Ref[time.Duration] {
			return sdk.Then(sdk.Then(in, now), since, sdk.Delay(delay))
		})
		w := c.StartWorker(sdk.WorkerConfig{}, remind)
		job, err := remind.Submit(t.Context(), c.Client(), time.Time{})
		if err != nil {
			t.Fatal(err)
		}
		time.Sleep(delay / 10)
		w.Isolate()
		time.Sleep(delay / 2)
		c.KillLeader()
		c.StartWorker(sdk.WorkerConfig{}, remind)
		waited, err := job.Await(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		if waited < delay || waited > delay+10*time.Second {
			t.Errorf("the step began after %v, want %v", waited, delay)
		}
	})
}

// TestDelayUntil_GoesByADateThatATaskReturns, and survives a failover.
func TestDelayUntil_GoesByADateThatATaskReturns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := sdktest.NewCluster(t, 3)
		date := sdk.NewTask("date", func(_ context.Context, d time.Duration) (time.Time, error) { return time.Now().Add(d), nil })
		late := sdk.NewTask("late", func(_ context.Context, at time.Time) (time.Duration, error) { return time.Since(at), nil })
		trip := sdk.NewWorkflow("trip", func(in sdk.Ref[time.Duration]) sdk.Ref[time.Duration] {
			at := sdk.Then(in, date)
			return sdk.Then(at, late, sdk.DelayUntil(at))
		})
		c.StartWorker(sdk.WorkerConfig{}, trip)
		job, err := trip.Submit(t.Context(), c.Client(), 72*time.Hour)
		if err != nil {
			t.Fatal(err)
		}
		time.Sleep(24 * time.Hour)
		c.KillLeader()
		if by, err := job.Await(t.Context()); err != nil || by < 0 || by > 10*time.Second {
			t.Errorf("the step began %v after the date, %v", by, err)
		}
	})
}
