package durable

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"strings"
	"time"

	"github.com/fanfold/fanfold/sdk"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/internal/link"
	"github.com/fanfold/fanfold/sdk/internal/replay"
)

// New declares a durable function. The result is a task: submit it, schedule it, register it with a
// worker, or use it as a step of a workflow. Register the tasks that it calls too.
//
// The retry policy and the timeouts among the options apply to each [Step]. An error that fn returns
// fails the function at once, because a replay would return it again. New panics like [sdk.NewTask].
func New[In, Out any](name string, fn sdk.Func[In, Out], opts ...sdk.TaskOption) *sdk.Task[In, Out] {
	t := sdk.NewTask(name, fn, opts...)
	link.MakeFunction(t)
	return t
}

func executionOf(ctx context.Context, what string) *replay.Execution {
	x := replay.Of(ctx)
	if x == nil {
		panic("durable: " + what + " needs the context of a durable function; declare the task with durable.New, and test it with sdktest.Run")
	}
	return x
}

func decoder(ctx context.Context, what string, into any) replay.Decoder {
	return func(doc []byte) error { return link.DecodeValue(ctx, what, doc, into) }
}

// Step runs fn on this worker and records its result as JSON. Once Step has returned, a majority of
// nodes has the result, and fn does not run again. It can run twice if the worker dies before that,
// so pass [sdk.Key], which is different for each step, to external systems.
//
// A step is identified by its name, of 1 to 255 bytes, and by how often the function has used that
// name before. So a loop may repeat a name, and a deploy may add a step with a new one.
//
// An error or panic of fn is retried like that of a task, under the function's retry policy. When the
// error is permanent or no attempt is left, it is recorded, and Step returns it as a [*StepError].
func Step[T any](ctx context.Context, name string, fn func(context.Context) (T, error)) (T, error) {
	var out T
	err := step(ctx, name, false, func(ctx context.Context) (any, error) { return fn(ctx) }, &out)
	return out, err
}

func step(ctx context.Context, name string, pure bool, fn func(context.Context) (any, error), into any) error {
	run := func(ctx context.Context) ([]byte, error) {
		v, err := fn(ctx)
		if err != nil {
			return nil, err
		}
		return link.EncodeValue(ctx, "result", reflect.TypeOf(into).Elem(), v)
	}
	if e := executionOf(ctx, "Step").Step(ctx, name, pure, run, decoder(ctx, "result", into)).Err; e != nil {
		return &StepError{Step: name, Type: e.Type, Message: e.Message, Details: detailsOf(e)}
	}
	return nil
}

// StepError is the recorded error of a step. It is the same in the first run and in a replay, so it
// does not wrap the original error, unless that is declared with [sdk.DeclareError].
type StepError struct {
	Step    string
	Type    string // code of a declared error, or else Go type of the error
	Message string
	Details any // the fields of a declared error type, as decoded JSON
}

func (e *StepError) Error() string { return "step " + e.Step + ": " + e.Message }

// Unwrap returns the error that is declared with the code in Type, for errors.Is and errors.As.
func (e *StepError) Unwrap() []error {
	return (&sdk.JobError{Type: e.Type, Details: e.Details}).Unwrap()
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
	if err := step(ctx, "now", true, func(context.Context) (any, error) { return time.Now(), nil }, &now); err != nil {
		executionOf(ctx, "Now").Fail(err)
	}
	return now
}

// Sleep waits for at least d, which may be up to ten years. The timer starts once, and survives
// restarts.
func Sleep(ctx context.Context, d time.Duration) { executionOf(ctx, "Sleep").Sleep(d) }

// ErrTimeout means that no signal arrived within the timeout of [Receive].
var ErrTimeout = errors.New("timed out")

// Receive waits for a signal and returns its value. Signals are consumed in order of arrival, and are
// buffered if they arrive early. A timeout of 0 means none. When it expires, the error matches
// [ErrTimeout]. The only other error is for a signal that does not fit T; that signal is consumed.
//
// To learn the sender, to reply to a request or to wait for several things, use [Next].
func Receive[T any](ctx context.Context, signal *sdk.Signal[T], timeout time.Duration) (T, error) {
	var r sdk.Received[T]
	err := signalError(signal.Name(), executionOf(ctx, "Receive").Receive(signal.Name(), timeout, decoder(ctx, "signal", &r)).Err)
	return r.Value, err
}

func signalError(name string, e *apiv1.TaskError) error {
	switch {
	case e == nil:
		return nil
	case e.Type == replay.ErrorBadSignal:
		return fmt.Errorf("signal %s: %s", name, e.Message)
	}
	return fmt.Errorf("%w: %s", ErrTimeout, e.Message)
}

// Compensate registers a task that runs with the given input if the job fails, is canceled or times
// out (a saga). Compensations run in reverse order, together with those of the function's calls.
//
// step names the step or call that the task undoes: the latest one with that name, or else the next
// one. A retry of the job runs the function again from there, with new idempotency keys. If you can,
// register the compensation first: the job can be canceled while the step runs.
func Compensate[In, Out any](ctx context.Context, step string, task *sdk.Task[In, Out], in In) {
	compensate(ctx, step, task, task.Name(), in)
}

func compensate(ctx context.Context, step string, task any, name string, in any) {
	x := executionOf(ctx, "Compensate")
	r, input, err := link.DescribeCall(ctx, task, in, []sdk.SubmitOption(nil))
	if err != nil {
		x.Fail(&replay.MisuseError{Text: fmt.Sprintf("compensation %s: %v", name, err)})
	}
	r.Options = nil // those of a job of its own
	x.Compensate(name, step, r, input)
}

// Continue returns an error that makes the function continue as new when the function returns it. The
// function then starts again with the input in and an empty journal. Its job keeps its ID and its
// unconsumed signals. Running calls are canceled, and what the run has done cannot be compensated.
//
//	if handled == 10_000 {
//		return Summary{}, durable.Continue(ctx, state)
//	}
func Continue[In any](ctx context.Context, in In) error { return continueAsNew(ctx, (*In)(nil), in) }

func continueAsNew(ctx context.Context, typ, in any) error {
	x := executionOf(ctx, "Continue")
	t, want := reflect.TypeOf(typ).Elem(), link.InputType(ctx)
	if !t.AssignableTo(want) {
		x.Fail(&replay.MisuseError{Text: fmt.Sprintf("Continue got a %v, and the function's input is a %v", t, want)})
	}
	doc, err := link.EncodeValue(ctx, "input", want, in)
	if err != nil {
		x.Fail(err)
	}
	return &replay.Continuation{Input: doc}
}
