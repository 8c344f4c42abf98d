package bench

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/durable"
)

const functionSteps = 10

func advance(_ context.Context, item Item) (Item, error) {
	item.ID++
	return item, nil
}

var (
	advanceTask = sdk.NewTask("bench.advance", advance)

	graphOfSteps = sdk.NewWorkflow("bench.graph", func(item sdk.Ref[Item]) sdk.Ref[Item] {
		for range functionSteps {
			item = sdk.Then(item, advanceTask)
		}
		return item
	})
	functionOfSteps = durable.Define("bench.steps", func(ctx context.Context, item Item) (_ Item, err error) {
		for i := 0; i < functionSteps && err == nil; i++ {
			item, err = durable.Step(ctx, "advance", func(ctx context.Context) (Item, error) { return advance(ctx, item) })
		}
		return item, err
	})
	functionOfCalls = durable.Define("bench.calls", func(ctx context.Context, item Item) (_ Item, err error) {
		for i := 0; i < functionSteps && err == nil; i++ {
			item, err = durable.Call(ctx, advanceTask, item)
		}
		return item, err
	})
)

// functions compares the recorded steps of durable functions with the steps of graphs. Each job has
// ten steps in sequence. The results are medians over rounds in which the order alternates.
func functions(ctx context.Context, m *machine) ([]Value, error) {
	jobs := 2000
	if m.Tasks > 0 {
		jobs = max(m.Tasks/functionSteps, 1)
	}
	var graphs, steps, calls stepRounds
	err := repeat(m.Span, func() (time.Duration, error) {
		started := time.Now()
		order := []func() error{
			func() error { return graphs.add(ctx, m, graphOfSteps, jobs) },
			func() error { return steps.add(ctx, m, functionOfSteps, jobs) },
			func() error { return calls.add(ctx, m, functionOfCalls, max(jobs/10, 1)) }, // each call is a job
		}
		if len(graphs.rates)%2 == 1 {
			slices.Reverse(order)
		}
		err := forAll(order, func(run func() error) error { return run() })
		return time.Since(started), err
	})
	if err != nil {
		return nil, err
	}
	return []Value{
		{"steps of graphs", median(graphs.rates), "steps/s"},
		{"recorded steps", median(steps.rates), "steps/s"},
		{"recorded / graphs", median(ratios(steps.rates, graphs.rates)), relative},
		{"calls of tasks", median(calls.rates), "calls/s"},
		{"server CPU, a graph's step", median(graphs.cpu), "us"},
		{"server CPU, a recorded step", median(steps.cpu), "us"},
		{"server CPU, a call", median(calls.cpu), "us"},
		{"a graph's step alone", median(graphs.alone), "ms"},
		{"a recorded step alone", median(steps.alone), "ms"},
		{"a call alone", median(calls.alone), "ms"},
	}, nil
}

// stepRounds holds the measurements of one kind of job, with an element for each round.
type stepRounds struct {
	rates []float64 // steps per second
	cpu   []float64 // of the nodes, in microseconds per step
	alone []float64 // milliseconds per step of a single job
}

// add measures one round. It starts a new worker, which has learned nothing from other kinds of jobs.
func (r *stepRounds) add(ctx context.Context, m *machine, u sdk.Submittable[Item, Item], jobs int) error {
	m.startWorker(ctx, graphOfSteps, functionOfSteps, functionOfCalls)
	before := m.cpu()
	many, err := m.runAll(ctx, u, jobs)
	if err != nil {
		return err
	}
	used := m.cpu() - before
	one, err := m.runAll(ctx, u, 1)
	if err != nil {
		return err
	}
	r.rates = append(r.rates, rate(jobs*functionSteps, many))
	r.cpu = append(r.cpu, used*1e6/float64(jobs*functionSteps))
	r.alone = append(r.alone, milliseconds(one)/functionSteps)
	return m.stopWorker()
}

// runAll submits n jobs, checks their results, and returns how long that has taken.
func (m *machine) runAll(ctx context.Context, u sdk.Submittable[Item, Item], n int) (time.Duration, error) {
	inputs := make([]Item, n)
	for i := range inputs {
		inputs[i] = padded(Item{ID: i}, m.Payload)
	}
	started := time.Now()
	jobs, err := sdk.SubmitBatch(ctx, m.client, u, inputs)
	if err != nil {
		return 0, err
	}
	for i, job := range jobs {
		out, err := job.Await(ctx)
		if err != nil {
			return 0, err
		}
		if out.ID != i+functionSteps {
			return 0, fmt.Errorf("job %d of %s has the result %d", i, u.Name(), out.ID)
		}
	}
	return time.Since(started), nil
}
