package bench

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/fanfold/fanfold/sdk"
)

// variant is a drain with one feature enabled.
type variant struct {
	name   string
	before func(ctx context.Context, m *machine) error // both hooks may be nil
	submit func(ctx context.Context, m *machine, first, n int) error
	after  func(ctx context.Context, m *machine) error
}

// highLimits are checked for every task, but are too high to be reached.
var highLimits = []sdk.Limit{
	{Scope: sdk.LimitTask, Name: "bench.noop", Kind: sdk.LimitRate, N: 1_000_000, Period: time.Second, Burst: 1_000_000},
	{Scope: sdk.LimitQueue, Name: "default", Kind: sdk.LimitConcurrency, N: 1_000_000},
}

var variants = []variant{
	{name: "plain", submit: preload},
	{
		name: "limits",
		before: func(ctx context.Context, m *machine) error {
			return forAll(highLimits, func(l sdk.Limit) error { return m.client.SetLimit(ctx, l) })
		},
		submit: preload,
		after: func(ctx context.Context, m *machine) error {
			return forAll(highLimits, func(l sdk.Limit) error { return m.client.DeleteLimit(ctx, l) })
		},
	},
	{name: "priorities", submit: func(ctx context.Context, m *machine, first, n int) error {
		return inParts(n, func(part, at, n int) error {
			return preloadOf(ctx, m, noop.With(sdk.Priority(part)), first+at, n)
		})
	}},
	{name: "partitions", submit: func(ctx context.Context, m *machine, first, n int) error {
		return inParts(n, func(part, at, n int) error {
			return preloadOf(ctx, m, noop, first+at, n, sdk.Partition(fmt.Sprint("tenant-", part)))
		})
	}},
	{name: "unique keys", submit: func(ctx context.Context, m *machine, first, n int) error {
		// all inputs differ, so none is a duplicate
		return preloadOf(ctx, m, noop, first, n, sdk.Unique(sdk.UniqueConfig{}))
	}},
}

// features measures the cost of limits, priorities, partitions and unique keys. It reports each
// drain rate as a ratio to the plain drain of the same round, because a shared machine's speed
// varies from minute to minute.
func features(ctx context.Context, m *machine) ([]Value, error) {
	tasks := cmp.Or(m.Tasks, 10_000)
	rates := make(map[string][]float64)
	order := slices.Clone(variants)
	err := repeat(m.Span, func() (total time.Duration, _ error) {
		for _, v := range order {
			span, err := m.variant(ctx, v, tasks)
			if err != nil {
				return 0, fmt.Errorf("%s: %w", v.name, err)
			}
			total += span
			rates[v.name] = append(rates[v.name], rate(tasks, span))
		}
		slices.Reverse(order) // so that no variant always runs first
		return total, nil
	})
	if err != nil {
		return nil, err
	}
	values := []Value{{"plain drain", median(rates["plain"]), "tasks/s"}}
	for _, v := range variants[1:] {
		values = append(values, Value{v.name + " / plain", median(ratios(rates[v.name], rates["plain"])), relative})
	}
	return values, nil
}

// variant queues tasks while no worker runs, and returns the time to drain them.
func (m *machine) variant(ctx context.Context, v variant, tasks int) (time.Duration, error) {
	if v.before != nil {
		if err := v.before(ctx, m); err != nil {
			return 0, err
		}
	}
	if err := v.submit(ctx, m, m.newIDs(tasks), tasks); err != nil {
		return 0, err
	}
	span, err := m.drainAll(ctx, tasks)
	if err != nil {
		return 0, err
	}
	if err := m.stopWorker(); err != nil {
		return 0, err
	}
	if v.after != nil {
		err = v.after(ctx, m)
	}
	return span, err
}

// inParts splits n items into ten ranges, and calls f with each range's number, offset and length.
func inParts(n int, f func(part, at, n int) error) error {
	const parts = 10
	for part := range parts {
		at, end := part*n/parts, (part+1)*n/parts
		if err := f(part, at, end-at); err != nil {
			return err
		}
	}
	return nil
}

func forAll[T any](all []T, f func(T) error) error {
	for _, v := range all {
		if err := f(v); err != nil {
			return err
		}
	}
	return nil
}
