package bench

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/durable"
)

const (
	functionSteps  = 10
	functionRounds = 3
)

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
	functionOfSteps = durable.New("bench.steps", func(ctx context.Context, item Item) (_ Item, err error) {
		for i := 0; i < functionSteps && err == nil; i++ {
			item, err = durable.Step(ctx, "advance", func(ctx context.Context) (Item, error) { return advance(ctx, item) })
		}
		return item, err
	})
	functionOfCalls = durable.New("bench.calls", func(ctx context.Context, item Item) (_ Item, err error) {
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
	units := []sdk.Submittable[Item, Item]{graphOfSteps, functionOfSteps, functionOfCalls}
	m.startWorker(ctx, graphOfSteps, functionOfSteps, functionOfCalls)
	rates, alone, cpu := make(map[string][]float64), make(map[string][]float64), make(map[string][]float64)
	var ratios []float64
	for round := range 1 + functionRounds {
		for _, u := range units {
			m.Note("round %d of %d: %s", round, functionRounds, u.Name())
			before := m.cpu()
			many, err := m.runAll(ctx, u, jobs)
			if err != nil {
				return nil, err
			}
			used := m.cpu() - before
			one, err := m.runAll(ctx, u, 1)
			if err != nil {
				return nil, err
			}
			if round > 0 { // the first warms up
				rates[u.Name()] = append(rates[u.Name()], rate(jobs*functionSteps, many))
				cpu[u.Name()] = append(cpu[u.Name()], used*1e6/float64(jobs*functionSteps))
				alone[u.Name()] = append(alone[u.Name()], one.Seconds()*1000/functionSteps)
			}
		}
		if round > 0 {
			ratios = append(ratios, rates[functionOfSteps.Name()][round-1]/rates[graphOfSteps.Name()][round-1])
		}
		slices.Reverse(units)
	}
	return []Value{
		{"steps of graphs", median(rates[graphOfSteps.Name()]), "steps/s"},
		{"recorded steps", median(rates[functionOfSteps.Name()]), "steps/s"},
		{"recorded / graphs", median(ratios), "of its rate"},
		{"calls of tasks", median(rates[functionOfCalls.Name()]), "calls/s"},
		{"server CPU, a graph's step", median(cpu[graphOfSteps.Name()]), "us"},
		{"server CPU, a recorded step", median(cpu[functionOfSteps.Name()]), "us"},
		{"server CPU, a call", median(cpu[functionOfCalls.Name()]), "us"},
		{"a graph's step alone", median(alone[graphOfSteps.Name()]), "ms"},
		{"a recorded step alone", median(alone[functionOfSteps.Name()]), "ms"},
		{"a call alone", median(alone[functionOfCalls.Name()]), "ms"},
	}, nil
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
