package durable

import (
	"context"
	"fmt"
	"iter"
	"reflect"
	"time"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/internal/replay"
)

// Future is the outcome of a call, a timer or a signal, which a function can wait for later. It is
// valid only in the function that created it.
type Future[T any] struct {
	future
	value T
}

// future is the part of a Future that does not depend on its type.
type future struct {
	entry  *replay.Entry // of a call, timer or question
	signal string        // or the name of a signal
	into   any           // points to the Future's value
	done   bool          // the value or err is set
	err    error

	question *question // if the future is part of one
}

// Awaitable is a [*Future] or [*Question] of any type.
type Awaitable interface{ untyped() *future }

func (f *future) untyped() *future { return f }

func newFuture[T any](entry *replay.Entry, signal string) *Future[T] {
	f := new(Future[T])
	f.future = future{entry: entry, signal: signal, into: &f.value}
	return f
}

// Call runs a task, a workflow or another function as a child job, on any worker, and returns its
// result. However much the child does, it is one entry in the journal. If the child fails or is
// canceled, the error is an [*sdk.JobError], which Call returns after the child's compensation. If
// that is stuck, Call waits until an operator has repaired it, so that the function cannot pay with a
// second card while the first is charged. If the operator deletes the compensation job instead, the
// error's Undo is "STUCK".
//
// The options can be those of steps, such as [sdk.Queue], and [sdk.JobTimeout], [sdk.RunIn],
// [sdk.Attributes] and [sdk.Unique] with the conflict policy wait. Use JobTimeout as the call's
// deadline, because that of ctx is ignored. When it expires, the error's Type is "fanfold.Timeout".
//
// A call is identified like a [Step], by the name of u. A replay must pass the same input.
func Call[In, Out any](ctx context.Context, u sdk.Unit[In, Out], in In, opts ...sdk.SubmitOption) (Out, error) {
	return Start(ctx, u, in, opts...).Get(ctx)
}

// Start is like [Call], but does not wait. The child starts when the function next runs a step or
// waits, and is canceled if the function ends first. While 1,000 calls are running, Start waits for
// any of them to end.
//
// A function must wait for each call or cancel it. It keeps the effects of those whose outcomes it
// takes, and the others are compensated when it ends. For a job that is to outlive the function, use [StartDetached].
func Start[In, Out any](ctx context.Context, u sdk.Unit[In, Out], in In, opts ...sdk.SubmitOption) *Future[Out] {
	call := start(ctx, u, u.Name(), in, opts)
	executionOf(ctx, "Start").CheckResult(call, reflect.TypeFor[Out]())
	return newFuture[Out](call, "")
}

func start(ctx context.Context, unit sdk.Registrable, name string, in any, opts []sdk.SubmitOption) *replay.Entry {
	x := executionOf(ctx, "Start")
	r, input, err := sdkInternals.DescribeCall(ctx, unit, in, opts)
	if err != nil {
		x.Fail(&replay.MisuseError{Text: fmt.Sprintf("call %s: %v", name, err)})
	}
	return x.Start(name, r, input)
}

// After starts a timer, for [First]. Its future finishes after d.
func After(ctx context.Context, d time.Duration) *Future[struct{}] {
	sdkInternals.CheckUnit("durable.After", d)
	return newFuture[struct{}](executionOf(ctx, "After").After(d), "")
}

// Next returns the future of one signal. It consumes the signal only when the function gets it, or
// when it wins in [First], so no signal is lost to a future that is dropped. If the signal answers
// a request that the function may repeat, see [Receive].
//
// For a request, pass the Signal of the [sdk.Request], and give the result to its Reply or Reject.
func Next[T any](ctx context.Context, signal *sdk.Signal[T]) *Future[sdk.Received[T]] {
	executionOf(ctx, "Next")
	return newFuture[sdk.Received[T]](nil, signal.Name())
}

// Get waits for the future and returns its outcome. It may be called more than once.
func (f *Future[T]) Get(ctx context.Context) (T, error) {
	err := f.get(ctx)
	return f.value, err
}

func (f *future) get(ctx context.Context) error {
	x := executionOf(ctx, "Get")
	switch {
	case f.done:
	case f.entry == nil:
		f.err = signalError(f.signal, x.Receive(f.signal, 0, decoder(ctx, "signal", f.into)).Err)
	default:
		x.Get(f.entry, checkingDecoder(ctx, "result", f.into, x.CallsGo(f.entry)))
		if f.entry.Err != nil {
			f.err = sdkInternals.CallError(f.entry)
		}
	}
	f.done = true
	return f.err
}

