package main

import (
	"context"
	"errors"
	"os"
	"strings"
	"time"

	"github.com/rogpeppe/go-internal/testscript"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/data"
	"github.com/fanfold/fanfold/sdk/durable"
)

var (
	doubleTask = sdk.NewTask("double", func(_ context.Context, n int) (int, error) { return 2 * n, nil })
	addSignal  = sdk.NewSignal[int]("add")

	// tallyFunction counts to n in steps, doubles that in a call, and adds the value of a signal.
	tallyFunction = durable.Define("tally", func(ctx context.Context, n int) (sum int, err error) {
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

// shipFunction has a step that does what its input says, until a file exists.
func shipFunction(file string) sdk.Registrable {
	return durable.Define("ship", func(ctx context.Context, how string) (int, error) {
		if how == "misuse" {
			sdk.Key(ctx)
		}
		_, err := durable.StepWith(ctx, "book", func(ctx context.Context) (int, error) {
			_, err := os.Stat(file)
			for ; err != nil && how == "hang" && ctx.Err() == nil; _, err = os.Stat(file) {
				time.Sleep(10 * time.Millisecond)
			}
			if err != nil && how == "fail" {
				return 0, sdk.Permanent(err)
			}
			return 0, err
		}, sdk.Retry(sdk.RetryPolicy{MaxAttempts: 7, First: time.Hour}))
		durable.Now(ctx)
		return 1, err
	})
}

// tally: runs a worker for tallyFunction until the script ends.
func scriptTally(ts *testscript.TestScript, _ bool, _ []string) {
	runWorker(ts, "", tallyFunction, doubleTask, shipFunction(ts.MkAbs("carrier")))
}

// catalog: runs a worker that registers two workflows and a task.
func scriptCatalog(ts *testscript.TestScript, _ bool, args []string) {
	count := sdk.NewTask("count", func(_ context.Context, lines []string) (int, error) {
		return len(strings.Fields(strings.Join(lines, " "))), nil
	})
	pattern := sdk.NewTask("pattern", func(_ context.Context, s data.Source[string]) (string, error) { return s.Inputs[0].Pattern, nil })
	if len(args) > 0 { // a worker version whose "twice" lacks a step
		short := sdk.NewWorkflow("twice", func(in sdk.Ref[[]string]) sdk.Ref[int] { return sdk.Then(in, count) })
		runWorker(ts, args[0], short)
		return
	}
	runWorker(ts, "", pattern,
		sdk.NewWorkflow("words", func(in sdk.Ref[[]string]) sdk.Ref[int] { return sdk.Then(in, count) }),
		sdk.NewWorkflow("twice", func(in sdk.Ref[[]string]) sdk.Ref[int] { return sdk.Then(sdk.Then(in, count), doubleTask) }))
}

func runWorker(ts *testscript.TestScript, version string, units ...sdk.Registrable) {
	client, err := sdk.NewClient(sdk.ClientConfig{Addresses: []string{ts.Getenv("FANFOLD_ADDR")}})
	ts.Check(err)
	worker := sdk.NewWorker(client, sdk.WorkerConfig{Version: version})
	worker.Register(units...)
	ctx, stop := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- worker.Run(ctx) }()
	ts.Defer(func() {
		stop()
		<-done
		_ = client.Close()
	})
}

// scriptPayouts runs a worker for a task whose input is a struct.
func scriptPayouts(ts *testscript.TestScript, _ bool, _ []string) {
	type payout struct {
		IBAN  string
		Cents int
	}
	runWorker(ts, "", sdk.NewTask("payout", func(_ context.Context, p payout) (int, error) {
		if p.IBAN == "closed" {
			return 0, sdk.NoEffect(errors.New("the account is closed"))
		}
		return p.Cents, nil
	}))
}
