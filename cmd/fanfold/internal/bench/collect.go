package bench

import (
	"context"
	"fmt"
	"time"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/durable"
)

var (
	staggered = sdk.NewTask("bench.staggered", func(_ context.Context, n int) (int, error) { return n, nil })

	collector = durable.Define("bench.collect", func(ctx context.Context, n int) (sum int, err error) {
		calls := make([]*durable.Future[int], n)
		for i := range calls {
			calls[i] = durable.Start(ctx, staggered, i, sdk.RunIn(time.Duration(i)*collectGap))
		}
		for _, call := range durable.Completed(ctx, calls...) {
			v, err := call.Get(ctx)
			if err != nil {
				return 0, err
			}
			sum += v
		}
		return sum, nil
	})
)

// collectGap makes calls finish one by one, so that each wakes its function.
const collectGap = 5 * time.Millisecond

// collect measures a function that handles calls as they finish, with 100 and with 1,000 of them.
func collect(ctx context.Context, m *machine) ([]Value, error) {
	m.startWorker(ctx, collector, staggered)
	many := 1000
	if m.Tasks > 0 {
		many = max(m.Tasks, 10)
	}
	cost := map[int][]float64{} // in milliseconds of a job, by its calls
	err := repeat(m.Span, func() (time.Duration, error) {
		started := time.Now()
		for _, calls := range []int{many / 10, many} {
			before, jobs := m.cpu(), many/calls
			for range jobs {
				if err := m.collectOnce(ctx, calls); err != nil {
					return 0, err
				}
			}
			cost[calls] = append(cost[calls], (m.cpu()-before)*1e3/float64(jobs))
		}
		return time.Since(started), nil
	})
	if err != nil {
		return nil, err
	}
	return []Value{
		{fmt.Sprintf("server CPU, %d calls", many/10), median(cost[many/10]), "ms"},
		{fmt.Sprintf("server CPU, %d calls", many), median(cost[many]), "ms"},
	}, nil
}

func (m *machine) collectOnce(ctx context.Context, calls int) error {
	job, err := collector.Submit(ctx, m.client, calls)
	if err != nil {
		return err
	}
	sum, err := job.Await(ctx)
	if err == nil && sum != calls*(calls-1)/2 {
		err = fmt.Errorf("%d calls have the sum %d", calls, sum)
	}
	return err
}
