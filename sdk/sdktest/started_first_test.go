package sdktest_test

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fanfold/fanfold/jepsen-lite/testrun"
	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/durable"
	"github.com/fanfold/fanfold/sdk/sdktest"
)

func clusterWithOrder(t *testing.T, order sdk.QueueOrder) *sdktest.Cluster {
	c := sdktest.NewCluster(t, 1)
	if err := c.Client().SetQueue(t.Context(), "default", sdk.QueueSettings{Order: order}); err != nil {
		t.Fatal(err)
	}
	return c
}

// stepBacklog is a backlog of jobs with five steps, on eight slots.
type stepBacklog struct {
	shape    string
	order    sdk.QueueOrder
	jobs     int
	stepTime time.Duration

	mu                        sync.Mutex
	halfDone, peak, succeeded int
}

func (b *stepBacklog) step(k int) (int, error) {
	time.Sleep(b.stepTime)
	b.mu.Lock()
	defer b.mu.Unlock()
	switch k {
	case 0:
		b.halfDone++
		b.peak = max(b.peak, b.halfDone)
	case 4:
		b.halfDone--
	}
	return 0, nil
}

func (b *stepBacklog) run(t *testing.T, opts ...sdk.SubmitOption) {
	var tasks []*sdk.Task[int, int]
	for k := range 5 {
		step := func(context.Context, int) (int, error) { return b.step(k) }
		tasks = append(tasks, sdk.NewTask(fmt.Sprint("s", k), step))
	}
	chain := sdk.NewWorkflow("chain", func(n sdk.Ref[int]) sdk.Ref[int] {
		for _, task := range tasks {
			n = sdk.Then(n, task)
		}
		return n
	})
	function := durable.Define("function", func(ctx context.Context, _ int) (_ int, err error) {
		for k := 0; k < len(tasks) && err == nil; k++ {
			if b.shape == "steps" {
				_, err = durable.Step(ctx, tasks[k].Name(), func(context.Context) (int, error) { return b.step(k) })
			} else {
				_, err = durable.Call(ctx, tasks[k], 0)
			}
		}
		return 0, err
	})
	unit := chain
	if b.shape != "chain" && b.shape != "child chains" {
		unit = sdk.NewWorkflow("caller", func(n sdk.Ref[int]) sdk.Ref[int] { return sdk.Then(n, function) })
	}
	parent := sdk.NewWorkflow("parent", func(all sdk.Ref[[]int]) sdk.Ref[[]int] { return sdk.EachJob(all, unit) })
	synctest.Test(t, func(t *testing.T) {
		c, ctx := clusterWithOrder(t, b.order), t.Context()
		// Functions take no simulated time, so the worker would prefetch the whole backlog.
		c.StartWorker(sdk.WorkerConfig{Queues: map[string]int{"default": 8}, Prefetch: sdk.NoPrefetch}, chain, function)
		inputs := make([]int, b.jobs)
		if b.shape == "child chains" || b.shape == "child calls" {
			j, err := parent.Submit(ctx, c.Client(), inputs)
			if err != nil {
				t.Fatal(err)
			}
			results, err := j.Await(ctx)
			if err != nil {
				t.Fatal(err)
			}
			b.succeeded = len(results)
			return
		}
		jobs, err := sdk.SubmitBatch(ctx, c.Client(), unit, inputs, opts...)
		if err != nil {
			t.Fatal(err)
		}
		for _, j := range jobs {
			if _, err := j.Await(ctx); err == nil {
				b.succeeded++
			}
		}
		time.Sleep(b.stepTime) // lets the handlers of expired jobs return
	})
	t.Logf("%s, %s: %d of %d succeeded, %d half done at once", b.shape, b.order, b.succeeded, b.jobs, b.peak)
}

