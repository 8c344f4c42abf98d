package worker

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"time"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
	"github.com/fanfold/fanfold/sdk/internal/replay"
	"github.com/fanfold/fanfold/sdk/internal/sdkerr"
	"github.com/fanfold/fanfold/sdk/internal/warn"
)

// This file connects durable functions, which package replay runs, to attempts and the work stream.

// isFunction reports whether the attempt runs a durable function, whose timeouts apply to each
// step.
func (a *Attempt) isFunction() bool {
	task := a.Task()
	return task != nil && task.Function
}

// functionAttempt is an attempt of a durable function. It implements replay.Host.
type functionAttempt struct {
	*Attempt
	sequence  uint64 // of the latest write
	replaying atomic.Bool
	inWrites  atomic.Int64 // nanoseconds
	recorded  atomic.Bool  // it has added an entry, which has reset the count of attempts

	// How the attempt has ended, whatever an interceptor makes of its error.
	suspended  atomic.Bool // the cluster has ended the lease
	stale      atomic.Bool // the lease is not valid, so the attempt is released
	failedStep *apiv1.JournalRecord
	returned   []uint64
	held       *replay.HeldError

	step      atomic.Pointer[replay.RunningStep]
	begun     atomic.Pointer[replay.RunningStep] // the latest step with an effect, until it is recorded
	stepTimer *time.Timer                        // reports a step that takes a while
}

// ErrSuspended is what interceptors see of an attempt whose function waits. Like a snooze, it is no
// failure.
var ErrSuspended error = suspendedError{}

type suspendedError struct{}

func (suspendedError) Error() string { return "the function is suspended" }

// Postponed reports that the attempt does not count as a failure. Package otel asks for it.
func (suspendedError) Postponed() bool { return true }

// RunFunction runs one attempt of the durable function h.
func RunFunction(ctx context.Context, input []byte, h Handler) ([]byte, error) {
	a := AttemptOf(ctx, "a durable function")
	f := &functionAttempt{Attempt: a}
	a.function.Store(f)
	o := replay.Run(ctx, f, &a.session.worker.parked, input, h)
	f.failedStep = o.Step
	f.returned = o.Returned
	f.held, _ = o.Err.(*replay.HeldError)
	if f.held != nil && errors.Is(f.held.Err, replay.ErrMessageChanged) {
		f.begun.Store(nil) // nothing was sent
	}
	switch {
	case f.held != nil && !replay.IsDry(ctx):
		warn.Once(a.session.log, a.msg.Kind, "a function does not fit, and its job is held; further jobs are not logged",
			"task", a.msg.Kind, "job", a.msg.Job, "reason", f.held.Error(), "stack", f.Describe(f.held.Err).Error.Stack)
	case o.Suspended:
		f.suspended.Store(true)
		return nil, ErrSuspended
	case o.Final:
		return nil, a.Worker().Errors.Permanent(o.Err)
	}
	return o.Result, o.Err
}

// MessageWaits is the type of the error that ends an attempt whose message must wait at a limit.
const MessageWaits = "fanfold.MessageWaits"

// failureOf completes the failure of a function's attempt with the step that has caused it.
func (f *functionAttempt) failureOf(failure *apiv1.Failure) {
	failure.Returned = f.returned
	if (!failure.Snooze && failure.RateLimitedMs == 0) || failure.Error.GetType() == MessageWaits {
		failure.Step = f.failedStep
	}
}

// addBegun completes a report with the step that a strict function leaves unrecorded, so that no
// other code takes its place.
func (f *functionAttempt) addBegun(r *apiv1.Report) {
	if step := f.begun.Load(); step != nil && r != nil && f.Strict() {
		r.Begun = step.Proto()
	}
}

// heldFailure is the report that holds a job.
func (f *functionAttempt) heldFailure() *apiv1.Failure {
	return &apiv1.Failure{Error: f.Describe(f.held.Err).Error, Snooze: true, RetryAfterMs: 5000, HeldAt: f.held.Entry}
}

func (f *functionAttempt) HasReplies() bool { return f.replies.newest.Load() != nil }

func (f *functionAttempt) TakeReplies() []*apiv1.Reply { return f.takeReplies() }

