package sdktest_test

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/durable"
	"github.com/fanfold/fanfold/sdk/sdktest"
)

func TestShutdown_KeepsTheLeaseOfATaskThatMustNotOverlap(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := sdktest.NewCluster(t, 3)
		var starts atomic.Int32
		large := strings.Repeat("x", 300_000)
		payout := sdk.NewTask("payout", func(context.Context, int) (string, error) {
			starts.Add(1)
			time.Sleep(time.Minute)
			return large, nil
		}, sdk.NoRetry())
		own := c.NewClient("old")
		var warnings strings.Builder
		worker := sdk.NewWorker(own, sdk.WorkerConfig{Logger: slog.New(slog.NewTextHandler(&warnings, &slog.HandlerOptions{Level: slog.LevelWarn}))})
		worker.Register(payout)
		job, err := payout.Submit(t.Context(), c.Client(), 1, sdk.Unique(sdk.UniqueConfig{}))
		if err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		began := time.Now()
		if err := errors.Join(worker.Run(ctx), own.Close()); err != nil || time.Since(began) != 26*time.Second {
			t.Errorf("Run has returned %v after %v", err, time.Since(began))
		}
		if first, _, _ := strings.Cut(warnings.String(), "\n"); !strings.Contains(first, "waits for") || !strings.Contains(first, job.ID()) {
			t.Errorf("the drain has logged %q", first)
		}
		if _, err := payout.Submit(t.Context(), own, 2); !errors.Is(err, sdk.ErrClosed) {
			t.Errorf("the closed client answers %v", err)
		}
		c.StartWorker(sdk.WorkerConfig{}, payout)
		c.KillLeader()
		if got, err := job.Await(t.Context()); err != nil || got != large || starts.Load() != 1 {
			t.Errorf("%d starts, a result of %d bytes, %v", starts.Load(), len(got), err)
		}
		time.Sleep(time.Second) // for the goodbye
	})
}

// Assignments that cross a worker's drain or goodbye have not started, and must survive.
func TestAtMostOnce_SurvivesGracefulDeploys(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := sdktest.NewCluster(t, 1)
		var starts [200]atomic.Int32
		progress := make(chan struct{}, 2*len(starts))
		once := sdk.NewTask("once", func(ctx context.Context, i int) (int, error) {
			starts[i].Add(1)
			progress <- struct{}{}
			if i == 0 {
				time.Sleep(18 * time.Second)
			}
			return i, ctx.Err()
		}, sdk.AtMostOnce())
		inputs := make([]int, len(starts))
		for i := range inputs {
			inputs[i] = i
		}
		jobs, err := sdk.SubmitBatch(t.Context(), c.Client(), once, inputs)
		if err != nil {
			t.Fatal(err)
		}
		for started := 0; started < len(starts); {
			w := c.StartWorker(sdk.WorkerConfig{}, once)
			select {
			case <-progress:
			case <-time.After(time.Minute):
				t.Fatalf("only %d tasks have started", started)
			}
			w.Stop()
			for started++; len(progress) > 0; started++ {
				<-progress
			}
		}
		for i, job := range jobs {
			if _, err := job.Await(t.Context()); err != nil || starts[i].Load() != 1 {
				t.Errorf("task %d has started %d times: %v", i, starts[i].Load(), err)
			}
		}
	})
}

