package sdktest

import (
	"context"
	"flag"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fanfold/fanfold/jepsen-lite/testrun"
	"github.com/fanfold/fanfold/sdk"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
	"github.com/fanfold/fanfold/sdk/durable"
	"github.com/fanfold/fanfold/sdk/internal/invariants"
)

// largeCluster is NewCluster without the check of the whole state after each log entry.
func largeCluster(t *testing.T, nodes int) *Cluster {
	invariants.Skip = true
	t.Cleanup(func() { invariants.Skip = false })
	return NewCluster(t, nodes)
}

var sleepers = flag.Int("sleepers", 300, "how many functions sleep through a restart")

func TestFunctions_SleepThroughARestartOfEverything(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var before, after, inMemory atomic.Int64
		wake := sdk.NewSignal[int]("never")
		sleeper := durable.Define("sleeper", func(ctx context.Context, n int) (int, error) {
			inMemory.Add(1)
			defer inMemory.Add(-1)
			a, _ := durable.Step(ctx, "before", func(context.Context) (int, error) { before.Add(1); return n, nil })
			if n%2 == 0 {
				durable.Sleep(ctx, 24*time.Hour)
			} else {
				_, _ = durable.Receive(ctx, wake, 24*time.Hour)
			}
			return durable.Step(ctx, "after", func(context.Context) (int, error) { after.Add(1); return a + 1, nil })
		})
		c := largeCluster(t, 3)
		cfg := sdk.WorkerConfig{Queues: map[string]int{"default": 200}}
		worker := c.StartWorker(cfg, sleeper)
		inputs := make([]int, *sleepers)
		for i := range inputs {
			inputs[i] = i
		}
		jobs, err := sdk.SubmitBatch(t.Context(), c.Client(), sleeper, inputs)
		if err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Hour)
		var workers *apiv1.ListWorkersResponse
		err = c.Client().Call(t.Context(), func(ctx context.Context, api apiv1connect.FanfoldClient) (err error) {
			workers, err = api.ListWorkers(ctx, &apiv1.ListWorkersRequest{})
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
		if used := workers.Workers[0].Used[0].Slots; used != 0 || inMemory.Load() != 0 || before.Load() != int64(len(jobs)) {
			t.Errorf("%d functions sleep, with %d slots and %d goroutines", before.Load(), used, inMemory.Load())
		}
		if err := worker.Stop(); err != nil {
			t.Fatal(err)
		}
		for _, id := range c.Nodes() {
			c.Kill(id)
		}
		for _, id := range c.Nodes() {
			if err := c.Restart(id); err != nil {
				t.Fatal(err)
			}
		}
		c.StartWorker(cfg, sleeper)
		time.Sleep(22 * time.Hour)
		if after.Load() != 0 {
			t.Errorf("%d functions woke early", after.Load())
		}
		time.Sleep(time.Hour)
		for i, job := range jobs {
			if got, err := job.Await(t.Context()); got != i+1 || err != nil {
				t.Fatalf("sleeper %d returned %d, %v", i, got, err)
			}
		}
		if n := int64(len(jobs)); before.Load() != n || after.Load() != n {
			t.Errorf("the steps of %d functions ran %d and %d times", n, before.Load(), after.Load())
		}
	})
}

