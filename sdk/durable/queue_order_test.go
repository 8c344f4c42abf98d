package durable_test

import (
	"context"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/fanfold/fanfold/jepsen-lite/testrun"
	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/durable"
)

// stage takes a second in the queue "work".
var stage = sdk.NewTask("stage", func(_ context.Context, n int) (int, error) {
	time.Sleep(time.Second)
	return n, nil
}, sdk.Queue("work"))

// calling returns a function that calls a task n times.
func calling(name string, task *sdk.Task[int, int], n int, opts ...sdk.TaskOption) *sdk.Task[int, int] {
	return durable.Define(name, func(ctx context.Context, _ int) (_ int, err error) {
		for i := 0; i < n && err == nil; i++ {
			_, err = durable.Call(ctx, task, i)
		}
		return 0, err
	}, opts...)
}

// serveInOrder starts a worker with two slots in each of two queues. Only the given ones serve
// started jobs first.
func (w *world) serveInOrder(queues []string, units ...sdk.Registrable) {
	for _, queue := range []string{"default", "work"} {
		if !slices.Contains(queues, queue) {
			w.must(w.Client().SetQueue(w.ctx, queue, sdk.QueueSettings{Order: sdk.OrderFIFO}))
		}
	}
	w.StartWorker(sdk.WorkerConfig{Queues: map[string]int{"default": 2, "work": 2}, Prefetch: sdk.NoPrefetch}, units...)
}

func (w *world) countSuccesses(jobs []*sdk.Job[int]) (n int) {
	for _, job := range jobs {
		if _, err := job.Await(w.ctx); err == nil {
			n++
		}
	}
	time.Sleep(time.Second) // lets the handlers of expired jobs return
	return n
}

// Two slots have time for 8 of the 16 jobs, if they waste none on the others.
func TestOrder_JobsMeetTheirTimeoutAcrossQueues(t *testing.T) {
	testrun.Slow(t)
	direct := calling("direct", stage, 4)
	once := calling("once", stage, 1)
	nested := calling("nested", once, 4)
	for name, c := range map[string]struct {
		function *sdk.Task[int, int]
		ordered  []string
		want     int
	}{
		"both queues":              {function: direct, ordered: []string{"default", "work"}, want: 8},
		"only that of the calls":   {function: direct, ordered: []string{"work"}, want: 8},
		"calls of a called one":    {function: nested, ordered: []string{"default", "work"}, want: 8},
		"only that of the callers": {function: direct, ordered: []string{"default"}, want: 0},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(w *world) {
				w.serveInOrder(c.ordered, direct, nested, once, stage)
				timeout := sdk.JobTimeout(20 * time.Second)
				jobs, err := sdk.SubmitBatch(w.ctx, w.Client(), c.function, make([]int, 16), timeout)
				w.must(err)
				if n := w.countSuccesses(jobs); n < c.want || (c.want == 0 && n > 0) {
					w.Errorf("%d jobs succeed, want %d", n, c.want)
				}
			})
		})
	}
}

// The first queue feeds the second as fast as that can work, with jobs that are all older than the
// direct task.
func TestOrder_ADirectTaskDoesNotWaitForAnotherQueuesBacklog(t *testing.T) {
	testrun.Slow(t)
	inWorld(t, func(w *world) {
		var prepared atomic.Int64
		prepare := sdk.NewTask("prepare", func(_ context.Context, n int) (int, error) {
			time.Sleep(time.Second)
			prepared.Add(1)
			return n, nil
		})
		flow := sdk.NewWorkflow("flow", func(n sdk.Ref[int]) sdk.Ref[int] {
			return sdk.Then(sdk.Then(sdk.Then(n, prepare), stage), stage)
		})
		w.serveInOrder([]string{"default", "work"}, flow, stage)
		jobs, err := sdk.SubmitBatch(w.ctx, w.Client(), flow, make([]int, 30))
		w.must(err)
		time.Sleep(3500 * time.Millisecond)
		wantResult(w, submit(w, stage, 7), 7)
		if n := prepared.Load(); n > 18 {
			w.Errorf("the direct task has waited until %d of 30 jobs had left the first queue", n)
		}
		w.countSuccesses(jobs)
	})
}

// The guide's advice for a lasting overload: twice as many jobs arrive as can be done.
func TestOrder_StartWithinShedsJobsThatStartInTheBusiestQueue(t *testing.T) {
	testrun.Slow(t)
	inWorld(t, func(w *world) {
		lookup := sdk.NewTask("lookup", func(_ context.Context, n int) (int, error) { return n, nil })
		f := durable.Define("f", func(ctx context.Context, _ int) (_ int, err error) {
			for _, task := range []*sdk.Task[int, int]{stage, lookup, stage, lookup, stage, stage} {
				if _, err := durable.Call(ctx, task, 0); err != nil {
					return 0, err
				}
			}
			return 0, nil
		}, sdk.Queue("work"))
		w.serveInOrder([]string{"default", "work"}, f, stage, lookup)
		var jobs []*sdk.Job[int]
		for range 30 {
			job, err := f.Submit(w.ctx, w.Client(), 0, sdk.JobTimeout(12*time.Second), sdk.StartWithin(3*time.Second))
			w.must(err)
			jobs = append(jobs, job)
			time.Sleep(time.Second)
		}
		if n := w.countSuccesses(jobs); n < 14 {
			w.Errorf("%d jobs succeed, and there is time for 15", n)
		}
	})
}
