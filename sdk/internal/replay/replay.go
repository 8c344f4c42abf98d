package replay

import (
	"context"
	"errors"
	"runtime"
	"runtime/debug"
	"sync"
	"sync/atomic"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// Host is one attempt of a function's task, on a worker.
type Host interface {
	Assignment() *apiv1.Assignment
	// Input returns the task's input, which the cache keeps for the next attempt. Nobody modifies it.
	Input() []byte
	// Strict reports whether the function holds its job when it does not fit; see fit.go.
	Strict() bool
	// ClusterVersion returns the version that came with the latest assignment.
	ClusterVersion() uint32
	// Write completes w with the attempt's identity, and waits until the cluster has committed it.
	// If yield is true, the function should suspend before it does more.
	Write(w *apiv1.JournalWrite) (yield bool, err error)
	HasReplies() bool
	// TakeReplies removes and returns the replies that the function has staged.
	TakeReplies() []*apiv1.Reply
	// Key returns the idempotency key of the step with a suffix, after that many compensations of the function.
	Key(undone uint32, suffix string) string
	// List completes q with the function's job and step, and sends it.
	List(q *apiv1.ListJournalRequest) (*apiv1.ListJournalResponse, error)
	// Read downloads the value of an entry.
	Read(number uint64) ([]byte, error)
	// ReadInput returns the input of a child job, or nil if another attempt could not read it either.
	ReadInput(job string) ([]byte, error)
	// Publish sets a view to an encoded value, and logs a failure.
	Publish(view string, doc []byte, onlyIfUnset bool)
	// Store applies the codec to a document, and uploads it if it is large.
	Store(doc []byte) (*apiv1.Value, error)
	// HasCodec reports whether values must be hidden from the cluster.
	HasCodec() bool
	// HasTask reports whether the worker has a handler for a task.
	HasTask(name string) bool
	// Unseal reverses the codec.
	Unseal(doc []byte) ([]byte, error)
	// Describe converts an error of the application, and Panicked a recovered value.
	Describe(err error) *apiv1.Failure
	Panicked(value any, stack []byte) error
	// SetReplaying mutes the attempt's log while the function repeats what it has done before.
	SetReplaying(bool)
	// SetStep says which step is running, or that none is.
	SetStep(*RunningStep)
	// EndOutput stores the stream values of a step that has returned err, and returns its outcome.
	EndOutput(err error) error
	// Warn reports what would hold a strict function. Only a deviation is specific to the job.
	Warn(text string, deviation bool)
	// WarnOfCall writes to the job's log that the effect of a call stays.
	WarnOfCall(text, call, job string)
}

// Outcome is how an attempt of a function has ended.
type Outcome struct {
	Result []byte
	Err    error
	// Final reports that another attempt would fail with Err too.
	Final bool
	// Step is the step that has failed with Err, or nil.
	Step *apiv1.JournalRecord
	// Returned has the failed entries whose errors Err wraps.
	Returned []uint64
	// Suspended reports that the cluster has ended the lease, so the attempt needs no report.
	Suspended bool
}

// ErrRejected marks the errors of Host.Write and Host.Store that would recur in another attempt.
var ErrRejected = errors.New("the cluster cannot record it")

// Handler decodes a function's input, calls the function and encodes its result.
type Handler func(ctx context.Context, input []byte) ([]byte, error)

// turn is the time during which an attempt drives an execution.
type turn struct {
	ctx  context.Context
	host Host
	done chan Outcome // capacity 1; the first outcome counts
	over bool         // the attempt's end no longer cancels the execution; guarded by Execution.mu
}

func (t *turn) finish(o Outcome) {
	select {
	case t.done <- o:
	default:
	}
}

// Execution is a function's goroutine and its view of the journal. Except where noted, the fields
// belong to that goroutine.
type Execution struct {
	cache  *Cache
	key    taskKey
	ctx    context.Context // the function's; canceled when the execution must end
	cancel context.CancelCauseFunc
	strict bool
	dry    *DryRun // nil on a worker

	v12Rules bool // see apiv1.Assignment

	mu      sync.Mutex
	turn    atomic.Pointer[turn] // the latest; changed under mu
	halted  atomic.Bool          // some goroutine has ended the execution
	busy    atomic.Bool          // an operation is in progress
	parked  *parking             // its latest stay in the cache
	views   deferredViews
	step    atomic.Pointer[RunningStep] // nil in the function's body
	reached atomic.Uint64               // a copy of cursor for other goroutines

	journal
	yield    bool              // suspend before the next new entry
	counts   map[string]uint64 // operations so far, by name
	latest   map[string]uint64 // the number of the latest step, by name
	ahead    []compensation    // those whose steps the function has not reached
	failed   *failedStep       // nil unless the latest operation was one
	seen     []uint64          // failed calls whose errors the function has got since its last new entry
	promised []identity        // the steps whose keys compensations have got
	changes  map[string]*change
	batch    signalBatch
	warned   bool               // of a deviation
	deferred *deferredOperation // nil unless the latest operation ran during a panic
}

// Run runs one attempt of a function: it resumes its parked execution or starts another, and returns
// when the function has finished, failed or suspended.
func Run(ctx context.Context, host Host, cache *Cache, input []byte, handler Handler) Outcome {
	t := &turn{ctx: ctx, host: host, done: make(chan Outcome, 1)}
	task := host.Assignment()
	key := keyOf(task)
	x := cache.take(ctx, key, task.GetJournal())
	resumed := x != nil
	if !resumed {
		x = &Execution{cache: cache, key: key, counts: map[string]uint64{}, latest: map[string]uint64{}}
		x.strict, x.dry = host.Strict(), dryRunOf(ctx)
		x.v12Rules = x.strict && task.V12Rules
		x.ctx, x.cancel = context.WithCancelCause(functionContext{context.Background(), x})
	}
	x.mu.Lock()
	x.turn.Store(t)
	x.mu.Unlock()
	defer context.AfterFunc(ctx, func() { x.interrupt(t) })()
	switch {
	case !resumed:
		go x.main(input, handler)
	case x.ctx.Err() != nil: // its goroutine may have ended before it saw this turn
		return Outcome{Err: context.Cause(x.ctx)}
	default:
		close(x.parked.resumed)
	}
	o := <-t.done
	x.commitBeforeHold(host, o)
	return o
}

// interrupt passes the cancellation of an attempt on to the function.
func (x *Execution) interrupt(t *turn) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if !t.over {
		x.cancel(context.Cause(t.ctx))
	}
}

