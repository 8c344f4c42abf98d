package sdktest_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/durable"
	"github.com/fanfold/fanfold/sdk/sdktest"
)

// blockedRuns has a schedule with a run every 90 minutes. Its first run is the faulty one.
type blockedRuns struct {
	mu     sync.Mutex
	first  time.Time
	ticks  []time.Time
	report *sdk.Task[int, int]
}

var errBadRow = errors.New("a bad row")

// newBlockedRuns takes the outcome of an attempt of the first run, by the age of that run.
func newBlockedRuns(outcome func(age time.Duration) error) *blockedRuns {
	b := new(blockedRuns)
	b.report = sdk.NewTask("report", func(ctx context.Context, item int) (int, error) {
		b.mu.Lock()
		defer b.mu.Unlock()
		tick := sdk.Info(ctx).Tick
		if b.first.IsZero() {
			b.first = tick
		}
		if !slices.ContainsFunc(b.ticks, tick.Equal) {
			b.ticks = append(b.ticks, tick)
		}
		if tick.Equal(b.first) && item == 0 {
			return 0, outcome(time.Since(tick))
		}
		return 0, nil
	})
	return b
}

func TestSchedule_AFailingRunMakesWayForTheNext(t *testing.T) {
	type task = *sdk.Task[int, int]
	type ref = sdk.Ref[int]
	plain := func(name string) task {
		return sdk.NewTask(name, func(context.Context, int) (int, error) { return 0, nil })
	}
	release := sdk.NewTask("release", func(context.Context, sdk.Undo[int, int]) (int, error) { return 0, nil })
	reserve := sdk.WithUndo(plain("reserve"), release)
	items := sdk.NewTask("items", func(context.Context, int) ([]int, error) { return []int{1, 0, 2}, nil })
	sum := sdk.NewTask("sum", func(context.Context, []int) (int, error) { return 0, nil })
	only := func(name string, step task) *sdk.Workflow[int, int] {
		return sdk.NewWorkflow(name, func(in ref) ref { return sdk.Then(in, step) })
	}
	single := func(in ref, report task) ref { return sdk.Then(in, report) }
	// function runs before, and then calls the report.
	function := func(before func(context.Context)) func(ref, task) ref {
		return func(in ref, report task) ref {
			return sdk.Then(in, durable.Define("f", func(ctx context.Context, _ int) (int, error) {
				before(ctx)
				return durable.Call(ctx, report, 0)
			}))
		}
	}
	idle := durable.Define("idle", func(ctx context.Context, _ int) (int, error) {
		durable.Sleep(ctx, 24*time.Hour)
		return 0, nil
	})
	rateLimited := sdk.RateLimited(errBadRow, 10*time.Minute)
	between := func(err error) func(time.Duration) error {
		return func(age time.Duration) error {
			if age > 10*time.Minute && age < 70*time.Minute {
				return err
			}
			return errBadRow
		}
	}
	for name, c := range map[string]struct {
		shape   func(in ref, report task) ref
		outcome func(age time.Duration) error
		pause   bool // the queue, from minute 10 to minute 70 of the first run
		skips   bool
	}{
		"task": {shape: single},
		"more attempts than are kept": {shape: func(in ref, report task) ref {
			return sdk.Then(in, report, sdk.Retry(sdk.RetryPolicy{MaxAttempts: 1000, First: time.Minute, Factor: 1}))
		}},
		"map": {shape: func(in ref, report task) ref {
			return sdk.Then(sdk.Each(sdk.Then(in, items), report), sum)
		}},
		"child jobs": {shape: func(in ref, report task) ref {
			return sdk.Then(sdk.EachJob(sdk.Then(in, items), only("child", report)), sum)
		}},
		"call": {shape: function(func(context.Context) {})},
		"finally": {shape: func(in ref, report task) ref {
			sdk.Finally(in, plain("clean"))
			return sdk.Then(in, report)
		}},
		"compensation not reached": {shape: func(in ref, report task) ref {
			return sdk.Then(sdk.Then(in, report), reserve)
		}},
		"saga": {skips: true, shape: func(in ref, report task) ref {
			return sdk.Then(sdk.Then(in, reserve), report)
		}},
		"saga in a child": {skips: true, shape: func(in ref, report task) ref {
			return sdk.Then(sdk.ThenJob(in, only("child", reserve)), report)
		}},
		"saga in a call": {skips: true, shape: function(func(ctx context.Context) {
			_, _ = durable.Call(ctx, reserve, 0)
		})},
		"another call sleeps": {skips: true, shape: function(func(ctx context.Context) { durable.Start(ctx, idle, 0) })},
		"snoozes":             {skips: true, shape: single, outcome: between(sdk.Snooze(10 * time.Minute))},
		"rate limits":         {skips: true, shape: single, outcome: between(rateLimited)},
		"pause":               {skips: true, shape: single, pause: true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				if c.outcome == nil {
					c.outcome = between(errBadRow)
				}
				b := newBlockedRuns(c.outcome)
				flow := sdk.NewWorkflow("flow", func(in ref) ref { return c.shape(in, b.report) })
				cluster := sdktest.NewCluster(t, 1)
				client := cluster.Client()
				ctx := t.Context()
				units := []sdk.Registrable{flow, b.report, reserve, idle}
				cluster.StartWorker(sdk.WorkerConfig{}, units...)
				schedule := sdk.Schedule{Name: "s", Every: 90 * time.Minute, Start: time.Now().Add(time.Second)}
				failOn(t, flow.Schedule(ctx, client, 0, schedule))
				time.Sleep(10 * time.Minute)
				if c.pause {
					failOn(t, client.PauseQueue(ctx, "default"))
				}
				time.Sleep(time.Hour)
				failOn(t, client.ResumeQueue(ctx, "default"))
				time.Sleep(21 * time.Minute)

				status, err := client.GetSchedule(ctx, "s")
				failOn(t, err)
				b.mu.Lock()
				ticks := slices.Clone(b.ticks)
				b.mu.Unlock()
				if skipped := len(ticks) == 1; skipped != c.skips {
					t.Fatalf("the runs are %v, want the second skipped: %v", ticks, c.skips)
				}
				if c.skips {
					return
				}
				first := flow.Attach(client, status.Recent[len(status.Recent)-1].Job)
				_, err = first.Await(ctx)
				if !errors.Is(err, sdk.ErrJobFailed) || !strings.Contains(err.Error(), errBadRow.Error()) {
					t.Errorf("the first run has ended with %v, want a failure with its last error", err)
				}
				b.mu.Lock()
				b.first = time.Now() // the row is fixed
				b.mu.Unlock()
				failOn(t, first.Retry(ctx))
				_, err = first.Await(ctx)
				failOn(t, err)
			})
		})
	}
}

