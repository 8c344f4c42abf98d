package bench

import (
	"context"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/fanfold/fanfold/sdk"
)

// timeline records task completions and latencies in consecutive time slices of equal width.
type timeline struct {
	begin time.Time
	width time.Duration

	mu    sync.Mutex
	ended []int             // number of tasks that finished in each slice
	spans [][]time.Duration // their latencies; the last slice also gets tasks that finished after it
}

func newTimeline(begin time.Time, width time.Duration, slices int) *timeline {
	return &timeline{begin: begin, width: width, ended: make([]int, slices), spans: make([][]time.Duration, slices)}
}

func (t *timeline) end() time.Time { return t.begin.Add(t.width * time.Duration(len(t.ended))) }

// add records a task in the slice in which it finished. Tasks that finish before the first slice
// are warm-up and are ignored. Tasks that finish after the last slice count toward its latency but
// not its rate, because dropping the slowest tasks would make the cluster look faster than it is.
func (t *timeline) add(started, ended time.Time) {
	if ended.Before(t.begin) {
		return
	}
	i := int(ended.Sub(t.begin) / t.width)
	t.mu.Lock()
	defer t.mu.Unlock()
	if i < len(t.ended) {
		t.ended[i]++
	}
	i = min(i, len(t.spans)-1)
	t.spans[i] = append(t.spans[i], ended.Sub(started))
}

// values returns the rate and latency quantiles of a slice, and frees its latencies.
func (t *timeline) values(slice int) Values {
	t.mu.Lock()
	spans, ended := t.spans[slice], t.ended[slice]
	t.spans[slice] = nil
	t.mu.Unlock()
	v := Values{keyRate: rate(ended, t.width)}
	if len(spans) > 0 {
		v[keyP50], v[keyP99] = quantile(spans, 0.5), quantile(spans, 0.99)
	}
	return v
}

// warmUp returns how long a load runs before a measurement of the given span starts.
func warmUp(span time.Duration) time.Duration { return min(span/4, 2*time.Second) }

// runClosedLoop runs concurrent clients until the timeline ends. Each client calls the given
// function in a loop, and the duration of each call is recorded in t.
func runClosedLoop(ctx context.Context, clients int, t *timeline, one func(ctx context.Context, client, i int) error) error {
	group, inner := errgroup.WithContext(ctx)
	end := t.end()
	for client := range clients {
		group.Go(func() error {
			for i := 0; ; i++ {
				started := time.Now()
				if !started.Before(end) {
					return nil
				}
				if err := one(inner, client, i); err != nil {
					return err
				}
				t.add(started, time.Now())
			}
		})
	}
	return group.Wait()
}

// closedLoop measures the load that most curves use: for m.Span, each client submits a task, awaits
// its result, and repeats. opts returns the submit options for a client's i-th task.
func (m *machine) closedLoop(ctx context.Context, clients, payload int, opts func(client, i int) []sdk.SubmitOption) (Values, error) {
	meter, err := m.meter(ctx)
	if err != nil {
		return nil, err
	}
	t := newTimeline(time.Now().Add(warmUp(m.Span)), m.Span, 1)
	err = runClosedLoop(ctx, clients, t, func(ctx context.Context, client, i int) error {
		return m.echo(ctx, payload, opts(client, i)...)
	})
	values := t.values(0)
	if meterErr := meter.read(ctx, values); err == nil {
		err = meterErr
	}
	return values, err
}

// echo submits one echo task and awaits its result.
func (m *machine) echo(ctx context.Context, payload int, opts ...sdk.SubmitOption) error {
	job, err := echo.Submit(ctx, m.client, randomItem(payload), opts...)
	if err != nil {
		return err
	}
	_, err = job.Await(ctx)
	return err
}

func noOptions(int, int) []sdk.SubmitOption { return nil }

// onQueue returns an opts function for closedLoop that sends every task to one queue.
func onQueue(name string) func(int, int) []sdk.SubmitOption {
	opts := []sdk.SubmitOption{sdk.Queue(name)}
	return func(int, int) []sdk.SubmitOption { return opts }
}
