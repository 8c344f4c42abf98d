package bench

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/fanfold/fanfold/sdk"
)

const manyChains = 200

// chain measures workflows of ten sequential steps: submitted together, awaited by concurrent
// clients, and one at a time.
func chain(ctx context.Context, m *machine) ([]Value, error) {
	m.startWorker(ctx)
	many, err := durations(m.Span/4, func() (time.Duration, error) {
		first, inputs := m.newIDs(manyChains), make([]Item, manyChains)
		for i := range inputs {
			inputs[i] = padded(Item{ID: i, Chain: first + i}, m.Payload)
		}
		return m.timeWork(ctx, manyChains*chainSteps, manyChains, func() error {
			_, err := sdk.SubmitBatch(ctx, m.client, tenSteps, inputs)
			return err
		})
	})
	if err != nil {
		return nil, err
	}
	between := m.times.takeSteps()

	awaited, err := m.awaitedChains(ctx, m.Span/4)
	if err != nil {
		return nil, err
	}
	m.times.takeSteps()

	whole, err := durations(m.Span/8, func() (time.Duration, error) { return m.timeChain(ctx, m.newIDs(1)) })
	if err != nil {
		return nil, err
	}
	alone := m.times.takeSteps()
	return []Value{
		{"200 chains of 10", quantile(many, 0.5) / 1000, "s"},
		{"200 chains of 10, step to step p50", quantile(between, 0.5), "ms"},
		{"a chain for each client, awaited", awaited, "steps/s"},
		{"one chain alone, step to step p50", quantile(alone, 0.5), "ms"},
		{"one chain alone, step to step p99", quantile(alone, 0.99), "ms"},
		{"one chain alone, submit to result per step", quantile(whole, 0.5) / chainSteps, "ms"},
	}, nil
}

// awaitedChains returns the steps per second while every client submits a chain, awaits it and
// repeats.
func (m *machine) awaitedChains(ctx context.Context, span time.Duration) (float64, error) {
	var chains atomic.Int64
	started := time.Now()
	group, inner := errgroup.WithContext(ctx)
	for range m.Clients {
		id := m.newIDs(1)
		group.Go(func() error {
			return repeat(span, func() (time.Duration, error) {
				chains.Add(1)
				return m.timeChain(inner, id)
			})
		})
	}
	err := group.Wait()
	return rate(int(chains.Load())*chainSteps, time.Since(started)), err
}

func (m *machine) timeChain(ctx context.Context, id int) (time.Duration, error) {
	started := time.Now()
	job, err := tenSteps.Submit(ctx, m.client, padded(Item{Chain: id}, m.Payload))
	if err != nil {
		return 0, err
	}
	last, err := job.Await(ctx)
	if err == nil && last.Step != chainSteps {
		err = fmt.Errorf("a chain of %d steps counted %d", chainSteps, last.Step)
	}
	return time.Since(started), err
}

// mapReduce measures a map and the fold over it.
func mapReduce(ctx context.Context, m *machine) ([]Value, error) {
	m.startWorker(ctx)
	small, err := durations(m.Span/4, func() (time.Duration, error) { return m.timeMap(ctx, 1000) })
	if err != nil {
		return nil, err
	}
	large, err := durations(m.Span/2, func() (time.Duration, error) { return m.timeMap(ctx, 10_000) })
	if err != nil {
		return nil, err
	}
	return []Value{
		{"map of 1,000 and fold", quantile(small, 0.5) / 1000, "s"},
		{"map of 10,000 and fold", quantile(large, 0.5) / 1000, "s"},
	}, nil
}

func (m *machine) timeMap(ctx context.Context, n int) (time.Duration, error) {
	started := time.Now()
	job, err := mapAndFold.Submit(ctx, m.client, plan{N: n, Bytes: m.Payload})
	if err != nil {
		return 0, err
	}
	got, err := job.Await(ctx)
	if err != nil {
		return 0, err
	}
	if got != n {
		return 0, fmt.Errorf("the fold of %d items counted %d", n, got)
	}
	return time.Since(started), nil
}
