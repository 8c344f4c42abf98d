package sdk

import (
	"context"
	"errors"
	"fmt"
	"runtime/debug"
	"strings"
	"sync/atomic"
	"time"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// fence identifies the lease of one attempt. It is apiv1.Fence in a comparable form.
type fence struct {
	index uint64
	pos   uint32
}

func fenceOf(f *apiv1.Fence) fence  { return fence{f.GetIndex(), f.GetPos()} }
func (f fence) proto() *apiv1.Fence { return &apiv1.Fence{Index: f.index, Pos: f.pos} }
func (f fence) String() string      { return fmt.Sprintf("%d.%d", f.index, f.pos) }

// attempt is one run of a task's handler.
type attempt struct {
	session *session
	msg     *apiv1.Assignment
	fence   fence
	ctx     context.Context
	cancel  context.CancelCauseFunc
	// reported is set by whoever reports the attempt first: the handler's goroutine or the drain.
	reported atomic.Bool
	// settled is set when the handler has returned, or when it is too late for its result to count.
	settled atomic.Bool
	// progress is the latest progress report, which Heartbeat repeats. Guarded by session.mu.
	progress *apiv1.Progress
	// leaseLost is set when the leader has revoked the lease. A failure then needs no report.
	leaseLost    atomic.Bool
	lane         *lane      // of its queue; nil if queues share slots. session.mu guards the rest.
	hasSlot      bool       // it holds a slot of lane
	size         int        // of its input, in bytes
	waitingSince time.Time  // when it began to wait for a slot
	next         *attempt   // what its goroutine runs next
	saved        savedState // the task's checkpoint and sub-steps
	batch        *itemBatch // the items that it runs; nil for a single task
	partOf       *itemBatch // the batch that it is an item of, or nil

	watchdog *time.Timer // started by its cancellation; marks it as stuck
	stuck    bool
	awaits   int32 // calls of Await that are blocked
}

// timeoutGrace is how long a handler may outlast its timeout or cancellation before it is stuck.
const timeoutGrace = 10 * time.Second

// run executes the attempt and reports its outcome.
func (a *attempt) run() {
	if a.batch != nil {
		a.batch.run()
		return
	}
	finished := false
	started := time.Now()
	defer func() {
		if !finished { // the handler called runtime.Goexit, as t.FailNow does
			a.reportAndStartNext(a.outcome(nil, errGoexit), time.Since(started))
		}
	}()
	if ms := a.msg.TimeoutMs; ms > 0 {
		limit := time.Duration(ms) * time.Millisecond
		ctx, stop := context.WithTimeout(a.ctx, limit)
		defer stop()
		a.ctx = ctx
		giveUp := time.AfterFunc(limit+timeoutGrace, a.abandon)
		defer giveUp.Stop()
	}
	result, err := a.do()
	finished = true
	if a.settled.Swap(true) {
		result, err = nil, context.DeadlineExceeded
	}
	if !a.reported.Load() { // otherwise it has been released
		r := a.outcome(result, err) // may upload the result, which still occupies the slot
		a.next = a.report(r, time.Since(started))
	}
}

// do loads the input and calls the handler. It turns a panic in the handler, or in a type's JSON
// methods, into an error.
func (a *attempt) do() (result []byte, err error) {
	defer func() {
		if v := recover(); v != nil {
			err = describe(&PanicError{Value: v, Stack: debug.Stack()})
		}
	}()
	core := a.session.worker.tasks[a.msg.Kind]
	if core == nil {
		return nil, errUnknownTask
	}
	input := a.msg.Input
	if a.msg.Large {
		what := &apiv1.ReadValueRequest{Id: a.msg.Job, What: &apiv1.ReadValueRequest_Task{Task: a.msg.Task}}
		if input, err = a.session.worker.client.readAll(a.ctx, what); err != nil {
			err = fmt.Errorf("read the input: %w", err)
			// If the cluster itself cannot read the input, a released task would come back forever.
			if api := (*APIError)(nil); errors.As(err, &api) && api.Code == "INTERNAL" {
				return nil, err
			}
			return nil, &transferError{err}
		}
	}
	a.msg.Input = nil // let the handler's copy be the only reference
	if input, err = a.session.worker.client.unseal(input); err != nil {
		return nil, err // another worker may have the key
	}
	if result, err = a.session.worker.intercept(core.run)(a.ctx, input); err != nil {
		return nil, describe(err)
	}
	return result, nil
}

var (
	errUnknownTask = errors.New("this worker does not have the task")
	errGoexit      = errors.New("the function ended its goroutine by runtime.Goexit")
)

// transferError is a failure to download an input or upload a result. It is not the task's fault.
type transferError struct{ err error }

func (e *transferError) Error() string { return e.err.Error() }
func (e *transferError) Unwrap() error { return e.err }

// outcome builds the attempt's report, or returns nil if none is needed.
func (a *attempt) outcome(result []byte, err error) *apiv1.Report {
	r := &apiv1.Report{Fence: a.msg.Fence, Task: a.msg.Task}
	if err == nil && a.leaseLost.Load() && len(result) > maxInline {
		return nil // the result would be rejected, so skip its upload
	}
	if err == nil && !a.msg.Open {
		result, err = a.session.worker.client.seal(result)
	}
	if err == nil {
		value, verr := a.value(result)
		switch {
		case verr == nil:
			r.Outcome = &apiv1.Report_Result{Result: value}
			return r
		case errors.Is(verr, ErrTooLarge):
			err = Permanent(verr)
		default:
			err = &transferError{verr}
		}
	}
	if a.leaseLost.Load() {
		return nil
	}
	var transfer *transferError
	if errors.As(err, &transfer) || errors.Is(err, errUnknownTask) || a.interrupted() {
		r.Outcome = &apiv1.Report_Release{Release: true}
		return r
	}
	f := failure(err)
	f.Timeout = errors.Is(context.Cause(a.ctx), context.DeadlineExceeded)
	r.Outcome = &apiv1.Report_Failure{Failure: f}
	a.session.failed(a, f)
	return r
}

// value prepares a result for its report, uploading it if it is large. The work is already done, so
// the upload is retried for as long as the lease lasts.
func (a *attempt) value(result []byte) (*apiv1.Value, error) {
	ctx := context.WithoutCancel(a.ctx) // a result that arrives after the timeout still counts
	for {
		value, err := a.session.worker.client.value(ctx, result, true)
		if err == nil || !errors.Is(err, context.DeadlineExceeded) || a.interrupted() {
			return value, err
		}
	}
}

// interrupted reports whether the worker canceled the attempt's context, in which case the
// handler's error is not a failure of the task.
func (a *attempt) interrupted() bool {
	cause := context.Cause(a.ctx)
	for _, ours := range []error{ErrLeaseLost, ErrDraining, ErrJobCanceled, ErrJobFailed} {
		if errors.Is(cause, ours) {
			return true
		}
	}
	return false
}

// released returns the report that requeues a task without counting the attempt.
func released(f *apiv1.Fence, t *apiv1.Task) *apiv1.Report {
	return &apiv1.Report{Fence: f, Task: t, Outcome: &apiv1.Report_Release{Release: true}}
}

// report queues r for sending, unless the attempt has already been reported. took is the handler's
// duration. It returns the attempt that inherits the slot, if any, which the caller must run.
func (a *attempt) report(r *apiv1.Report, took time.Duration) (next *attempt) {
	if a.reported.CompareAndSwap(false, true) {
		next = a.session.finish(a, r, took)
	}
	a.cancel(nil)
	return next
}

// reportAndStartNext is report for callers that cannot run the next attempt themselves.
func (a *attempt) reportAndStartNext(r *apiv1.Report, took time.Duration) {
	if next := a.report(r, took); next != nil {
		a.session.begin(next)
	}
}

// Limits of what is stored about an error.
const (
	maxErrorType    = 255
	maxErrorMessage = 4 << 10
	maxErrorStack   = 16 << 10
)

// failure converts a handler's error to its API form.
func failure(err error) *apiv1.Failure {
	if described, ok := err.(*handlerError); ok {
		return described.failure
	}
	f := &apiv1.Failure{Error: &apiv1.TaskError{
		Type: clip(errorType(err), maxErrorType), Message: clip(err.Error(), maxErrorMessage),
	}}
	var p *PanicError
	if errors.As(err, &p) {
		f.Error.Stack = clip(string(p.Stack), maxErrorStack)
	}
	var permanent *permanentError
	f.Permanent = errors.As(err, &permanent)
	f.Discard = discards(err)
	var delay *delayError
	if errors.As(err, &delay) {
		if delay.limited {
			f.RateLimitedMs = milliseconds(delay.delay)
			return f
		}
		f.RetryAfterMs = milliseconds(delay.delay)
		f.Snooze = delay.err == nil
	}
	return f
}

// errorType names the first type in err's chain that is more specific than a plain message:
// *fs.PathError rather than *fmt.wrapError.
func errorType(err error) string {
	name := ""
	for err != nil {
		switch err.(type) {
		case *permanentError, *delayError, *discardError:
		default:
			t := fmt.Sprintf("%T", err)
			if !strings.HasPrefix(t, "*fmt.") && !(name != "" && t == "*errors.errorString") {
				return t
			}
			if name == "" {
				name = t
			}
		}
		err = errors.Unwrap(err)
	}
	return name
}

// clip truncates s to n bytes and drops invalid UTF-8, which protobuf cannot encode.
func clip(s string, n int) string {
	if len(s) > n {
		s = s[:n]
	}
	return strings.ToValidUTF8(s, "")
}
