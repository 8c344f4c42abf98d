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
	if fn == nil {
		panic("durable: task " + name + " has no function; use durable.Declare for one that Bind supplies")
	}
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

// Changed marks an intended change in a function's operations (a patch). It returns false where older
// code has been before. Otherwise it records a marker, and returns true for the rest of the run. Code
// without this call does not fit a journal with the marker.
//
// A function may test one change in several places, and gets one answer. Only in a loop can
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

// Adopted takes the place of each call of [Changed] once no job needs the old code. It records a
// marker too, so that the release before it takes the new branch of its jobs. Code without the call
// passes over that marker, so Adopted can be removed when the jobs that were marked by Changed have
// finished.
func Adopted(ctx context.Context, name string) { executionOf(ctx, "Adopted").Adopted(name) }

func executionOf(ctx context.Context, what string) *replay.Execution {
	x := replay.Of(ctx)
	if x == nil {
		panic("durable: " + what + " needs the context of a durable function; " +
			"declare the task with durable.Define or durable.Declare, and test it with sdktest.Run")
	}
	return x
}

func decoder(ctx context.Context, what string, into any) replay.Decoder {
	return checkingDecoder(ctx, what, into, false)
}

// checkingDecoder holds the job at a renamed field, if the document is known to be from a Go type.
func checkingDecoder(ctx context.Context, what string, into any, fromGo bool) replay.Decoder {
	return func(doc []byte) error {
		if err := replay.Of(ctx).CheckFields(what, doc, reflect.TypeOf(into).Elem(), fromGo); err != nil {
			return err
		}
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
// error matches [ErrTimeout]. A signal that does not decode into T is set aside, and the wait goes
// on.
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
//	var ChargeByCallback = durable.Define("charge", func(ctx context.Context, card Card) (string, error) {
//		var key string
//		durable.CompensateWithKey(ctx, "request", Void, func(k string) string { key = k; return k })
//		_, err := durable.Step(ctx, "request", func(ctx context.Context) (bool, error) {
//			return true, provider.Charge(ctx, key, card) // wrap a decline in sdk.NoEffect
//		})
//		if err != nil {
//			return "", err
//		}
//		outcome, err := durable.Receive(ctx, outcomeOf(key), 15*time.Minute)
//		if err == nil && !outcome.Paid {
//			err = errors.New("declined")
//		}
//		return outcome.Receipt, err
//	})
//
// Void is a task that cancels or refunds the charge with that key, and makes the provider reject a
// later one. It runs after any error, so a function that calls ChargeByCallback can go on to the next
// card. The application's HTTP handler verifies the provider's signature, and passes the outcome on. A
// key begins with the ID of its job:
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
