package worker

import (
	"context"
	"errors"
	"fmt"
	"runtime/debug"
	"sync/atomic"
	"time"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/internal/sdkerr"
	"github.com/fanfold/fanfold/sdk/internal/streams"
	"github.com/fanfold/fanfold/sdk/internal/txtracker"
)

// fence identifies the lease of one attempt. It is apiv1.Fence in a comparable form.
type fence struct {
	index uint64
	pos   uint32
}

func fenceOf(f *apiv1.Fence) fence { return fence{f.GetIndex(), f.GetPos()} }

func (f fence) proto() *apiv1.Fence { return &apiv1.Fence{Index: f.index, Pos: f.pos} }

func (f fence) String() string { return fmt.Sprintf("%d.%d", f.index, f.pos) }

func (f fence) after(i int) fence { return fence{f.index, f.pos + uint32(i)} }

func taskAfter(t *apiv1.Task, i int) *apiv1.Task {
	return &apiv1.Task{Job: t.Job, Step: t.Step, Shard: t.Shard + uint64(i)}
}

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
	// revoked is set when the leader no longer accepts the attempt's result.
	revoked atomic.Bool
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
	commits    txtracker.Lazy         // of package outbox; each step of a function has its own

	function    atomic.Pointer[functionAttempt] // set once its durable function runs
	keptInput   []byte                          // that function's input; see loadInput
	compensated bool                            // that function has recorded a compensation since its dispatch
	hardTimeout *time.Timer                     // nil if it has none

	watchdog   *time.Timer // started by its cancellation; marks it as stuck
	stuck      bool
	standalone bool  // it comes from Worker.Context, and stands for any number of attempts
	awaits     int32 // calls of Await that are blocked
}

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
		a.next = a.report(a.outcome(result, err), time.Since(started))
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
	input, err := a.loadInput()
	if err != nil {
		return nil, err
	}
	result, err = task.Run(a.ctx, input)
	if err = a.EndOutput(err); err != nil {
		if err == ErrSuspended { // needs no report, and so no description
			return nil, err
		}
		if a.session.shutdown.isStopping() && sdkerr.Finite(err) && errors.Is(err, sdkerr.ErrDraining) {
			a.cancel(sdkerr.ErrDraining)
		}
		return nil, &handlerError{w.describe(err)}
	}
	return result, nil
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
		a.session.pool.start(next)
	}
}

// timeOut cancels an attempt at its hard timeout. The leader, whose timer started earlier, may have
// dispatched the task again, and its revocation does not reach a worker that is cut off.
func (a *Attempt) timeOut() {
	s := a.session
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.runs(a) {
		s.revoke(a.fence, context.DeadlineExceeded)
	}
}

// abandon fails an attempt whose handler has ignored its timeout.
func (a *Attempt) abandon() {
	s := a.session
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.running[a.fence] != a || !a.settled.CompareAndSwap(false, true) {
		return
	}
	s.watchdog.markStuck(a)
	if !a.leaseLost.Load() {
		f := a.Worker().describe(context.DeadlineExceeded)
		f.Timeout = true
		f.Stuck = true // the cluster must not free the slot, which the handler still occupies
		s.reports.failures[a.fence] = a.msg
		outcome := &apiv1.Report_Failure{Failure: f}
		s.reports.post(a.fence, &apiv1.Report{Fence: a.msg.Fence, Task: a.msg.Task, Outcome: outcome})
	}
}
