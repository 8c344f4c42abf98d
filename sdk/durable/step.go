package durable

import (
	"context"
	"encoding/json"
	"fmt"
	"reflect"
	"strings"
	"time"

	"github.com/fanfold/fanfold/sdk"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/internal/lossy"
	"github.com/fanfold/fanfold/sdk/internal/replay"
)

// Step runs fn on this worker and records its result as JSON. Once Step has returned, a majority of
// nodes has the result, and fn does not run again. It can run twice if the worker dies before that,
// so pass [sdk.Key], which is different for each step, to external systems.
//
// A step is identified by its name, of 1 to 255 bytes, and by how often the function has used that
// name before. A loop may repeat a name, but one that includes the item lets a replay check the order.
//
// An error or panic of fn is retried like that of a task, under the function's retry policy. When the
// error is permanent or no attempt is left, it is recorded, and Step returns it as a [*StepError].
// A step that has failed may still have had its effect; see [CompensateWithKey].
//
// A step has no timeout by default, so one that hangs stops its job. Give the function an
// [sdk.Timeout], which applies to each attempt of a step, or use [StepWith].
func Step[T any](ctx context.Context, name string, fn func(context.Context) (T, error)) (T, error) {
	var out T
	err := step(ctx, name, replay.StepOptions{}, func(ctx context.Context) (any, error) { return fn(ctx) }, &out)
	return out, err
}

// StepWith is like [Step], with an [sdk.Retry] policy and an [sdk.Timeout] that replace those of the
// function. The function's crash limit, hard timeout and heartbeat timeout still apply. It also takes
// [sdk.KeepUncertain].
func StepWith[T any](ctx context.Context, name string, fn func(context.Context) (T, error), opts ...sdk.AnyOption) (T, error) {
	var out T
	err := step(ctx, name, stepOptions(ctx, name, opts), func(ctx context.Context) (any, error) { return fn(ctx) }, &out)
	return out, err
}

func stepOptions(ctx context.Context, name string, opts []sdk.AnyOption) replay.StepOptions {
	x := executionOf(ctx, "StepWith")
	o, err := sdkInternals.StepOptions(opts)
	if err != nil {
		x.Fail(&replay.MisuseError{Text: fmt.Sprintf("step %s: %v", name, err)})
	}
	return o
}

func step(ctx context.Context, name string, opts replay.StepOptions, fn func(context.Context) (any, error), into any) error {
	x, t := executionOf(ctx, "Step"), reflect.TypeOf(into).Elem()
	if err := lossy.Check(t); err != nil {
		x.Hazard("the result of a step does not survive JSON: " + err.Error())
	}
	run := func(ctx context.Context) ([]byte, error) {
		v, err := fn(ctx)
		if err != nil {
			return nil, err
		}
		return sdkInternals.EncodeValue(ctx, "result", t, v)
	}
	if e := x.Step(ctx, name, opts, run, checkingDecoder(ctx, "result", into, true)); e.Err != nil {
		return stepError(name, e)
	}
	return nil
}

// StepError is the recorded error of a step, which is the same in the first run and in a replay.
// errors.Is finds an error in it if the original wrapped one with the same type and text. errors.As
// finds only the types that [sdk.DeclareErrorType] has declared.
type StepError struct {
	Step    string
	Type    string // code of a declared error, or else Go type of the error
	Message string
	Details any // the fields of a declared error type, as decoded JSON

	recorded error
}

func stepError(name string, e *replay.Entry) *StepError {
	return &StepError{
		Step: name, Type: e.Err.Type, Message: e.Err.Message, Details: detailsOf(e.Err), recorded: e.Recorded(),
	}
}

func (e *StepError) Error() string { return "step " + e.Step + ": " + e.Message }

// Unwrap is for errors.Is and errors.As.
func (e *StepError) Unwrap() []error {
	wrapped := (&sdk.JobError{Type: e.Type, Details: e.Details}).Unwrap()
	if e.recorded != nil {
		wrapped = append(wrapped, e.recorded)
	}
	return wrapped
}

func detailsOf(e *apiv1.TaskError) (details any) {
	d := json.NewDecoder(strings.NewReader(e.Details))
	d.UseNumber()
	_ = d.Decode(&details) // the cluster stores valid JSON or nothing
	return details
}

// Now returns the worker's current time, and in a replay the time that it returned the first time.
// It is a step with the name "now".
func Now(ctx context.Context) (now time.Time) {
	if err := step(ctx, "now", replay.StepOptions{Pure: true}, func(context.Context) (any, error) { return time.Now(), nil }, &now); err != nil {
		executionOf(ctx, "Now").Abort(err)
	}
	return now
}
