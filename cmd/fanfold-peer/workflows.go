package main

import (
	"context"
	"errors"

	"github.com/fanfold/fanfold/cmd/fanfold-peer/internal/flows"
	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/durable"
)

var (
	increment = sdk.NewTask("peer.increment", func(_ context.Context, n int) (int, error) {
		return flows.Step(n), nil
	})

	// The workflows are durable functions and not graphs, which are faster, because the peers'
	// workflows are functions too.
	workflows = map[flows.Kind]*sdk.Task[flows.Input, int]{
		flows.Steps:  durable.Define("peer.steps", stepsInSequence),
		flows.Calls:  durable.Define("peer.calls", callsInSequence),
		flows.FanOut: durable.Define("peer.fanout", fanOut),
	}
)

func stepsInSequence(ctx context.Context, in flows.Input) (n int, err error) {
	n = in.ID
	for range flows.Length {
		n, err = durable.Step(ctx, "increment", func(context.Context) (int, error) { return flows.Step(n), nil })
		if err != nil {
			return 0, err
		}
	}
	return n, nil
}

func callsInSequence(ctx context.Context, in flows.Input) (n int, err error) {
	n = in.ID
	for range flows.Length {
		if n, err = durable.Call(ctx, increment, n); err != nil {
			return 0, err
		}
	}
	return n, nil
}

func fanOut(ctx context.Context, in flows.Input) (sum int, err error) {
	calls := make([]*durable.Future[int], flows.Width)
	for i := range calls {
		calls[i] = durable.Start(ctx, increment, in.ID+i)
	}
	results, err := durable.All(ctx, calls...)
	if err != nil {
		return 0, err
	}
	for _, n := range results {
		sum += n
	}
	return sum, nil
}

// workflowLoad returns one of W10 to W13. Each caller and each worker has a client of its own.
func workflowLoad(name string) func(context.Context, *peer) (line, error) {
	return func(ctx context.Context, p *peer) (result line, err error) {
		tasks := []sdk.Registrable{increment}
		for _, workflow := range workflows {
			tasks = append(tasks, workflow)
		}
		for range flows.Workers {
			client, connectErr := sdk.NewClient(p.config)
			if connectErr != nil {
				return nil, connectErr
			}
			defer client.Close()
			stop := workOn(ctx, client, flows.Slots, tasks...)
			defer func() { err = errors.Join(err, stop()) }()
		}
		return flows.Workloads[name].Run(ctx, flows.System{Connect: p.connect})
	}
}

// connect returns a client that stays open until the process exits.
func (p *peer) connect() (flows.Client, error) {
	client, err := sdk.NewClient(p.config)
	if err != nil {
		return nil, err
	}
	return func(ctx context.Context, kind flows.Kind, in flows.Input) (int, error) {
		job, err := workflows[kind].Submit(ctx, client, in)
		if err != nil {
			return 0, err
		}
		return job.Await(ctx)
	}, nil
}
