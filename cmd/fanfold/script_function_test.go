package main

import (
	"context"
	"errors"

	"github.com/rogpeppe/go-internal/testscript"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/durable"
)

var (
	doubleTask = sdk.NewTask("double", func(_ context.Context, n int) (int, error) { return 2 * n, nil })
	addSignal  = sdk.NewSignal[int]("add")

	// tallyFunction counts to n in steps, doubles that in a call, and adds the value of a signal.
	tallyFunction = durable.New("tally", func(ctx context.Context, n int) (sum int, err error) {
		for i := 0; i < n && err == nil; i++ {
			sum, err = durable.Step(ctx, "count", func(context.Context) (int, error) { return sum + 1, nil })
		}
		if err != nil {
			return 0, err
		}
		_, _ = durable.Step(ctx, "notify", func(context.Context) (int, error) { return 0, sdk.Permanent(errors.New("nobody listens")) })
		if sum, err = durable.Call(ctx, doubleTask, sum); err != nil {
			return 0, err
		}
		more, err := durable.Receive(ctx, addSignal, 0)
		return sum + more, err
	})
)

// tally: runs a worker for tallyFunction until the script ends.
func scriptTally(ts *testscript.TestScript, _ bool, _ []string) {
	client, err := sdk.NewClient(sdk.ClientConfig{Addresses: []string{ts.Getenv("FANFOLD_ADDR")}})
	ts.Check(err)
	worker := sdk.NewWorker(client, sdk.WorkerConfig{})
	worker.Register(tallyFunction, doubleTask)
	ctx, stop := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- worker.Run(ctx) }()
	ts.Defer(func() {
		stop()
		<-done
		_ = client.Close()
	})
}