// Allocations stand for CPU time, which a test cannot assert. They count the nodes and the workers.
func TestFunctions_TenTimesTheStepsCostAtMostTwelveTimesAsMuch(t *testing.T) {
	cost := func(entries int) (allocations, passes uint64) {
		synctest.Test(t, func(t *testing.T) {
			var passed atomic.Uint64
			inc := sdk.NewTask("inc", func(_ context.Context, n int) (int, error) { return n + 1, nil })
			count := durable.Define("count", func(ctx context.Context, _ int) (n int, err error) {
				for n < entries && err == nil {
					passed.Add(1)
					switch n % 10 {
					case 0:
						n, err = durable.Call(ctx, inc, n)
					case 1:
						durable.Sleep(ctx, time.Millisecond)
						n++
					default:
						n, err = durable.Step(ctx, "inc", func(ctx context.Context) (int, error) { return n + 1, nil })
					}
				}
				return n, err
			})
			c := largeCluster(t, 1)
			for range 2 { // the function moves between them
				c.StartWorker(sdk.WorkerConfig{}, count, inc)
			}
			time.Sleep(time.Second)
			var start, end runtime.MemStats
			runtime.ReadMemStats(&start)
			job, err := count.Submit(t.Context(), c.Client(), 0)
			if err != nil {
				t.Fatal(err)
			}
			if got, err := job.Await(t.Context()); got != entries || err != nil {
				t.Fatalf("the function returned %d, %v", got, err)
			}
			runtime.ReadMemStats(&end)
			allocations, passes = end.Mallocs-start.Mallocs, passed.Load()
		})
		return allocations, passes
	}
	short := Sized(200, 1000)
	few, _ := cost(short)
	many, passes := cost(10 * short)
	t.Logf("%d entries: %d allocations; %d entries: %d allocations and %d passes through the loop", short, few, 10*short, many, passes)
	if many > 12*few || passes > uint64(2*10*short) {
		t.Error("the cost is more than linear")
	}
}

// A function that starts more calls than may run at once is held back, and one that records too
// much fails with advice.
func TestFunctions_Limits(t *testing.T) {
	testrun.Slow(t)
	synctest.Test(t, func(t *testing.T) {
		same := sdk.NewTask("same", func(_ context.Context, n int) (int, error) { return n, nil })
		wide := durable.Define("wide", func(ctx context.Context, n int) (sum int, _ error) {
			var all []*durable.Future[int]
			for i := range n {
				all = append(all, durable.Start(ctx, same, i))
			}
			values, err := durable.All(ctx, all...)
			for _, v := range values {
				sum += v
			}
			return sum, err
		})
		timers := durable.Define("timers", func(ctx context.Context, n int) (int, error) {
			for range n - 1 {
				durable.After(ctx, time.Hour)
			}
			durable.Sleep(ctx, time.Hour) // longer than the grace, so it is replayed
			return n, nil
		})
		var undone atomic.Int64
		undo := sdk.NewTask("undo", func(context.Context, int) (int64, error) { return undone.Add(1), nil })
		saga := durable.Define("saga", func(ctx context.Context, n int) (int, error) {
			for i := range n {
				durable.CompensateWithKey(ctx, "do", undo, func(string) int { return i })
				_, _ = durable.Step(ctx, "do", func(context.Context) (int, error) { return i, nil })
			}
			return n, nil
		})
		c := largeCluster(t, 1)
		c.StartWorker(sdk.WorkerConfig{}, wide, same, timers, saga, undo)
		run := func(f *sdk.Task[int, int], n int) (int, error) {
			job, err := f.Submit(t.Context(), c.Client(), n)
			if err != nil {
				t.Fatal(err)
			}
			return job.Await(t.Context())
		}
		if sum, err := run(wide, 1300); sum != 1300*1299/2 || err != nil {
			t.Errorf("1,300 calls: %d, %v", sum, err)
		}
		if n, err := run(timers, 25_000); n != 25_000 || err != nil {
			t.Errorf("25,000 entries: %d, %v", n, err)
		}
		held, err := timers.Submit(t.Context(), c.Client(), 25_001)
		if err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Minute)
		explanation, err := c.Client().Explain(t.Context(), held.ID())
		if err != nil || !strings.Contains(explanation.String(), "the journal is full, at 25000 entries") {
			t.Errorf("25,001 entries: %v, %v", explanation, err)
		}
		if n, err := run(saga, 1001); n != 1001 || err != nil || undone.Load() != 0 { // more than one page
			t.Errorf("1,001 compensations: %d, %v; %d have run", n, err, undone.Load())
		}
	})
}
