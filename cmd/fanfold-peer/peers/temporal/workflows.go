package main

import (
	"context"
	"os"
	"time"

	"go.temporal.io/sdk/client"
	"go.temporal.io/sdk/worker"
	"go.temporal.io/sdk/workflow"
	b "peers/benchlib"
	"peers/benchlib/flows"
)

// workflowQueue is not the queue of main's first workflow, whose tasks these workers cannot run.
const workflowQueue = "flows"

func increment(_ context.Context, n int) (int, error) { return flows.Step(n), nil }

// stepsInSequence uses local activities, which are Temporal's cheapest steps. It stores their
// results together, when the workflow task ends, so it syncs less than the other systems.
func stepsInSequence(c workflow.Context, in flows.Input) (int, error) {
	c = workflow.WithLocalActivityOptions(c, workflow.LocalActivityOptions{StartToCloseTimeout: time.Minute})
	n := in.ID
	for range flows.Length {
		if err := workflow.ExecuteLocalActivity(c, increment, n).Get(c, &n); err != nil {
			return 0, err
		}
	}
	return n, nil
}

func callsInSequence(c workflow.Context, in flows.Input) (int, error) {
	c = opts(c)
	n := in.ID
	for range flows.Length {
		if err := workflow.ExecuteActivity(c, increment, n).Get(c, &n); err != nil {
			return 0, err
		}
	}
	return n, nil
}

func fanOut(c workflow.Context, in flows.Input) (sum int, err error) {
	c = opts(c)
	calls := make([]workflow.Future, flows.Width)
	for i := range calls {
		calls[i] = workflow.ExecuteActivity(c, increment, in.ID+i)
	}
	for _, call := range calls {
		var n int
		if err := call.Get(c, &n); err != nil {
			return 0, err
		}
		sum += n
	}
	return sum, nil
}

func dial() (client.Client, error) {
	return client.Dial(client.Options{HostPort: os.Getenv("PEER_TEMPORAL"), Logger: quiet{}})
}

// startWorker starts a worker that runs until the process exits, and returns its client.
func startWorker() client.Client {
	own, err := dial()
	b.Must(err)
	// A fixed number of pollers is too low for the maximum rate or too high for the latency.
	pollers := worker.NewPollerBehaviorAutoscaling(worker.PollerBehaviorAutoscalingOptions{})
	w := worker.New(own, workflowQueue, worker.Options{
		MaxConcurrentActivityExecutionSize:     flows.Slots,
		MaxConcurrentWorkflowTaskExecutionSize: flows.Slots,
		ActivityTaskPollerBehavior:             pollers,
		WorkflowTaskPollerBehavior:             pollers,

		MaxEagerActivityReservationsPerWorkflowTask: new(flows.Slots),
	})
	w.RegisterActivity(increment)
	w.RegisterWorkflowWithOptions(stepsInSequence, workflow.RegisterOptions{Name: string(flows.Steps)})
	w.RegisterWorkflowWithOptions(callsInSequence, workflow.RegisterOptions{Name: string(flows.Calls)})
	w.RegisterWorkflowWithOptions(fanOut, workflow.RegisterOptions{Name: string(flows.FanOut)})
	b.Must(w.Start())
	return own
}

// runOn starts workflows eagerly, as Temporal advises for latency: the response to the start
// carries the first workflow task. That needs the client of a worker.
func runOn(own client.Client) flows.Client {
	return func(ctx context.Context, kind flows.Kind, in flows.Input) (result int, err error) {
		options := client.StartWorkflowOptions{
			ID:               id("w"),
			TaskQueue:        workflowQueue,
			EnableEagerStart: true,
			// A timeout at the maximum rate would repeat local activities, and fail the run.
			WorkflowTaskTimeout: time.Minute,
		}
		run, err := own.ExecuteWorkflow(ctx, options, string(kind), in)
		if err != nil {
			return 0, err
		}
		err = run.Get(ctx, &result)
		return result, err
	}
}

// runWorkflows spreads the clients over the workers.
func runWorkflows(workload flows.Workload) b.M {
	workers := make([]client.Client, flows.Workers)
	for i := range workers {
		workers[i] = startWorker()
	}
	clients := 0
	connect := func() (flows.Client, error) {
		clients++
		return runOn(workers[clients%len(workers)]), nil
	}
	result, err := workload.Run(ctx, flows.System{Connect: connect})
	b.Must(err)
	return result
}
