package replay

import (
	"cmp"
	"context"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"runtime"
	"runtime/debug"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/fanfold/fanfold/dag"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/internal/stopsignal"
	"github.com/fanfold/fanfold/sdk/internal/txtracker"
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

// RunningStep is one attempt of a step.
type RunningStep struct {
	identity
	run, number uint64
	started     time.Time
	retry       []byte // see StepOptions
	Pure        bool   // likewise
	question    []byte // likewise

	Paired  bool           // it has a compensation, which needs its key
	Commits txtracker.Lazy // its transactions in package outbox
	Saved   atomic.Bool    // it has saved a checkpoint or a sub-step
}

// MaxAttempts returns the limit of the step's own retry policy, or 0 if it has none. s may be nil.
func (s *RunningStep) MaxAttempts() uint32 {
	var o dag.Options
	if s == nil || json.Unmarshal(s.retry, &o) != nil {
		return 0
	}
	return o.WithDefaults().Retry.MaxAttempts
}

// Proto describes the step for a progress report.
func (s *RunningStep) Proto() *apiv1.JournalStep {
	return &apiv1.JournalStep{Name: s.name, Occurrence: s.occurrence, Number: s.number, StartedMs: s.started.UnixMilli()}
}

// StepOf returns the step that ctx belongs to, or else the one that its function is running, or nil.
// own reports the first case.
func StepOf(ctx context.Context) (s *RunningStep, own bool) {
	if s, own = ctx.Value(stepKey{}).(*RunningStep); !own && Of(ctx) != nil {
		s = Of(ctx).step.Load()
	}
	return s, own
}

// KeySuffix returns what the idempotency key of a step adds to that of its function.
func (s *RunningStep) KeySuffix() string {
	suffix := "#" + s.name + "#" + strconv.FormatUint(s.occurrence, 10)
	if s.question != nil { // after a rewind, the same step sends the link of another question
		suffix += "#" + hex.EncodeToString(s.question[:8])
	}
	if s.run > 0 {
		return "@" + strconv.FormatUint(s.run, 10) + suffix
	}
	return suffix
}

// StepOptions configure one step. The zero value selects the options of its function.
type StepOptions struct {
	Pure      bool   // it has no effect, and so needs no compensation
	Retry     []byte // see apiv1.JournalRecord
	TimeoutMS int64
	// Differs is set for a message. It reports whether a receipt shows another one that has had its effect.
	Differs func(receipt []byte) bool
	// Question is the ID of the question whose link the step sends. A wait may run such a step, so it
	// is not the next step for a compensation that was registered ahead.
	Question []byte
	// KeepUncertain lets the function go on after the step's failure without running its compensations.
	KeepUncertain bool

	paired bool
}

// Step returns the recorded outcome of a step, after running and recording it if there is none. It
// passes a result to into. After an error that will be retried, it records nothing and ends the
// attempt.
func (x *Execution) Step(ctx context.Context, name string, opts StepOptions, run StepFunc, into Decoder) *Entry {
	x.enter(name)
	defer x.leave()
	id := x.next(name)
	var compensations []compensation
	if !opts.Pure && opts.Question == nil {
		compensations = x.begin(id)
	}
	opts.paired = len(compensations) > 0
	for {
		e := x.find(id, kindStep)
		if e == nil {
			e = x.tryStep(ctx, id, opts, run, into)
		} else {
			x.views.noteRecordedStep()
			if e.Err == nil {
				x.decode(e, x.value(e), into)
			}
		}
		if e != nil {
			x.latest[name] = e.number
			if e.Err != nil && opts.paired && x.v12Rules {
				x.failed = &failedStep{e, compensations, opts.KeepUncertain}
			}
			return e
		}
	}
}

// tryStep runs a step once. It returns nil if the attempt has ended and another has resumed the
// execution, in which case the step may have been recorded elsewhere.
func (x *Execution) tryStep(ctx context.Context, id identity, opts StepOptions, run StepFunc, into Decoder) *Entry {
	if x.dry != nil && opts.Differs != nil {
		x.predictMessage(id, opts.Differs)
	}
	x.stopIfDry()
	timeoutMS := x.host().Assignment().GetTimeoutMs()
	if timeoutMS > 0 && opts.TimeoutMS > timeoutMS { // the cluster would end the attempt before that
		x.write(&apiv1.JournalWrite{StepTimeoutMs: opts.TimeoutMS})
	}
	if x.flush(); x.yield {
		return nil
	}
	x.stopIfCanceled()
	// The function's own deadline may have passed while the execution was parked. A replay would
	// reset that deadline, and staying in memory must make no difference. So this execution
	// ends, and the next attempt replays.
	if x.parked != nil && ctx.Err() == context.DeadlineExceeded {
		x.write(&apiv1.JournalWrite{Suspend: true})
		x.halt(Outcome{Suspended: true})
	}
	x.PublishViews()
	step := &RunningStep{
		identity: id, run: x.run, number: uint64(len(x.entries)) + 1, started: time.Now(),
		retry: opts.Retry, Pure: opts.Pure, question: opts.Question, Paired: opts.paired,
	}
	doc, timedOut, err := x.runStep(ctx, step, cmp.Or(opts.TimeoutMS, timeoutMS), run)
	if x.halted.Load() { // one of the step's goroutines was stopped, so the result lacks its work
		runtime.Goexit()
	}
	err = x.host().EndOutput(err)
	// A function that could catch this error might make the change again, in another step.
	if conflict := step.Commits.Peek().Conflict(); conflict != nil {
		x.Fail(&MisuseError{fmt.Sprintf("step %s: %v", id, conflict)})
	}
	r := &apiv1.JournalRecord{Kind: kindStep, TookMs: max(time.Since(step.started).Milliseconds(), 1)}
	if err == nil {
		// The function gets the decoded result now too, so that it sees what a replay will see.
		if err := into(doc); err != nil {
			x.Fail(&MisuseError{fmt.Sprintf("step %s: %v", id, err)})
		}
		r.Value = x.store("the result of step "+id.name, doc)
	} else {
		x.stopIfCanceled() // the error is most likely the cancellation's
		f := x.host().Describe(err)
		step.Commits.Peek().Mark(f)
		f.NoEffect = f.NoEffect && !timedOut && !step.Saved.Load()
		r.Error = f.Error
		if !f.Permanent || f.Discard || f.Snooze || f.RateLimitedMs > 0 {
			r.Retry = opts.Retry
			o := Outcome{Err: &StepFailure{id.name, err, f, timedOut}, Step: x.record(id, r)}
			if _, expires := ctx.Deadline(); expires || ctx.Err() != nil {
				x.halt(o)
			}
			x.park(nil, o, 0)
			x.resume(nil)
			return nil
		}
		r.Error.Stack = "" // the journal keeps none
		r.NoEffect = f.NoEffect
	}
	e := x.append(id, r)
	e.finished, e.Err = true, r.Error
	x.flush()
	if r.NoEffect && opts.paired { // only the cluster knows whether an earlier attempt may have acted
		x.fetch(&apiv1.ListJournalRequest{Numbers: []uint64{e.number}})
	}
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

func (x *Execution) runStep(ctx context.Context, step *RunningStep, timeoutMS int64, run StepFunc) (doc []byte, timedOut bool, err error) {
	ctx = context.WithValue(ctx, stepKey{}, step)
	x.step.Store(step)
	x.host().SetStep(step)
	if timeoutMS > 0 {
		var stop context.CancelFunc
		ctx, stop = context.WithTimeoutCause(ctx, time.Duration(timeoutMS)*time.Millisecond, errStepTimeout)
		defer stop()
	}
	defer func() {
		x.step.Store(nil)
		x.host().SetStep(nil)
		if v := recover(); v != nil {
			err = x.host().Panicked(v, debug.Stack())
		}
		timedOut = errors.Is(context.Cause(ctx), errStepTimeout)
	}()
	watched := func(ctx context.Context) ([]byte, error) { return stopsignal.Run(ctx, run) }
	if intercept, ok := ctx.Value(interceptorKey{}).(StepInterceptor); ok {
		doc, err = intercept(ctx, step.name, watched)
	} else {
		doc, err = watched(ctx)
	}
	return doc, false, err
}
