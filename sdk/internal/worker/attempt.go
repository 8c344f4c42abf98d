package worker

import (
	"context"
	"errors"
	"fmt"
	"runtime/debug"
	"sync/atomic"
	"time"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/wire"
	"github.com/fanfold/fanfold/sdk/internal/dbcommit"
	"github.com/fanfold/fanfold/sdk/internal/sdkerr"
	"github.com/fanfold/fanfold/sdk/internal/streams"
)

// fence identifies the lease of one attempt. It is apiv1.Fence in a comparable form.
type fence struct {
	index uint64
	pos   uint32
}

func fenceOf(f *apiv1.Fence) fence { return fence{f.GetIndex(), f.GetPos()} }

func (f fence) proto() *apiv1.Fence { return &apiv1.Fence{Index: f.index, Pos: f.pos} }

func (f fence) String() string { return fmt.Sprintf("%d.%d", f.index, f.pos) }

// Attempt is one run of a task's handler.
type Attempt struct {
	session *session
	msg     *apiv1.Assignment
	fence   fence
	ctx     context.Context
	cancel  context.CancelCauseFunc
	// reported is set by the first to report the attempt: the handler's goroutine or the drain.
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
	next         *Attempt   // what its goroutine runs next
	saved        savedState // the task's checkpoint and sub-steps
	batch        *itemBatch // the items that it runs; nil for a single task
	partOf       *itemBatch // the batch that it is an item of, or nil

	replies stagedReplies // to requests; sent with its result

	output atomic.Pointer[streams.Writer] // nil until it appends to a stream

	panicPlace atomic.Pointer[string] // see LocatePanic
	commits    dbcommit.Lazy          // of package outbox; each step of a function has its own

	function    atomic.Pointer[functionAttempt] // set once its durable function runs
	compensated bool                            // that function has recorded a compensation since its dispatch
	hardTimeout *time.Timer                     // nil if it has none

	watchdog *time.Timer // started by its cancellation; marks it as stuck
	stuck    bool
	awaits   int32 // calls of Await that are blocked
}

// timeoutGrace is how long a handler may outlast its timeout or cancellation before it is stuck.
const timeoutGrace = 10 * time.Second