func TestStartedFirst_FewJobsAreHalfDone(t *testing.T) {
	testrun.Slow(t)
	const jobs = 32
	for _, shape := range []string{"chain", "calls", "child chains", "child calls"} {
		b := &stepBacklog{shape: shape, order: sdk.OrderStartedFirst, jobs: jobs, stepTime: 10 * time.Millisecond}
		b.run(t)
		if b.peak > 16 || b.succeeded != jobs {
			t.Errorf("%s: want all to succeed, with at most two for each slot half done at once", shape)
		}
	}
}

func TestStartedFirst_JobsMeetTheirTimeout(t *testing.T) {
	testrun.Slow(t)
	succeeding := func(shape string, order sdk.QueueOrder) int {
		b := &stepBacklog{shape: shape, order: order, jobs: 32, stepTime: 500 * time.Millisecond}
		b.run(t, sdk.JobTimeout(7800*time.Millisecond))
		return b.succeeded
	}
	possible := succeeding("steps", sdk.OrderFIFO)
	if n := succeeding("chain", sdk.OrderFIFO); n > 0 || possible < 24 {
		t.Errorf("first in, first out, %d chains and %d functions succeed", n, possible)
	}
	for _, shape := range []string{"chain", "calls"} {
		if n := succeeding(shape, ""); n < possible*9/10 {
			t.Errorf("%s: %d jobs succeed, and %d with recorded steps", shape, n, possible)
		}
	}
}

func TestStartedFirst_OnlyCallsKeepAFunctionsPlace(t *testing.T) {
	testrun.Slow(t)
	echo := sdk.NewTask("echo", func(_ context.Context, n int) (int, error) { return n, nil })
	signal := sdk.NewSignal[int]("go")
	for _, c := range []struct {
		name  string
		keeps bool
		wait  func(ctx context.Context) error
	}{
		{name: "a call that wins a race", keeps: true, wait: func(ctx context.Context) error {
			durable.First(ctx, durable.Start(ctx, echo, 0), durable.After(ctx, time.Hour))
			return nil
		}},
		{name: "a timer", wait: func(ctx context.Context) error {
			durable.Sleep(ctx, 2*time.Second)
			return nil
		}},
		{name: "a signal", wait: func(ctx context.Context) error {
			_, err := durable.Receive(ctx, signal, time.Hour)
			return err
		}},
		{name: "continue-as-new", wait: func(ctx context.Context) error { return durable.Continue(ctx, 1) }},
		{name: "a loop of calls", wait: func(ctx context.Context) (err error) {
			for i := 0; i < 60 && err == nil; i++ {
				_, err = durable.Call(ctx, echo, i)
			}
			return err
		}},
	} {
		synctest.Test(t, func(t *testing.T) {
			const others = 10
			var ran atomic.Int64
			other := sdk.NewTask("other", func(context.Context, int) (int64, error) {
				time.Sleep(time.Second)
				return ran.Add(1), nil
			})
			function := durable.Define("f", func(ctx context.Context, run int) (_ int64, err error) {
				if run == 0 {
					err = c.wait(ctx)
				}
				return ran.Load(), err
			})
			cluster, ctx := clusterWithOrder(t, sdk.OrderStartedFirst), t.Context()
			j, err := function.Submit(ctx, cluster.Client(), 0)
			if err != nil {
				t.Fatal(err)
			}
			behind, err := sdk.SubmitBatch(ctx, cluster.Client(), other, make([]int, others))
			if err != nil {
				t.Fatal(err)
			}
			cluster.StartWorker(sdk.WorkerConfig{Queues: map[string]int{"default": 1}}, function, echo, other)
			if c.name == "a signal" {
				if _, err := behind[0].Await(ctx); err != nil {
					t.Fatal(err)
				}
				if err := signal.Send(ctx, cluster.Client(), sdk.ToJob(j.ID()), 1); err != nil {
					t.Fatal(err)
				}
			}
			if n, err := j.Await(ctx); err != nil || (n < others) != c.keeps {
				t.Errorf("%s: the function ended after %d of %d other jobs: %v", c.name, n, others, err)
			}
			if _, err := behind[others-1].Await(ctx); err != nil {
				t.Error(err)
			}
		})
	}
}
