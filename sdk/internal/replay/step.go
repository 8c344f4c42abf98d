package replay

import (
	"context"
	"errors"
	"fmt"
	"runtime/debug"
	"strconv"
	"time"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// StepFunc runs a step and encodes its result.
type StepFunc func(ctx context.Context) ([]byte, error)

// StepInterceptor wraps each run of a step. Package sdktest injects faults with one, and package
// otel creates spans.
type StepInterceptor func(ctx context.Context, name string, next StepFunc) ([]byte, error)

type interceptorKey struct{}

// WithStepInterceptor returns the context of an attempt whose steps run inside i, and inside the
// interceptors that ctx already has.
func WithStepInterceptor(ctx context.Context, i StepInterceptor) context.Context {
	outer, ok := ctx.Value(interceptorKey{}).(StepInterceptor)
	if !ok {
		return context.WithValue(ctx, interceptorKey{}, i)
	}
	return context.WithValue(ctx, interceptorKey{}, StepInterceptor(func(ctx context.Context, name string, next StepFunc) ([]byte, error) {
		return outer(ctx, name, func(ctx context.Context) ([]byte, error) { return i(ctx, name, next) })
	}))
}

type stepKey struct{}

// runningStep is the value of stepKey.
type runningStep struct {
	identity
	run uint64
}

// KeySuffix returns what the idempotency key of a step adds to that of its function, or "" outside
// a step.
func KeySuffix(ctx context.Context) string {
	s, ok := ctx.Value(stepKey{}).(*runningStep)
	if !ok {
		return ""
	}
	suffix := "#" + s.name + "#" + strconv.FormatUint(s.occurrence, 10)
	if s.run > 0 {
		return "@" + strconv.FormatUint(s.run, 10) + suffix
	}
	return suffix
}

// Step returns the recorded outcome of a step, after running and recording it if there is none. It
// passes a result to into. A pure step has no effect, and so needs no compensation.
func (x *Execution) Step(ctx context.Context, name string, pure bool, run StepFunc, into Decoder) *Entry {
	x.enter(name)
	defer x.leave()
	id := x.next(name)
	if !pure {
		x.begin(name)
	}
	for {
		e := x.find(id, kindStep, 0)
		if e == nil {
			e = x.tryStep(ctx, id, run, into)
		} else {
			x.views.noteRecordedStep()
			if e.Err == nil {
				x.decode(e, x.value(e), into)
			}
		}
		if e != nil {
			x.latest[name] = e.number
			return e
		}
	}
}

// tryStep runs a step once. It returns nil if the attempt has ended and another has resumed the
// execution, in which case the step may have been recorded elsewhere.
func (x *Execution) tryStep(ctx context.Context, id identity, run StepFunc, into Decoder) *Entry {
	if x.flush(); x.yield {
		return nil
	}
	x.stopIfCanceled()
	// Only a replay renews a deadline that the function has set. Whether the execution has stayed in
	// memory must make no difference.
	if x.parked != nil && ctx.Err() == context.DeadlineExceeded {
		x.write(&apiv1.JournalWrite{Suspend: true})
		x.halt(Outcome{Suspended: true})
	}
	x.publishViews()
	doc, timedOut, err := x.runStep(ctx, id, run)
	r := &apiv1.JournalRecord{Kind: kindStep}
	if err == nil {
		// The function gets the decoded result now too, so that it sees what a replay will see.
		if err := into(doc); err != nil {
			x.Fail(&MisuseError{fmt.Sprintf("step %s: %v", id, err)})
		}
		r.Value = x.store("the result of step "+id.name, doc)
	} else {
		x.stopIfCanceled() // the error is most likely the cancellation's
		f := x.host().Describe(err)
		r.Error = f.Error
		if !f.Permanent || f.Discard || f.Snooze || f.RateLimitedMs > 0 {
			o := Outcome{Err: &StepFailure{id.name, err, f, timedOut}, Step: x.record(id, r)}
			if _, expires := ctx.Deadline(); expires || ctx.Err() != nil {
				x.halt(o)
			}
			x.park(nil, o, 0)
			x.resume(nil)
			return nil
		}
		r.Error.Stack = "" // the journal keeps none
	}
	e := x.append(id, r)
	e.finished, e.Err = true, r.Error
	x.flush()
	return e
}

// StepFailure is the error of an attempt that a step has failed.
type StepFailure struct {
	Step     string
	Err      error
	Failure  *apiv1.Failure // Err, described
	TimedOut bool
}

func (e *StepFailure) Error() string { return "step " + e.Step + ": " + e.Failure.Error.Message }

func (e *StepFailure) Unwrap() error { return e.Err }

var errStepTimeout = fmt.Errorf("the step has exceeded its timeout: %w", context.DeadlineExceeded)

func (x *Execution) runStep(ctx context.Context, id identity, run StepFunc) (doc []byte, timedOut bool, err error) {
	ctx = context.WithValue(ctx, stepKey{}, &runningStep{id, x.run})
	if ms := x.host().Assignment().GetTimeoutMs(); ms > 0 {
		var stop context.CancelFunc
		ctx, stop = context.WithTimeoutCause(ctx, time.Duration(ms)*time.Millisecond, errStepTimeout)
		defer stop()
	}
	defer func() {
		if v := recover(); v != nil {
			err = x.host().Panicked(v, debug.Stack())
		}
		timedOut = errors.Is(context.Cause(ctx), errStepTimeout)
	}()
	if intercept, ok := ctx.Value(interceptorKey{}).(StepInterceptor); ok {
		doc, err = intercept(ctx, id.name, run)
	} else {
		doc, err = run(ctx)
	}
	return doc, false, err
}
