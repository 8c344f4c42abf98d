package durable

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"time"

	"github.com/fanfold/fanfold/sdk"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/internal/private"
	"github.com/fanfold/fanfold/sdk/internal/replay"
	"github.com/fanfold/fanfold/sdk/internal/worker"
)

// sdkInternals has the functions that package sdk hides from applications.
var sdkInternals = private.StaticOf[sdk.Client]()

// Define declares a durable function. The result is a task: submit it, schedule it, register it with a
// worker, or use it as a step of a workflow. Register the tasks that it calls too.
//
// A replay must meet every recorded operation in order. If it does not, or if fn panics or misuses the
// SDK, the job is held: it waits, unchanged, until a worker has code that fits. Mark intended changes
// with [Changed].
//
// The retry policy and the timeouts among the options apply to each [Step]. An error that fn returns
// fails the function at once, because a replay would return it again. Define panics like [sdk.NewTask].
func Define[In, Out any](name string, fn sdk.Func[In, Out], opts ...sdk.TaskOption) *sdk.Task[In, Out] {
	requireBody(name, fn != nil)
	t := sdk.NewTask(name, fn, opts...)
	sdkInternals.Define(t, true)
	return t
}

// Declare is [Define] without a body, which [sdk.Task.Bind] supplies.
func Declare[In, Out any](name string, opts ...sdk.TaskOption) *sdk.Task[In, Out] {
	t := sdk.Declare[In, Out](name, opts...)
	sdkInternals.Define(t, true)
	return t
}

// New is the older form of [Define], which holds a job that the code no longer fits. New is lenient
// instead: a replay ignores entries that the code no longer reaches, and runs steps that it has
// added, with a warning. A job can thus take both sides of a changed branch. Where it cannot
// continue, the job fails and is compensated.
//
// In detail, a function from New differs in these ways:
//
//   - Entries are found by their name, and by how often that name has occurred. If a duration
//     changes, the recorded one applies.
//   - [Changed] turns true at its first call after the journal's last entry, even if it was false
//     in an earlier place. [Adopted] records nothing.
//   - The job fails if operations are reordered or misused, an input or a type changes, or the
//     journal is full. A panic in the body fails the attempt.
//   - With the body's context, [sdk.Key] returns one key for the whole function. All steps share
//     one checkpoint.
//   - Any signal that is left in the inbox starts the next job for the unique key, which inherits
//     them all.
//   - A message that has changed after a rewind may be dropped. One that meets a quota or a full
//     inbox fails the attempt.
//
// Deprecated: Use [Define]. If jobs are in flight, run [Check] with the new declaration before you
// deploy it.
func New[In, Out any](name string, fn sdk.Func[In, Out], opts ...sdk.TaskOption) *sdk.Task[In, Out] {
	requireBody(name, fn != nil)
	t := sdk.NewTask(name, fn, opts...)
	sdkInternals.Define(t, false)
	return t
}

func requireBody(name string, has bool) {
	if !has {
		panic("durable: task " + name + " has no function; use durable.Declare for one that Bind supplies")
	}
}

// Changed marks an intended change in a function's operations (a patch). It returns false where older
// code has been before. Otherwise it records a marker, and returns true for the rest of the run. Code
// without this call does not fit a journal with the marker.
//
// A function from [Define] may test one change in several places, and gets one answer. Only in a loop can
// false turn into true: in the first new iteration, at the first of those places.
//
// The run after [Continue] and a called function get answers of their own. To move a step there,
// call Changed once and pass its answer in the input; otherwise the step can run in both places.
//
//	if durable.Changed(ctx, "fee") {
//		_, err = durable.Step(ctx, "fee", chargeFee)
//	}
func Changed(ctx context.Context, name string) bool {
	return executionOf(ctx, "Changed").Changed(name)
}

// Adopted takes the place of each call of [Changed] once no job needs the old code. In a function from
// [Define] it records a marker too, so that the release before it takes the new branch of its jobs. Code
// without the call passes over that marker, so Adopted can be removed when the jobs that were marked by
// Changed have finished.
func Adopted(ctx context.Context, name string) { executionOf(ctx, "Adopted").Adopted(name) }

func executionOf(ctx context.Context, what string) *replay.Execution {
	x := replay.Of(ctx)
	if x == nil {
		panic("durable: " + what + " needs the context of a durable function; " +
			"declare the task with durable.Define or durable.Declare, and test it with sdktest.Run")
	}
	if watch := x.Advice(); watch != nil {
		watch.Operation(ctx, what)
	}
	return x
}

func decoder(ctx context.Context, what string, into any) replay.Decoder {
	return func(doc []byte) error {
		replay.Of(ctx).CheckFields(what, doc, reflect.TypeOf(into).Elem())
		return sdkInternals.DecodeValue(ctx, what, doc, into)
	}
}

// Sleep waits for at least d, which may be up to ten years. The timer starts once, and survives
// restarts.
func Sleep(ctx context.Context, d time.Duration) {
	sdkInternals.CheckUnit("durable.Sleep", d)
	executionOf(ctx, "Sleep").Sleep(d)
}

// ErrTimeout means that nothing arrived within the timeout of [Receive] or [Request].
var ErrTimeout = errors.New("timed out")

