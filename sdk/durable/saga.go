package durable

import (
	"context"
	"fmt"

	"github.com/fanfold/fanfold/sdk"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/internal/replay"
)

// CompensateWithKey registers a compensation for the next [Step], which must have the given name (a
// saga). It builds the task's input from the idempotency key that [sdk.Key] will return in that
// step, so that the task can find the step's effect even if the response was lost. The function
// in is called at once, also in a replay, so it may keep the key in a variable.
//
//	durable.CompensateWithKey(ctx, "charge", Refund, func(key string) string { return key })
//	receipt, err := durable.Step(ctx, "charge", func(ctx context.Context) (string, error) {
//		return bank.Charge(ctx, sdk.Key(ctx), amount)
//	})
//
// Call it before the step. After it, the task would get another key, so the job is held.
//
// The task must succeed if nothing has happened under the key, and should void the key, so that a
// late request is rejected. Register it with a worker too.
//
// It runs if the job fails, is canceled or times out, in reverse order with the function's other
// compensations and calls. A retry of the job then starts from this step, with new idempotency keys.
//
// If the step fails and the function goes on, as with another card, the task runs first. If that fails
// too, so does the job. It does not run for a step that [sdk.NoEffect] has ended at its only attempt.
// To go on and keep the effect, give [StepWith] the option [sdk.KeepUncertain].
func CompensateWithKey[In, Out any](ctx context.Context, step string, task *sdk.Task[In, Out], in func(key string) In) {
	x := executionOf(ctx, "CompensateWithKey")
	r, input := describeCompensation(ctx, task, task.Name(), in(x.NextKey(step, task.Name())))
	x.Compensate(task.Name(), step, r, input)
}

func describeCompensation(
	ctx context.Context, task sdk.Registrable, name string, in any,
) (*apiv1.JournalRecord, *replay.Input) {
	x := executionOf(ctx, "Compensate")
	r, input, err := sdkInternals.DescribeCall(ctx, task, in, nil)
	if err != nil {
		x.Fail(&replay.MisuseError{Text: fmt.Sprintf("compensation %s: %v", name, err)})
	}
	r.Options = nil // those of a job of its own
	return r, input
}

// Commit is a point of no return. The calls whose outcomes the function has been given, and the steps
// that it has run, are never compensated afterwards, and a retry of the job does not repeat them. Use
// it once a payment is final, and before a long wait:
//
//	if _, err := durable.Call(ctx, Charge, month); err != nil {
//		return "", err
//	}
//	durable.Commit(ctx) // a failure or a cancellation from here on does not refund the month
//	durable.Sleep(ctx, 30*24*time.Hour)
//
// Commit waits for the compensation of canceled calls that had succeeded. Other calls that are still
// open stay reversible. It does not commit the work of a function or graph that has called this one.
//
// Adding Commit to a function holds no job. One that is already past it is committed when it next runs.
func Commit(ctx context.Context) { executionOf(ctx, "Commit").Commit() }
