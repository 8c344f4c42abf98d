package bench

import (
	"context"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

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
	for time.Since(started) < m.Span/2 {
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