func failOn(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func TestDebounce_TheNewerInputIsProcessedLast(t *testing.T) {
	for name, c := range map[string]struct {
		takes    time.Duration // the older job's first attempt
		err      error
		canceled bool
	}{
		"running":     {takes: time.Minute},
		"in backoff":  {err: errBadRow, canceled: true},
		"fails later": {takes: time.Minute, err: sdk.RetryAfter(errBadRow, time.Hour), canceled: true},
		"snoozing":    {err: sdk.Snooze(time.Minute)},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var mu sync.Mutex
				var stored []string
				var first sync.Once
				store := sdk.NewTask("store", func(_ context.Context, value string) (_ string, err error) {
					var takes time.Duration
					first.Do(func() {
						takes = c.takes
						err = c.err
					})
					time.Sleep(takes)
					mu.Lock()
					defer mu.Unlock()
					if err == nil {
						stored = append(stored, value)
					}
					return value, err
				})
				cluster := sdktest.NewCluster(t, 1)
				cluster.StartWorker(sdk.WorkerConfig{}, store)
				debounced := sdk.Debounce("k", time.Second, time.Minute)
				submit := func(value string) *sdk.Job[string] {
					job, err := store.Submit(t.Context(), cluster.Client(), value, debounced)
					failOn(t, err)
					time.Sleep(5 * time.Second)
					return job
				}
				began := time.Now()
				older := submit("old")
				submit("new")
				newest := submit("newest")
				if !c.canceled {
					why, err := cluster.Client().Explain(t.Context(), newest.ID())
					failOn(t, err)
					if !strings.Contains(why.String(), older.ID()) {
						t.Errorf("the explanation is %q, want it to name the older job", why)
					}
				}
				_, err := newest.Await(t.Context())
				failOn(t, err)
				limit := 62 * time.Second // it starts as soon as the older job has finished
				if c.canceled {
					limit = 80 * time.Second
				}
				if took := time.Since(began); took > limit {
					t.Errorf("the newest job has finished after %v, want at most %v", took, limit)
				}
				_, err = older.Await(t.Context())
				if errors.Is(err, sdk.ErrJobCanceled) != c.canceled {
					t.Errorf("the older job has ended with %v, want canceled: %v", err, c.canceled)
				}
				mu.Lock()
				defer mu.Unlock()
				if stored[len(stored)-1] != "newest" {
					t.Errorf("the stored values are %q, want the newest last", stored)
				}
			})
		})
	}
}
