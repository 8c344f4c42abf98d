package durable_test

import (
	"context"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/durable"
)

var (
	echoA = sdk.NewRequest[int, string]("a")
	echoB = sdk.NewRequest[int, string]("b")
)

// echoing is an entity that expects the requests 1, 2, 3 and so on, and replies with size bytes for each.
func echoing(size int, each func(ctx context.Context, n int)) *sdk.Task[int, int] {
	return durable.Define("echoing", func(ctx context.Context, n int) (int, error) {
		for range 50 {
			next := []*durable.Future[sdk.Received[int]]{
				durable.Next(ctx, echoA.Signal), durable.Next(ctx, echoB.Signal),
			}
			r, _ := next[durable.First(ctx, next[0], next[1], durable.After(ctx, time.Hour))].Get(ctx)
			n++
			if r.Value != n {
				return 0, errDeclined
			}
			if err := echoA.Reply(ctx, r, strings.Repeat("x", size+n)); err != nil {
				return 0, err
			}
			each(ctx, n)
		}
		return 0, durable.Continue(ctx, n)
	})
}

// buffer sends requests of both kinds in order, and counts the right replies.
func (w *world) buffer(job string, requests, size int) (replies *atomic.Int32, calls *sync.WaitGroup) {
	replies, calls = new(atomic.Int32), new(sync.WaitGroup)
	for n := 1; n <= requests; n++ {
		kind := []*sdk.Request[int, string]{echoA, echoA, echoB}[n%3]
		calls.Go(func() {
			if reply, err := kind.Call(w.ctx, w.Client(), sdk.ToJob(job), n); len(reply) != size+n {
				w.Errorf("request %d has a reply of %d bytes: %v", n, len(reply), err)
			}
			replies.Add(1)
		})
		time.Sleep(10 * time.Millisecond)
	}
	return replies, calls
}

func TestBatch_AnEntityTakesItsRequestsInOrderAndFewDispatches(t *testing.T) {
	for size, requests := range map[int]int{0: 120, 100 << 10: 16} {
		inWorld(t, func(w *world) {
			f := echoing(size, func(context.Context, int) {})
			_, calls := w.buffer(submit(w, f, 0).ID(), requests, size)
			var dispatches atomic.Int32
			count := func(ctx context.Context, input []byte, next sdk.Handler) ([]byte, error) {
				dispatches.Add(1)
				return next(ctx, input)
			}
			w.StartWorker(sdk.WorkerConfig{Interceptors: []sdk.Interceptor{count}}, f)
			calls.Wait()
			if n := int(dispatches.Load()); n > requests/3 {
				w.Errorf("%d requests took %d dispatches", requests, n)
			}
		})
	}
}

func TestBatch_IsCommittedBeforeAStepAndBeforeAHold(t *testing.T) {
	inWorld(t, func(w *world) {
		entity := func(poison int) *sdk.Task[int, int] {
			return echoing(0, func(ctx context.Context, n int) {
				if n == poison {
					panic("oops")
				}
				if n == 10 {
					_, _ = durable.Step(ctx, "look", func(ctx context.Context) (int, error) {
						w.note(ctx, "look")
						if count := w.journal(sdk.Info(ctx).Job).Count; count != 20 {
							w.Errorf("the step of the tenth request runs after %d entries", count)
						}
						return 0, nil
					})
				}
			})
		}
		job := submit(w, entity(15), 0)
		replies, calls := w.buffer(job.ID(), 20, 0)
		w.serve(entity(15))
		time.Sleep(200 * time.Millisecond)
		w.wantHeld(job.ID(), "oops")
		w.wantFindings(entity(15), "oops")
		if replies.Load() != 14 {
			w.Errorf("%d requests have replies, want the 14 before the one that holds the job", replies.Load())
		}
		w.serve(entity(0))
		calls.Wait()
		w.wantEffects("look")
	})
}

// Each of two functions is offered the same signals.
func TestBatch_ASignalGoesToOneOfTwoFunctions(t *testing.T) {
	inWorld(t, func(w *world) {
		sum := func(ctx context.Context, total int) (int, error) {
			for range 15 {
				n, _ := durable.Receive(ctx, proceed, 0)
				total += n
			}
			return total, nil
		}
		left, right := durable.Define("left", sum), durable.Define("right", sum)
		both := sdk.NewWorkflow("both", func(in sdk.Ref[int]) sdk.Ref[sdk.Pair[int, int]] {
			return sdk.Zip(sdk.Then(in, left), sdk.Then(in, right))
		})
		job := submit(w, both, 0)
		for bit := range 30 {
			w.send(job.ID(), 1<<bit)
		}
		w.serve(both)
		sums, err := job.Await(w.ctx)
		if err != nil || sums.First^sums.Second != 1<<30-1 {
			w.Errorf("the functions have received %b: %v", sums, err)
		}
	})
}