// run executes the attempt and reports its outcome.
func (a *Attempt) run() {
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
	if ms := a.msg.TimeoutMs; ms > 0 && !a.isFunction() {
		limit := time.Duration(ms) * time.Millisecond
		ctx, stop := context.WithTimeout(a.ctx, limit)
		defer stop()
		a.ctx = ctx
		giveUp := time.AfterFunc(limit+timeoutGrace, a.abandon)
		defer giveUp.Stop()
	}
	if ms := a.msg.HardTimeoutMs; ms > 0 {
		a.hardTimeout = time.AfterFunc(time.Duration(ms)*time.Millisecond, a.timeOut)
		defer a.hardTimeout.Stop()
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
func (a *Attempt) do() (result []byte, err error) {
	w := a.session.worker
	defer func() {
		if v := recover(); v != nil {
			err = w.Errors.Panicked(v, debug.Stack())
			if place := a.panicPlace.Load(); place != nil {
				err = fmt.Errorf("%s: %w", *place, err)
			}
			err = &handlerError{w.describe(err)}
		}
	}()
	task := a.Task()
	if task == nil {
		return nil, errUnknownTask
	}
	input := a.msg.Input
	if a.msg.Large {
		what := &apiv1.ReadValueRequest{Id: a.msg.Job, What: &apiv1.ReadValueRequest_Task{Task: a.msg.Task}}
		if input, err = a.session.client.ReadValue(a.ctx, what); err != nil {
			err = fmt.Errorf("read the input: %w", err)
			// If the cluster itself cannot read the input, a released task would come back forever.
			if code, _ := w.Errors.RejectionCode(err); code == "INTERNAL" {
				return nil, err
			}
			pauseAfterRejection(a.ctx) // the task may come straight back to this worker
			return nil, &transferError{err: err}
		}
	}
	a.msg.Input = nil // let the handler's copy be the only reference
	if input, err = a.session.client.Unseal(input); err != nil {
		return nil, err // another worker may have the key
	}
	result, err = task.Run(a.ctx, input)
	if err = a.EndOutput(err); err != nil {
		if err == ErrSuspended { // needs no report, and so no description
			return nil, err
		}
		if a.session.isStopping() && sdkerr.Finite(err) && errors.Is(err, sdkerr.ErrDraining) {
			a.cancel(sdkerr.ErrDraining)
		}
		return nil, &handlerError{w.describe(err)}
	}
	return result, nil
}

// outcome builds the attempt's report, or returns nil if none is needed.
func (a *Attempt) outcome(result []byte, err error) *apiv1.Report {
	function := a.function.Load()
	if function != nil && function.suspended.Load() {
		return nil
	}
	if function != nil && function.stale.Load() && !a.leaseLost.Load() {
		return released(a.msg.Fence, a.msg.Task) // a revoked lease keeps its slot until then
	}
	r := &apiv1.Report{Fence: a.msg.Fence, Task: a.msg.Task}
	if function != nil && function.held != nil && !a.leaseLost.Load() {
		r.Outcome = &apiv1.Report_Failure{Failure: function.heldFailure()}
		return r
	}
	if err == nil && a.leaseLost.Load() && len(result) > wire.MaxInline {
		return nil // the result would be rejected, so skip its upload
	}
	if err == nil && !a.msg.Open {
		result, err = a.session.client.Seal(result)
	}
	if err == nil {
		value, verr := a.value(result)
		switch {
		case verr == nil:
			if value.Blob != nil {
				a.session.keepUpload(a, result)
			}
			r.Outcome, r.Replies = &apiv1.Report_Result{Result: value}, a.takeReplies()
			return r
		case errors.Is(verr, sdkerr.ErrTooLarge):
			err = a.Worker().Errors.Permanent(verr)
		default:
			err = &transferError{err: verr, ran: true}
		}
	}
	if a.leaseLost.Load() {
		return nil
	}
	transfer, isTransfer := errors.AsType[*transferError](err)
	if isTransfer {
		a.noteAbandonedTransfer(transfer)
	}
	switch {
	case isTransfer && !transfer.ran, errors.Is(err, errUnknownTask):
		return unstarted(r.Fence, r.Task)
	case isTransfer, errors.Is(context.Cause(a.ctx), sdkerr.ErrLeaseLost):
		return lostLease(r.Fence, r.Task)
	case a.interrupted():
		return released(r.Fence, r.Task)
	}
	f := a.Worker().describe(err)
	f.Timeout = f.Timeout || errors.Is(context.Cause(a.ctx), context.DeadlineExceeded)
	a.commits.Peek().Mark(f)
	if function != nil {
		dbcommit.KeepMark(f)
		function.failureOf(f)
	}
	r.Outcome = &apiv1.Report_Failure{Failure: f}
	a.session.failed(a, f)
	return r
}

// value prepares a result for its report, uploading it if it is large. The work is already done, so
// the upload is retried for as long as the lease lasts.
func (a *Attempt) value(result []byte) (*apiv1.Value, error) {
	if len(result) <= wire.MaxInline {
		return &apiv1.Value{Inline: result}, nil
	}
	ctx := context.WithoutCancel(a.ctx) // a result that arrives after the timeout still counts
	wanted := func() bool {
		draining := errors.Is(context.Cause(a.ctx), sdkerr.ErrDraining) && a.session.life.Err() == nil
		holdsLease := func() bool { return !a.reported.Load() && !a.leaseLost.Load() }
		return !a.interrupted() || (draining && holdsLease())
	}
	client := a.session.client
	for began := time.Now(); ; {
		value, err := client.Upload(ctx, result, wanted)
		isHopeless := errors.Is(err, sdkerr.ErrTooLarge) || errors.Is(err, sdkerr.ErrClosed)
		if err == nil || isHopeless || !wanted() {
			return value, err
		}
		if errors.Is(err, context.DeadlineExceeded) {
			continue
		}
		// To give the task back would repeat its effect without end, because that counts no attempt.
		client.NoteRetriedUpload(began, err)
		if !pauseAfterRejection(a.session.life) {
			return nil, err
		}
	}
}

// interrupted reports whether the worker canceled the attempt's context, in which case the
// handler's error is not a failure of the task.
func (a *Attempt) interrupted() bool {
	cause := context.Cause(a.ctx)
	for _, ours := range []error{sdkerr.ErrLeaseLost, sdkerr.ErrDraining, sdkerr.ErrJobCanceled, sdkerr.ErrJobFailed} {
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

// unstarted is released for a task whose handler was not called.
func unstarted(f *apiv1.Fence, t *apiv1.Task) *apiv1.Report {
	r := released(f, t)
	r.Unstarted = true
	return r
}

// report queues r for sending, unless the attempt has already been reported. took is the handler's
// duration. It returns the attempt that inherits the slot, if any, which the caller must run.
func (a *Attempt) report(r *apiv1.Report, took time.Duration) (next *Attempt) {
	if a.reported.CompareAndSwap(false, true) {
		if f := a.function.Load(); f != nil {
			f.addBegun(r)
		}
		next = a.session.finish(a, r, took)
	}
	a.cancel(nil)
	return next
}

// reportAndStartNext is report for callers that cannot run the next attempt themselves.
func (a *Attempt) reportAndStartNext(r *apiv1.Report, took time.Duration) {
	if next := a.report(r, took); next != nil {
		a.session.begin(next)
	}
}

// begin runs an attempt, preferably on an idle goroutine, whose stack has already grown.
func (s *session) begin(a *Attempt) {
	select {
	case s.work <- a:
	default:
		go s.workOn(a)
	}
}

// workOn runs a and then further attempts. It returns if there are more idle goroutines than slots.
func (s *session) workOn(a *Attempt) {
	for {
		a.run()
		if a.next != nil {
			a, a.next = a.next, nil // unlink, so that a leaked context does not retain later attempts
			continue
		}
		if int(s.idlers.Add(1)) > s.slots {
			s.idlers.Add(-1)
			return
		}
		select {
		case a = <-s.work:
			s.idlers.Add(-1)
		case <-s.over:
			return
		}
	}
}

// finish ends an attempt and queues its report, if r is not nil. It returns the attempt that
// inherits the slot, if any, which the caller must run.
func (s *session) finish(a *Attempt, r *apiv1.Report, took time.Duration) (next *Attempt) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.running, a.fence)
	delete(s.progress, a.fence)
	if c := s.stats[a.msg.Kind]; c != nil {
		c.add(a.outcomeOf(r), took)
	}
	if r != nil {
		s.post(a.fence, r)
	}
	next = s.freeSlot(a, took)
	s.noteChange()
	return next
}

// failed logs a failure that is about to be reported.
func (s *session) failed(a *Attempt, f *apiv1.Failure) {
	s.failureLog.attempt(s.log, a.msg, f)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.failures[a.fence] = a.msg
}

// A handler is stuck if it is still running timeoutGrace after its timeout or its cancellation. Go
// cannot stop a goroutine, so the handler keeps its slot, here and in the cluster, until it
// returns.

// health is Healthy. Precondition: mu is held.
func (s *session) health() error {
	if s.stuck == 0 {
		return nil
	}
	if s.lanes == nil && s.stuck >= s.slots {
		return fmt.Errorf("%w (%d slots)", sdkerr.ErrStuck, s.slots)
	}
	for _, l := range s.lanes {
		if l.stuck >= l.slots {
			return fmt.Errorf("%w (queue %s, %d slots)", sdkerr.ErrStuck, l.queue, l.slots)
		}
	}
	return nil
}

// timeOut cancels an attempt at its hard timeout. The leader, whose timer started earlier, may have
// dispatched the task again, and its revocation does not reach a worker that is cut off.
func (a *Attempt) timeOut() {
	s := a.session
	s.mu.Lock()
	defer s.mu.Unlock()
	s.revoke(a.fence, context.DeadlineExceeded)
}

// abandon fails an attempt whose handler has ignored its timeout.
func (a *Attempt) abandon() {
	s := a.session
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.running[a.fence] != a || !a.settled.CompareAndSwap(false, true) {
		return
	}
	s.markStuck(a)
	if !a.leaseLost.Load() {
		f := a.Worker().describe(context.DeadlineExceeded)
		f.Timeout = true
		f.Stuck = true // the cluster must not free the slot, which the handler still occupies
		s.failures[a.fence] = a.msg
		s.post(a.fence, &apiv1.Report{Fence: a.msg.Fence, Task: a.msg.Task, Outcome: &apiv1.Report_Failure{Failure: f}})
	}
}

// watch counts a canceled attempt as stuck unless it ends in time. Precondition: mu is held.
func (s *session) watch(a *Attempt) {
	if a.watchdog != nil {
		return
	}
	a.watchdog = time.AfterFunc(timeoutGrace, func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		if s.running[a.fence] == a && !a.settled.Load() {
			s.markStuck(a)
		}
	})
}

// markStuck counts an attempt as stuck. Precondition: mu is held.
func (s *session) markStuck(a *Attempt) {
	if a.stuck {
		return
	}
	healthy := s.health() == nil
	a.stuck = true
	s.stuck++
	if a.lane != nil {
		a.lane.stuck++
	}
	s.log.Warn("task ignored its timeout or cancellation; it keeps its slot until it returns",
		"job", a.msg.Job, "step", a.msg.Step, "task", a.msg.Kind, "timeout_ms", a.msg.TimeoutMs)
	if err := s.health(); err != nil && healthy {
		s.log.Error("worker is stuck: make its handlers return when their context ends, and restart it", "error", err)
		if s.worker.ExitWhenStuck {
			select {
			case s.giveUp <- err:
			default:
			}
		}
	}
	s.noteChange()
}

// unwatch is called when an attempt has ended. Precondition: mu is held.
func (s *session) unwatch(a *Attempt) {
	if a.watchdog != nil {
		a.watchdog.Stop()
	}
	if a.stuck {
		a.stuck = false
		s.stuck--
		if a.lane != nil {
			a.lane.stuck--
		}
	}
}
