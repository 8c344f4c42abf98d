package bench

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/fanfold/fanfold/sdk"
)

const (
	// queuedSignals is how many signals are sent before the worker starts. It fills the job's
	// buffer.
	queuedSignals = 1000
	// liveSignals is how many more are sent while it runs.
	liveSignals = 3000
	// signalSenders is how many goroutines send them.
	signalSenders = 8
)

var tick = sdk.NewSignal[Item]("bench.tick")

// counted is the state of the counter workflow.
type counted struct {
	Count int  `json:"count"`
	More  bool `json:"more"`
}

// counter returns a workflow that handles one signal per run, and calls handled with the count so
// far.
func counter(handled func(count int)) *sdk.Workflow[counted, counted] {
	count := sdk.NewTask("bench.count", func(_ context.Context, in sdk.Pair[counted, sdk.Received[Item]]) (counted, error) {
		n := in.First.Count + 1
		handled(n)
		return counted{Count: n, More: n < queuedSignals+liveSignals}, nil
	})
	return sdk.NewWorkflow("bench.counter", func(state sdk.Ref[counted]) sdk.Ref[counted] {
		next := sdk.Then(sdk.Zip(state, sdk.AwaitSignal(state, tick)), count)
		sdk.Again(state, sdk.Pick(next, func(c *counted) *bool { return &c.More }), next)
		return next
	})
}

// signals measures one job that continues as new for each signal: first on a full buffer, then
// while senders keep it busy.
func signals(ctx context.Context, m *machine) ([]Value, error) {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Minute)
	defer cancel()
	began, drained := make(chan time.Time, 1), make(chan time.Time, 1)
	room := make(chan struct{}, queuedSignals) // a semaphore with one token per buffered signal
	workflow := counter(func(count int) {
		select {
		case <-room:
		default: // a repeated attempt
		}
		if at := map[int]chan time.Time{1: began, queuedSignals: drained}[count]; at != nil && len(at) == 0 {
			at <- time.Now()
		}
	})
	job, err := workflow.Submit(ctx, m.client, counted{})
	if err != nil {
		return nil, err
	}
	if err := m.sendSignals(ctx, job.ID(), queuedSignals, room); err != nil {
		return nil, err
	}
	m.startWorker(ctx, workflow)
	var first, live time.Time
	select {
	case live = <-drained:
		first = <-began
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	if err := m.sendSignals(ctx, job.ID(), liveSignals, room); err != nil {
		return nil, err
	}
	last, err := job.Await(ctx)
	if err != nil {
		return nil, err
	}
	if last.Count != queuedSignals+liveSignals {
		return nil, fmt.Errorf("the job counted %d of %d signals", last.Count, queuedSignals+liveSignals)
	}
	return []Value{
		{"1,000 queued signals, one job", (queuedSignals - 1) / live.Sub(first).Seconds(), "signals/s"},
		{"3,000 signals sent meanwhile", liveSignals / time.Since(live).Seconds(), "signals/s"},
	}, nil
}

// sendSignals sends n signals to a job, each after reserving room for it.
func (m *machine) sendSignals(ctx context.Context, job string, n int, room chan<- struct{}) error {
	var wg sync.WaitGroup
	errs := make([]error, signalSenders)
	for s := range signalSenders {
		wg.Go(func() {
			for i := s; i < n && errs[s] == nil; i += signalSenders {
				select {
				case room <- struct{}{}:
					errs[s] = tick.Send(ctx, m.client, sdk.ToJob(job), padded(Item{ID: i}, m.Payload))
				case <-ctx.Done():
					errs[s] = ctx.Err()
				}
			}
		})
	}
	wg.Wait()
	return errors.Join(errs...)
}