func (f *functionAttempt) Key(undone uint32, suffix string) string { return f.stepKey(undone, suffix) }

func (f *functionAttempt) SetReplaying(on bool) { f.replaying.Store(on) }

func (f *functionAttempt) Describe(err error) *apiv1.Failure { return f.Worker().describe(err) }

func (f *functionAttempt) Unseal(doc []byte) ([]byte, error) {
	f.session.client.Retain(f.msg.Job, doc)
	return f.session.client.Unseal(doc)
}

// Strict reports whether the attempt's function holds its job when it does not fit. A lenient run keeps
// that behavior and its keys until it ends.
func (a *Attempt) Strict() bool {
	return a.Task().Strict && (a.msg.V12Rules || !a.msg.Journal.GetLenient())
}

func (f *functionAttempt) HasCodec() bool { return f.session.client.HasCodec() }

func (f *functionAttempt) HasTask(name string) bool { return f.session.worker.Tasks[name] != nil }

// HasOtherTypes reports whether the input may have been written for another Go type than the task's.
func (a *Attempt) HasOtherTypes() bool { return a.msg.OtherTypes }

func (f *functionAttempt) ClusterVersion() uint32 { return f.session.clusterVersion.Load() }

func (f *functionAttempt) Warn(text string, deviation bool) {
	if deviation {
		defer f.replaying.Store(f.replaying.Swap(false))
		f.WarnOfMistake("the function departs from its journal and continues, because its run was recorded as lenient",
			"reason", text)
		return
	}
	warn.Once(f.session.log, f.msg.Kind, text, "task", f.msg.Kind, "job", f.msg.Job)
}

func (f *functionAttempt) WarnOfCall(text, call, job string) {
	defer f.replaying.Store(f.replaying.Swap(false))
	f.WarnOfMistake(text, "call", call, "child", job)
}

// reportStepAfter is how long a step runs before the leader is told of it. Quick steps thus cost no
// message.
const reportStepAfter = 200 * time.Millisecond

func (f *functionAttempt) SetStep(step *replay.RunningStep) {
	f.step.Store(step)
	if step != nil && !step.Pure {
		f.begun.Store(step)
	}
	switch {
	case f.stepTimer == nil:
		f.stepTimer = time.AfterFunc(reportStepAfter, f.reportStep)
	case step != nil:
		f.stepTimer.Reset(reportStepAfter)
	case !f.stepTimer.Stop():
		f.reportStep()
	}
}

func (f *functionAttempt) reportStep() {
	s := f.session
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.runs(f.Attempt) {
		return
	}
	p := f.copyProgress()
	p.Step = nil
	if step := f.step.Load(); step != nil {
		p.Step = step.Proto()
	}
	f.progress = p
	s.sender.progress[f.fence] = p
	s.sender.flushDue = true
	s.sender.wakeUp()
}

func (f *functionAttempt) Panicked(value any, stack []byte) error {
	return f.Worker().Errors.Panicked(value, stack)
}

func (f *functionAttempt) Store(doc []byte) (*apiv1.Value, error) {
	doc, err := f.session.client.Seal(doc)
	if err != nil {
		return nil, err
	}
	if err := CheckSize(doc); err != nil {
		return nil, fmt.Errorf("%w: %w", replay.ErrRejected, err)
	}
	f.session.client.Retain(f.msg.Job, doc)
	return &apiv1.Value{Inline: doc}, nil // the write uploads it if necessary
}

func (f *functionAttempt) List(q *apiv1.ListJournalRequest) (page *apiv1.ListJournalResponse, err error) {
	c := f.session.client
	q.Id, q.Namespace, q.Step = f.msg.Job, c.Namespace(), f.msg.Step
	err = c.CallForTask(f.ctx, func(ctx context.Context, api apiv1connect.FanfoldClient) (err error) {
		page, err = api.ListJournal(ctx, q)
		return err
	})
	return page, err
}

func (f *functionAttempt) Read(number uint64) ([]byte, error) {
	what := &apiv1.ReadValueRequest_Journal{Journal: &apiv1.JournalRef{Step: f.msg.Step, Number: number}}
	return f.session.client.ReadValue(f.ctx, &apiv1.ReadValueRequest{Id: f.msg.Job, What: what})
}

