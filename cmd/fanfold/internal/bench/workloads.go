package bench

import (
	"cmp"
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/fanfold/fanfold/cmd/fanfold/internal/resourceusage"
	"github.com/fanfold/fanfold/sdk"
)

// batchSize is the number of tasks in a batch.
const batchSize = 1000

// submit measures how fast the cluster accepts tasks while no worker runs.
func submit(ctx context.Context, m *machine) ([]Value, error) {
	started := time.Now()
	var submitted atomic.Int64
	group, inner := errgroup.WithContext(ctx)
	for range m.Clients {
		group.Go(func() error {
			for time.Since(started) < m.Span {
				id := int(submitted.Add(1))
				if _, err := noop.Submit(inner, m.client, padded(Item{ID: id}, m.Payload)); err != nil {
					return err
				}
			}
			return nil
		})
	}
	if err := group.Wait(); err != nil {
		return nil, err
	}
	singles := rate(int(submitted.Load()), time.Since(started))

	started = time.Now()
	n := 0
	for n == 0 || time.Since(started) < m.Span/2 {
		if err := preload(ctx, m, n, batchSize); err != nil {
			return nil, err
		}
		n += batchSize
	}
	return []Value{
		{"single submits", singles, "tasks/s"},
		{"bulks of 1,000", rate(n, time.Since(started)), "tasks/s"},
	}, nil
}

// preload submits n noop tasks in batches, with IDs that start at first.
func preload(ctx context.Context, m *machine, first, n int) error {
	return preloadOf(ctx, m, noop, first, n)
}

// preloadOf is like preload, with a given task and submit options.
func preloadOf(ctx context.Context, m *machine, task *sdk.Task[Item, Done], first, n int, opts ...sdk.SubmitOption) error {
	for at := 0; at < n; at += batchSize {
		items := make([]Item, min(batchSize, n-at))
		for i := range items {
			items[i] = padded(Item{ID: first + at + i}, m.Payload)
		}
		if _, err := sdk.SubmitBatch(ctx, m.client, task, items, opts...); err != nil {
			return err
		}
	}
	return nil
}

// drain measures how fast a worker finishes tasks that are already queued.
func drain(ctx context.Context, m *machine) ([]Value, error) {
	tasks := cmp.Or(m.Tasks, 20_000)
	var rates []float64
	var cpu float64
	err := repeat(m.Span/2, func() (time.Duration, error) {
		if err := preload(ctx, m, m.newIDs(tasks), tasks); err != nil {
			return 0, err
		}
		before := m.cpu()
		span, err := m.drainAll(ctx, tasks)
		if err != nil {
			return 0, err
		}
		rates, cpu = append(rates, rate(tasks, span)), cpu+m.cpu()-before
		return span, m.stopWorker()
	})
	if err != nil {
		return nil, err
	}
	values := []Value{{"drain", median(rates), "tasks/s"}}
	if resourceusage.Available() {
		values = append(values, Value{"server CPU per task", cpu / float64(tasks*len(rates)) * 1e6, "us"})
	}
	return values, nil
}

// drainAll starts the worker, and returns the time until that many more tasks have succeeded.
func (m *machine) drainAll(ctx context.Context, tasks int) (time.Duration, error) {
	return m.timeWork(ctx, tasks, tasks, func() error {
		m.startWorker(ctx)
		return nil
	})
}

const smallBacklog = 10_000

// backlog measures whether a large backlog costs memory or speed. It drains 10,000 tasks from an
// otherwise empty queue, and then 10,000 from the front of a large backlog.
func backlog(ctx context.Context, m *machine) ([]Value, error) {
	tasks := cmp.Or(m.Tasks, 1_000_000)
	if err := preload(ctx, m, 0, smallBacklog); err != nil {
		return nil, err
	}
	alone, err := m.drainAll(ctx, smallBacklog)
	if err != nil {
		return nil, err
	}
	if err := m.stopWorker(); err != nil {
		return nil, err
	}
	m.Note("submitting %d tasks", tasks)
	started := time.Now()
	if err := preload(ctx, m, smallBacklog, tasks); err != nil {
		return nil, err
	}
	submitting := time.Since(started)
	waiting, anonymous := m.rss(resourceusage.RSS), m.rss(resourceusage.AnonRSS)
	m.Note("draining")
	all, err := m.progress(ctx)
	if err != nil {
		return nil, err
	}
	first, err := m.drainAll(ctx, min(tasks, smallBacklog))
	if err != nil {
		return nil, err
	}
	started = time.Now()
	if err := m.await(ctx, all.plus(tasks, tasks)); err != nil {
		return nil, err
	}
	rest := time.Since(started)
	return []Value{
		{"drain of 10,000, nothing else waiting", rate(smallBacklog, alone), "tasks/s"},
		{"submit of the backlog", rate(tasks, submitting), "tasks/s"},
		{"drain of 10,000, the backlog behind them", rate(min(tasks, smallBacklog), first), "tasks/s"},
		{"drain of the rest", rate(max(tasks-smallBacklog, 1), rest), "tasks/s"},
		{"resident size with the backlog waiting", waiting, "MiB"},
		{"of that, without pages of files (the log is mapped)", anonymous, "MiB"},
	}, nil
}

const (
	closedRounds = 500
	openRate     = 200 // tasks per second
)

// latency measures two latencies: from submit to result with one task at a time (closed loop), and
// from submit to the end of the handler at a steady rate (open loop).
func latency(ctx context.Context, m *machine) ([]Value, error) {
	m.startWorker(ctx)
	var closed []time.Duration
	for range closedRounds {
		started := time.Now()
		job, err := noop.Submit(ctx, m.client, padded(Item{ID: m.newIDs(1)}, m.Payload))
		if err != nil {
			return nil, err
		}
		if _, err := job.Await(ctx); err != nil {
			return nil, err
		}
		closed = append(closed, time.Since(started))
	}
	open, err := m.openLoop(ctx)
	if err != nil {
		return nil, err
	}
	return []Value{
		{"closed p50", quantile(closed, 0.5), "ms"}, {"closed p99", quantile(closed, 0.99), "ms"},
		{"open 200/s p50", quantile(open, 0.5), "ms"}, {"open 200/s p99", quantile(open, 0.99), "ms"},
	}, nil
}

func (m *machine) openLoop(ctx context.Context) ([]time.Duration, error) {
	group, inner := errgroup.WithContext(ctx)
	ticker := time.NewTicker(time.Second / openRate)
	defer ticker.Stop()
	tasks := max(int(m.Span.Seconds()*openRate), 1)
	first := m.newIDs(tasks)
	m.times.recordEnds()
	before, err := m.progress(ctx)
	if err != nil {
		return nil, err
	}
	submitted := make([]time.Time, tasks)
	for i := range tasks {
		submitted[i] = time.Now()
		group.Go(func() error {
			_, err := noop.Submit(inner, m.client, padded(Item{ID: first + i}, m.Payload))
			return err
		})
		select {
		case <-inner.Done():
			return nil, group.Wait()
		case <-ticker.C:
		}
	}
	if err := group.Wait(); err != nil {
		return nil, err
	}
	if err := m.await(ctx, before.plus(tasks, tasks)); err != nil {
		return nil, err
	}
	spans := make([]time.Duration, tasks)
	for i := range spans {
		end, ok := m.times.endOf(first + i)
		if !ok {
			return nil, fmt.Errorf("task %d finished without running its handler", i)
		}
		spans[i] = end.Sub(submitted[i])
	}
	return spans, nil
}
