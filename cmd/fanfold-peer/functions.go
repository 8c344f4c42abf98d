package main

import (
	"context"
	"fmt"
	"time"

	"github.com/fanfold/fanfold/sdk/durable"
)

// recordedSteps is the number of steps in each function of W6.
const recordedSteps = 100

type counted struct {
	OK bool `json:"ok"`
	N  int  `json:"n"`
}

var function = durable.Define("peer.function", func(ctx context.Context, _ Task) (sum int, err error) {
	for range recordedSteps {
		r, err := durable.Step(ctx, "count", func(context.Context) (counted, error) { return counted{true, 1}, nil })
		if err != nil {
			return 0, err
		}
		sum += r.N
	}
	return sum, nil
})

// functions is W6. 64 clients each run one durable function after another for ten seconds, after
// one second of warm-up. Then a single function runs five times.
func functions(ctx context.Context, p *peer) (line, error) {
	stop := p.work(ctx)
	one := func(i int) error {
		job, err := function.Submit(ctx, p.client, payload(Task{ID: i, Kind: "function"}))
		if err != nil {
			return err
		}
		sum, err := job.Await(ctx)
		if err == nil && sum != recordedSteps {
			err = fmt.Errorf("the steps add up to %d", sum)
		}
		return err
	}
	spread(concurrency, 1<<30, time.Second, one)
	ok, failed, took := spread(concurrency, 1<<30, 10*time.Second, one)
	var alone []float64
	for range 5 {
		started := time.Now()
		if err := one(0); err != nil {
			return nil, err
		}
		alone = append(alone, since(started)/recordedSteps)
	}
	return line{
		"functions": ok, "failed": failed, "recorded_steps_per_s": rounded(float64(ok*recordedSteps) / took.Seconds()),
		"recorded_step_ms": quantile(alone, .5), "how": "durable.Step",
	}, stop()
}