func TestFunctions_ARefundWaitsForTheChargeOfAWorkerThatIsCutOff(t *testing.T) {
	for _, how := range []string{"step", "step after a wait", "call", "no compensation"} {
		t.Run(how, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := sdktest.NewCluster(t, 1)
				events := make(chan string, 10)
				work := func(ctx context.Context, _ int) (int, error) {
					events <- "start"
					select {
					case <-ctx.Done():
						events <- "stop"
					case <-time.After(30 * time.Second):
						events <- "charge"
					}
					return 0, ctx.Err()
				}
				charge := sdk.NewTask("charge", work)
				refund := sdk.NewTask("refund", func(context.Context, int) (int, error) { events <- "refund"; return 0, nil })
				order := durable.Define("order", func(ctx context.Context, _ int) (int, error) {
					if how != "no compensation" && how != "call" {
						durable.CompensateWithKey(ctx, "charge", refund, func(string) int { return 0 })
					}
					switch how {
					case "call":
						return durable.Call(ctx, sdk.WithUndo(charge, sdk.Declare[sdk.Undo[int, int], int]("void")), 0)
					case "step after a wait":
						durable.Sleep(ctx, time.Second)
					}
					return durable.Step(ctx, "charge", func(ctx context.Context) (int, error) { return work(ctx, 0) })
				})
				w := c.StartWorker(sdk.WorkerConfig{}, order, charge)
				void := sdk.NewTask("void", func(ctx context.Context, _ sdk.Undo[int, int]) (int, error) {
					return refund.Func()(ctx, 0)
				})
				c.StartWorker(sdk.WorkerConfig{}, refund, void)
				job, err := order.Submit(t.Context(), c.Client(), 0)
				if err != nil {
					t.Fatal(err)
				}
				<-events
				c.Cut(w.Host, c.Leader())
				if err := c.Client().Cancel(t.Context(), job.ID(), ""); err != nil {
					t.Fatal(err)
				}
				time.Sleep(40 * time.Second)
				var got []string
				for len(events) > 0 {
					got = append(got, <-events)
				}
				want := []string{"stop", "refund"}
				if how == "no compensation" {
					want = []string{"charge"}
				}
				if !slices.Equal(got, want) {
					t.Errorf("the events are %q, want %q", got, want)
				}
			})
		})
	}
}

func TestCluster_ServesThoseWhoCannotReachTheLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := sdktest.NewCluster(t, 3)
		nap := sdk.NewTask("nap", func(ctx context.Context, d time.Duration) (bool, error) {
			time.Sleep(d)
			return true, ctx.Err()
		})
		w, client := c.StartWorker(sdk.WorkerConfig{}, nap), c.NewClient("app")
		long, err := nap.Submit(t.Context(), client, 40*time.Second, sdk.Unique(sdk.UniqueConfig{}))
		if err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Second)
		for _, host := range []string{w.Host, "app", "new"} {
			c.Cut(host, c.Leader())
		}
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		for i, client := range []*sdk.Client{client, c.NewClient("new")} {
			job, err := nap.Submit(ctx, client, time.Duration(i))
			if err == nil {
				_, err = job.Await(ctx)
			}
			if err != nil {
				t.Fatalf("client %d: %v", i, err)
			}
		}
		if _, err := long.Await(t.Context()); err != nil || !slices.Equal(attemptsOf(t, client, long.ID()), []string{"SUCCESS"}) {
			t.Errorf("the running task has the attempts %q: %v", attemptsOf(t, client, long.ID()), err)
		}
	})
}

func TestClient_WithShortDeadlinesLeavesAnUnreachableLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := sdktest.NewCluster(t, 3)
		task := sdk.NewTask("t", func(_ context.Context, n int) (int, error) { return n, nil })
		client := c.NewClient("app")
		if _, err := task.Submit(t.Context(), client, 0); err != nil {
			t.Fatal(err)
		}
		c.Cut("app", c.Leader())
		for n := range 8 {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			_, err := task.Submit(ctx, client, n)
			cancel()
			if err != nil && n >= 4 {
				t.Errorf("call %d: %v", n, err)
			}
		}
	})
}

func TestAtMostOnce_OfAMergeTaskAppliesToItsFold(t *testing.T) {
	leaf := sdk.NewTask("leaf", func(_ context.Context, items []int) (int, error) { return len(items), nil })
	merge := sdk.NewTask("merge", func(ctx context.Context, _ []int) (int, error) {
		if sdk.Info(ctx).Attempt == 1 {
			return 0, errors.New("the first attempt fails")
		}
		return 0, nil
	}, sdk.AtMostOnce())
	w := sdk.NewWorkflow("w", func(in sdk.Ref[[]int]) sdk.Ref[int] { return sdk.FoldTo(in, leaf, merge) })
	var failed *sdk.JobError
	if _, err := sdktest.Try(t, w, make([]int, 300)); !errors.As(err, &failed) {
		t.Errorf("got %v, want the first attempt's error", err)
	}
}