// Cancel cancels and compensates a call whose outcome the function has not taken. Give the call's
// task a compensation with [sdk.WithUndo]; otherwise any effect stays.
//
//	charge := durable.Start(ctx, Charge, order)
//	if durable.First(ctx, charge, durable.After(ctx, time.Minute)) == 1 {
//		charge.Cancel(ctx)
//		return "timed out", nil
//	}
//	return charge.Get(ctx)
//
// A running call is stopped and compensates itself, and the function does not wait for that. But the
// call may have succeeded first, as on a busy worker. It is then compensated when the function returns
// or continues as new, or at [Commit], and the job waits until that has finished or is stuck. If it has
// no compensation, the job's log gets a warning instead.
//
// Cancel does not undo a call that Get, [All], [First] or [Completed] gives to the function, before
// or after Cancel. To have such a call compensated, return an error. So call Get after Cancel only
// if you handle both outcomes: an error that matches [sdk.ErrJobCanceled], once the call is
// compensated or its Undo is "STUCK", or the result of a call that has succeeded first, whose effect
// then stays. The same holds for All.
//
// Cancel does nothing to a timer or a signal.
func (f *Future[T]) Cancel(ctx context.Context) { f.cancel(ctx) }

func (f *future) cancel(ctx context.Context) {
	if x := executionOf(ctx, "Cancel"); f.entry != nil {
		x.Cancel(f.entry)
	}
}

// All waits for all futures, even if some fail, and returns their values in order. The error is that
// of the first one in the list that has failed.
func All[T any](ctx context.Context, futures ...*Future[T]) ([]T, error) {
	values, all := make([]T, len(futures)), make([]*future, len(futures))
	for i, f := range futures {
		all[i] = &f.future
	}
	err := getAll(ctx, all)
	for i, f := range futures {
		values[i] = f.value
	}
	return values, err
}

func getAll(ctx context.Context, all []*future) (first error) {
	var entries []*replay.Entry
	for _, f := range all {
		if f.entry != nil {
			entries = append(entries, f.entry)
		}
	}
	executionOf(ctx, "All").Await(entries)
	for _, f := range all {
		if err := f.get(ctx); first == nil {
			first = err
		}
	}
	return first
}

// Completed yields calls, with their positions, in the order in which they finish. Their Get then returns
// at once. Unlike a loop around [First], it takes any number of calls and adds nothing to the journal.
// The calls that are left when the loop breaks are like the losers of First.
//
//	for i, call := range durable.Completed(ctx, calls...) {
//		result, err := call.Get(ctx)
func Completed[T any](ctx context.Context, calls ...*Future[T]) iter.Seq2[int, *Future[T]] {
	entries := make([]*replay.Entry, len(calls))
	for i, f := range calls {
		entries[i] = f.entry
	}
	return func(yield func(int, *Future[T]) bool) {
		executionOf(ctx, "Completed").Completed(entries, func(i int) bool { return yield(i, calls[i]) })
	}
}

// First waits until one of up to 1,000 futures has finished, with a value or an error, and returns its
// position (a select). If several have, it is the one that finished first. The journal records the
// choice. The other calls keep running. Those whose outcomes the function never takes are compensated
// when it ends, unless they have [sdk.KeepUncertain]; [Future.Cancel] stops one sooner. A future of
// [Next] can win only once, so call Next in each iteration of a loop.
//
//	paid := durable.Next(ctx, Paid)
//	if durable.First(ctx, paid, durable.After(ctx, time.Hour)) == 0 {
//		payment, err := paid.Get(ctx)
func First(ctx context.Context, futures ...Awaitable) int { return first(ctx, "first", futures) }

// first is First with a name for its entry. It waits again after a question was asked again.
func first(ctx context.Context, name string, futures []Awaitable) int {
	for {
		winner := waitOnce(ctx, name, futures)
		if q := futures[winner].untyped().question; q == nil || q.settle(ctx) {
			return winner
		}
	}
}

func waitOnce(ctx context.Context, name string, futures []Awaitable) int {
	x := executionOf(ctx, "First")
	cases := make([]replay.Case, len(futures))
	for i, a := range futures {
		f := a.untyped()
		if f.question != nil && f.done {
			return i
		}
		if f.entry == nil && f.done { // it has its signal, and must not consume another
			x.NewHazard("First got a future of Next that already has its signal, and so would win again: " +
				"call Next in each iteration")
			return i
		}
		cases[i] = replay.Case{Entry: f.entry, Signal: f.signal, Into: decoder(ctx, "signal", f.into)}
	}
	winner, failure := x.First(name, cases)
	if f := futures[winner].untyped(); f.entry == nil {
		f.done, f.err = true, signalError(f.signal, failure)
	}
	return winner
}