func (f *functionAttempt) ReadInput(job string) ([]byte, error) {
	doc, err := f.session.client.ReadValue(f.ctx, &apiv1.ReadValueRequest{Id: job, What: &apiv1.ReadValueRequest_Input{Input: true}})
	if errors.Is(err, sdkerr.ErrNotFound) {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	return f.Unseal(doc)
}

func (f *functionAttempt) Publish(view string, doc []byte, onlyIfUnset bool) {
	if w := f.session.worker; onlyIfUnset && !w.viewsDenied.Load() {
		has, denied := w.Client.HasView(f.ctx, f.msg.Job, view)
		w.viewsDenied.Store(denied)
		if has {
			return
		}
	}
	if err := f.TellJob(f.ctx, &apiv1.TellJobRequest{Show: view, Value: doc}); err != nil && f.ctx.Err() == nil {
		f.WarnOfMistake("a view was not published", "view", view, "error", err)
	}
}

// repairedMessage marks the refusal with which the cluster ends a lease at a repaired entry, which
// it has recorded. The refusal has no code of its own.
const repairedMessage = "was repaired at this entry"

// Write does not give up when the attempt's context ends: a step that has run should be recorded,
// and only the cluster can tell whether it still may be.
func (f *functionAttempt) Write(w *apiv1.JournalWrite) (yield bool, err error) {
	s := f.session
	f.sequence++
	w.Fence, w.Task, w.Sequence = f.msg.Fence, f.msg.Task, f.sequence
	pending := &journalWrite{attempt: f.Attempt, msg: w, answered: make(chan struct{})}
	started := time.Now()
	s.journal.add(pending)
	select {
	case <-pending.answered:
		f.inWrites.Add(int64(time.Since(started)))
	case <-s.over:
		f.stale.Store(true)
		return false, sdkerr.ErrDraining
	}
	switch ack := pending.ack; {
	case ack.Accepted:
		if len(w.Records) > 0 {
			f.progressed()
		}
		return ack.Paused || pending.yield, nil
	case ack.Code == "STALE" || ack.Code == "CANCELED":
		f.stale.Store(true)
		f.suspended.Store(ack.Paused || strings.Contains(ack.Message, repairedMessage))
		return false, f.Worker().Errors.Rejection(ack.Code, ack.Message)
	case ack.Code == "INVALID" || ack.Code == "TOO_LARGE":
		return false, fmt.Errorf("%w: %s", replay.ErrRejected, ack.Message)
	default:
		return false, f.Worker().Errors.Rejection(ack.Code, ack.Message)
	}
}

// progressed does what the cluster has done for a new entry: the next step starts afresh.
func (f *functionAttempt) progressed() {
	f.recorded.Store(true)
	f.begun.Store(nil)
	if f.hardTimeout != nil {
		f.hardTimeout.Reset(time.Duration(f.msg.HardTimeoutMs) * time.Millisecond)
	}
}

// Counts returns the number of the attempt, and how often the task has lost its worker. For a
// function, both refer to its current step.
func (a *Attempt) Counts() (attempt, crashes int) {
	if f := a.function.Load(); f != nil && f.recorded.Load() {
		return 1, 0
	}
	return int(a.msg.Attempt), int(a.msg.Crashes)
}

// timeInWrites returns how long an attempt has waited for its journal writes.
func (a *Attempt) timeInWrites() time.Duration {
	if f := a.function.Load(); f != nil {
		return time.Duration(f.inWrites.Load())
	}
	return 0
}

// ReadReceipt returns the document of apiv1.JournalRef.receipt for the running step.
func ReadReceipt(ctx context.Context) ([]byte, error) {
	a := AttemptOf(ctx, "Send")
	if !a.msg.Journal.GetHasReceipts() {
		return []byte("null"), nil
	}
	running, _ := replay.StepOf(ctx)
	ref := &apiv1.JournalRef{Step: a.msg.Step, Receipt: running.ReceiptName()}
	c := a.session.client
	what := &apiv1.ReadValueRequest_Journal{Journal: ref}
	doc, err := c.ReadValue(ctx, &apiv1.ReadValueRequest{Id: a.msg.Job, What: what})
	if err != nil {
		return nil, err
	}
	return c.Unseal(doc)
}