func (x *Execution) host() Host { return x.turn.Load().host }

// functionContext gives a function the values of whichever attempt is running it.
type functionContext struct {
	context.Context
	x *Execution
}

type executionKey struct{}

func (c functionContext) Value(key any) any {
	if key == (executionKey{}) {
		return c.x
	}
	if t := c.x.turn.Load(); t != nil {
		return t.ctx.Value(key)
	}
	return nil
}

// Of returns the execution of a function's context, or nil.
func Of(ctx context.Context) *Execution {
	x, _ := ctx.Value(executionKey{}).(*Execution)
	return x
}

var (
	errGoexit = errors.New("the function ended its goroutine by runtime.Goexit")
	errEnded  = errors.New("this execution of the function has ended")
)

// main is the function's goroutine.
func (x *Execution) main(input []byte, handler Handler) {
	defer func() {
		t, err := x.turn.Load(), errGoexit
		if v := recover(); v != nil {
			err = t.host.Panicked(v, debug.Stack())
			if x.strict {
				err = &HeldError{x.reached.Load() + 1, x.explainDeferred(err)}
			} else if x.cursor == x.ordered {
				x.PublishViews()
			}
		}
		t.finish(Outcome{Err: err}) // unless the turn has its outcome
		x.cancel(errEnded)
	}()
	x.catchUp(nil)
	if x.run > 0 {
		input = x.value(x.entries[0])
	}
	x.setReplaying(x.written > min(x.run, 1))
	result, err := handler(x.ctx, input)
	x.end(result, err)
}

// end handles the return of the function.
func (x *Execution) end(result []byte, err error) {
	var next *Continuation
	continues := errors.As(err, &next)
	if err != nil && !continues && x.failed != nil && !x.failed.entry.noEffect {
		x.failed = nil // the compensation of the job covers it
	}
	x.enter("return")
	x.checkNotLate()
	if continues {
		result, err = next.Input, nil
		// The end of the run would void all but the signals that it has received.
		x.pending = x.batch.uncommitted.Load().GetRecords()
		x.cancels = nil
	}
	// No code needs a marker at the end, and a retry would not see the failed step before it.
	for n := len(x.pending); n > 0 && isOptional(x.pending[n-1].Kind, x.pending[n-1].Added); n-- {
		x.pending = x.pending[:n-1]
	}
	x.checkReturn(err)
	o := Outcome{Result: result, Err: err, Final: err != nil, Returned: x.entriesIn(err)}
	if x.dry != nil {
		x.halt(o)
	}
	x.PublishViews()
	x.settleCalls(err != nil)
	if len(x.pending) > 0 || x.hasMarks() || (err != nil && x.host().HasReplies()) {
		x.write(&apiv1.JournalWrite{})
	}
	if observe, ok := x.ctx.Value(observerKey{}).(func(Outcome)); ok && x.strict {
		observe(o)
	}
	if next != nil {
		x.write(&apiv1.JournalWrite{NextInput: x.store("the next input", result)})
		o = Outcome{Suspended: true}
	}
	x.turn.Load().finish(o)
}

// Continuation is the error by which a function continues as new.
type Continuation struct{ Input []byte }

func (*Continuation) Error() string { return "the function continues as new" }

// halt ends the attempt with an outcome, and the calling goroutine.
func (x *Execution) halt(o Outcome) {
	x.halted.Store(true)
	x.turn.Load().finish(o)
	x.cancel(errEnded)
	runtime.Goexit()
}

// Abort fails the function for good. It does not return.
func (x *Execution) Abort(err error) { x.halt(Outcome{Err: err, Final: true}) }

// giveUp ends the attempt with an error of its host. It does not return.
func (x *Execution) giveUp(err error) {
	if errors.Is(err, ErrRejected) {
		x.Fail(err)
	}
	x.halt(Outcome{Err: err})
}

// stopIfCanceled does not return if the execution must end.
func (x *Execution) stopIfCanceled() {
	if x.ctx.Err() != nil {
		x.halt(Outcome{Err: context.Cause(x.ctx)})
	}
}

// enter begins an operation, which the caller ends with leave.
func (x *Execution) enter(name string) {
	x.lock(name)
	x.passCompensations()
	x.settleFailedStep()
}

// lock is the part of enter that does not move the function on in its journal.
func (x *Execution) lock(name string) {
	x.stopIfCanceled()
	if !x.busy.CompareAndSwap(false, true) {
		x.Fail(&MisuseError{name + ": another operation of the function is in progress; use package durable neither inside a step nor from other goroutines"})
	}
}

func (x *Execution) leave() { x.busy.Store(false) }