// Receive waits for a signal and returns its value. A timeout of 0 means none. When it expires, the
// error matches [ErrTimeout]. The only other error is for a signal that does not fit T; that signal
// is consumed.
//
// Signals are buffered and consumed in order of arrival, so a wait can get one that was meant for an
// earlier wait. To ask a person, use [Ask]. To wait for a callback that answers a request, as from a
// payment provider, name the signal after the request's idempotency key. A counter would not do,
// since it starts again when the job is retried.
//
//	func outcomeOf(key string) *sdk.Signal[Outcome] {
//		sum := sha256.Sum256([]byte(key)) // a key is not a valid name
//		return sdk.NewSignal[Outcome](fmt.Sprintf("payment.%x", sum[:16]))
//	}
//
//	for _, card := range cards {
//		var key string
//		durable.CompensateWithKey(ctx, "charge", Void, func(k string) string { key = k; return k })
//		_, err := durable.StepWith(ctx, "charge", func(ctx context.Context) (bool, error) {
//			return true, provider.Charge(ctx, key, card) // wrap a decline in sdk.Permanent
//		}, sdk.Retry(sdk.RetryPolicy{MaxAttempts: 3}), sdk.Timeout(time.Minute))
//		if err == nil {
//			outcome, err := durable.Receive(ctx, outcomeOf(key), 15*time.Minute)
//			if err == nil && outcome.Paid {
//				return outcome.Receipt, nil
//			}
//		}
//		// After an error or a timeout the charge may still succeed, so void it before going on.
//		if _, err := durable.Call(ctx, Void, key); err != nil {
//			return "", err
//		}
//	}
//	return "", errors.New("no card has paid")
//
// Void is a task that cancels or refunds the charge with that key, and makes the provider reject a
// later one. It may run twice. The application's HTTP handler verifies the provider's signature, and
// passes the outcome on. A key begins with the ID of its job:
//
//	job, _, _ := strings.Cut(key, "/")
//	err := outcomeOf(key).Send(ctx, client, sdk.ToJob(job), outcome, sdk.SignalKey("outcome"))
//
// A callback that comes early is buffered, and [sdk.SignalKey] drops a second one. If the error
// matches [sdk.ErrConflict] or [sdk.ErrNotFound], the job has finished or expired: log that, and
// acknowledge the callback. After another error, let the provider send it again.
//
// To learn the sender, to reply to a request or to wait for several things, use [Next].
func Receive[T any](ctx context.Context, signal *sdk.Signal[T], timeout time.Duration) (T, error) {
	sdkInternals.CheckUnit("durable.Receive", timeout)
	var r sdk.Received[T]
	x := executionOf(ctx, "Receive")
	if watch := x.Advice(); watch != nil && timeout > 0 {
		watch.Receiving(signal.Name())
	}
	err := signalError(signal.Name(), x.Receive(signal.Name(), timeout, decoder(ctx, "signal", &r)).Err)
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

// Compensate is the older form of [CompensateWithKey]. Use that instead, and move it before the
// [Step]; or [Call] a task from [sdk.WithUndo]. To clean up however the work ends, call a workflow
// with [sdk.Finally].
//
// Compensate registers a task that runs with the given input if the job fails, is canceled or times
// out. It is safe only if that input alone identifies the effect, such as the name of a sandbox, and
// if it comes before the step. Never call it after the step in order to pass the step's result: if
// the response is lost or the job is canceled meanwhile, the effect stays.
//
// step names the step or call that the task undoes: the latest one with that name, or else the next
// one. A retry of the job runs the function again from there, with new idempotency keys.
func Compensate[In, Out any](ctx context.Context, step string, task *sdk.Task[In, Out], in In) {
	r, input := describeCompensation(ctx, task, task.Name(), in)
	executionOf(ctx, "Compensate").Compensate(task.Name(), step, r, input)
}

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
// Call it before the step: after it, the task would get another key, and the effect would stay.
//
// The task must succeed if nothing has happened under the key, and should void the key, so that a
// late request is rejected. Register it with a worker too.
//
// It runs if the job fails, is canceled or times out, in reverse order with the function's other
// compensations and calls. It does not run if the function succeeds. So to continue after the step
// has failed, as with another card, first [Call] the task yourself; [Receive] has an example. A
// retry of a compensated job runs the function again from this step, with new idempotency keys.
func CompensateWithKey[In, Out any](ctx context.Context, step string, task *sdk.Task[In, Out], in func(key string) In) {
	x := executionOf(ctx, "CompensateWithKey")
	r, input := describeCompensation(ctx, task, task.Name(), in(x.NextKey(step, task.Name())))
	x.CompensateNext(task.Name(), step, r, input)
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

// Continue returns an error that makes the function continue as new when the function returns it. The
// function then starts again with the input in and an empty journal. Its job keeps its ID and its
// unconsumed signals. Running calls are canceled, and the function waits as [Future.Cancel] describes.
// Whatever else the run has done cannot be compensated.
//
//	if handled == 10_000 {
//		return Summary{}, durable.Continue(ctx, state)
//	}
func Continue[In any](ctx context.Context, in In) error { return continueAsNew(ctx, (*In)(nil), in) }

func continueAsNew(ctx context.Context, typ, in any) error {
	x := executionOf(ctx, "Continue")
	t, want := reflect.TypeOf(typ).Elem(), worker.AttemptOf(ctx, "Continue").Task().Input
	if !t.AssignableTo(want) {
		x.Fail(&replay.MisuseError{Text: fmt.Sprintf("Continue got a %v, and the function's input is a %v", t, want)})
	}
	doc, err := sdkInternals.EncodeValue(ctx, "input", want, in)
	if err != nil {
		x.Fail(err)
	}
	return &replay.Continuation{Input: doc}
}
