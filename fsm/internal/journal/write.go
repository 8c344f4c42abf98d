package journal

import (
	"slices"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/children"
	"github.com/fanfold/fanfold/fsm/internal/dispatch"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/lease"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
	"github.com/fanfold/fanfold/fsm/internal/signals"
	"github.com/fanfold/fanfold/fsm/internal/txn"
	"github.com/fanfold/fanfold/fsm/internal/uncertaineffect"
	"github.com/fanfold/fanfold/fsm/internal/worker"
	"github.com/fanfold/fanfold/fsm/internal/workflow"
)

// attempt is a valid lease of a function.
type attempt struct {
	function
	session *dispatch.Session
	fence   record.Fence
	lease   *dispatch.Lease
}

// Write appends entries to the journal of a running function, starts and cancels its calls, and
// suspends it or continues it as new if the command asks for that. The answer's State tells the
// worker whether the job is paused.
//
// Refusals: STALE (the lease has ended; a write ends it if the journal is shorter than it expects, or
// if it would start calls in a paused job), CANCELED, CONFLICT (the journal is longer), INVALID,
// TOO_LARGE, NOT_FOUND (a blob), OVERLOADED (a disk pause prevents calls, or a cut is in progress).
//
// If repeated: it is acknowledged as Duplicate, or refused as STALE if it has ended the lease.
func Write(t *txn.Tx, c *fsmpb.WriteJournal) txn.Answer {
	if r := txn.RequireVersion(t, meta.VersionFunctions, "durable functions need"); r != nil {
		return txn.Answer{Refusal: r}
	}
	ref, fence, s, l, refused := worker.FindReported(t, c.Session, c.Fence, c.Task)
	switch {
	case refused != nil:
		return txn.Answer{Refusal: refused}
	case l == nil:
		return worker.RejectStale(t, ref, fence)
	case l.Revoked:
		return worker.RejectRevoked(t, ref, fence, l)
	}
	a := attempt{function{t, t.Job(ref.Job), ref}, s, fence, l}
	h := a.header()
	if h.Fence == fence && c.Sequence <= h.Sequence {
		return txn.Answer{Job: ref.Job, State: a.j.State, Duplicate: true}
	}
	if c.After > h.Count && t.Since(meta.VersionStableIDs) { // the lease has survived a restore
		return txn.Answer{Refusal: a.requeue("the journal of job %s is shorter than the worker's copy: the function is replayed")}
	}
	if len(h.Gaps) > 0 && len(c.Records) > 0 && h.Leftover == 0 {
		if r := a.fillGaps(h, c); r != nil {
			return txn.Answer{Refusal: r, State: a.j.State}
		}
	}
	if h.Leftover > 0 {
		return txn.Reject(refusal.CodeOverloaded, "a retry is still cutting the journal: repeat the write later")
	}
	h.Strict = c.Strict && t.Since(meta.VersionHolds)
	w, r := a.check(h, c)
	if r == nil && len(w.calls) > 0 {
		r = a.mayCall()
	}
	if r == nil {
		r = a.matchSignals(c, w)
	}
	if r == nil {
		r = a.promote(h)
	}
	if r != nil {
		return txn.Answer{Refusal: r, State: a.j.State}
	}
	a.apply(h, c, w)
	return txn.Answer{Job: ref.Job, State: a.j.State}
}

const pausedMessage = "job %s is paused: the function continues when it is resumed"

// mayCall refuses a write that would start child jobs at a time when none may start.
func (a attempt) mayCall() *refusal.Refusal {
	switch {
	case a.j.State == record.JobPaused:
		return a.requeue(pausedMessage)
	case !children.MayStart(a.t, a.j, 0):
		return refusal.New(refusal.CodeOverloaded, "the cluster is short of disk space and starts no child jobs: repeat the write later")
	}
	return nil
}

// requeue ends the lease without counting an attempt, and returns the refusal that tells the
// worker. message is a format with one %s, for the job's ID.
func (a attempt) requeue(message string) *refusal.Refusal {
	a.end()
	lease.MakePending(a.t, a.j, a.ref, a.task())
	return refusal.New(refusal.CodeStale, message, a.j.ID)
}

// apply carries out a write that check has accepted.
func (a attempt) apply(h *job.Journal, c *fsmpb.WriteJournal, w *checkedWrite) {
	if h.ID == 0 {
		h.ID = a.fence.Index
	}
	h.Fence, h.Sequence = a.fence, c.Sequence
	var stopped []uint64
	if h.Stopped && c.NextInput == nil {
		h.Stopped, stopped = false, slices.Clone(h.Running)
	}
	for i, e := range w.entries {
		if w.received != nil && w.received[i] != "" {
			a.finishWithSignal(e, w.received[i])
		}
		a.noteRejection(h, h.Count+1, e)
		a.append(h, e)
		a.noteLateCompensation(h, e, c.Records[i])
		if e.Kind == job.EntryCall {
			h.Running = append(h.Running, h.Count)
		} else if e.Undoable {
			h.Undoable++
		}
		for _, n := range c.Records[i].Handles {
			a.markHandled(n, h.Count)
		}
	}
	if a.t.Since(meta.VersionHolds) {
		a.noteWriter(h, c)
	}
	if a.t.Since(meta.VersionCommit) {
		a.applyCommit(h, c)
	}
	a.setAsideSignal(h, c)
	a.save(h)
	lease.ResumeAttemptTimeout(a.t, &a.j.Plan.Steps[a.ref.Step], a.session, a.fence, a.lease)
	if len(w.entries) > 0 {
		a.progressed()
	}
	if c.StepTimeoutMs > 0 && a.lease.LimitMS > 0 && a.t.Since(meta.VersionHolds) {
		own := dag.Options{TimeoutMS: duration(c.StepTimeoutMs), HardTimeoutMS: a.j.Plan.Steps[a.ref.Step].Opts.HardTimeoutMS}
		lease.PostponeAttemptTimeout(a.t, a.session, a.fence, a.lease, a.t.Now+job.AttemptTimeoutMS(&own))
	}
	if len(w.moreCases) > 0 {
		a.addCases(h, c.Await[0], w.moreCases)
	}
	if len(c.Replies) > 0 {
		signals.Reply(a.t, a.j, c.Replies)
	}
	a.resumeCalls(stopped)
	queued := a.admitCalls(h, w.calls)
	for _, n := range c.Cancel {
		a.cancelCall(n, h.Count)
	}
	for _, n := range w.compensate {
		a.compensateCall(n)
	}
	switch {
	case a.task().State != record.TaskStarted: // a child job has canceled it, through a key
	case c.NextInput != nil:
		a.end()
		uncertaineffect.FunctionContinued(a.t, a.j, a.ref.Step, workflow.AttachedAncestors(a.t, a.j))
		a.continueAsNew(w.nextInput)
	case c.Suspend:
		lease.KeepPlace(a.t, a.j, a.ref.Step)
		a.end()
		a.suspend(slices.Clone(c.Await))
	}
	if queued {
		a.startQueued()
	}
}

// noteWriter records that a worker's code fits the journal. The caller saves the header.
func (a attempt) noteWriter(h *job.Journal, c *fsmpb.WriteJournal) {
	if len(c.Records) > 0 || c.Suspend { // other writes can recur with each offer, and must not restart its backoff
		a.unlist(h)
	}
	if len(c.Records) > 0 {
		h.Seen, h.Offers = 0, 0
	}
	if c.Suspend {
		h.Seen, h.CallsBelow = a.session.ID, min(c.CallsBelow, job.MaxRunningCalls)
	}
	if c.Suspend && a.t.Since(meta.VersionSignalBatches) {
		h.SignalWindow = min(c.SignalWindow, job.MaxWriteRecords)
	}
}

// progressed is called when a write has appended entries. It resets the task's attempts, crashes,
// retry deadline and timeout, so that those limits apply to each step and not to the whole
// function.
func (a attempt) progressed() {
	tk, sp := a.task(), &a.j.Plan.Steps[a.ref.Step]
	a.t.MeterRecovery(a.j, a.ref, tk)
	tk.Attempts, tk.Crashes = 0, 0
	a.t.Env.NoteSuccess(a.session, a.lease.Queue, a.lease.Kind)
	if tk.FirstLeaseMS != 0 {
		tk.FirstLeaseMS = a.t.Now
	}
	a.j.Touch(a.ref.Step)
	if ms := job.AttemptTimeoutMS(&sp.Opts); ms > 0 {
		lease.PostponeAttemptTimeout(a.t, a.session, a.fence, a.lease, a.t.Now+ms)
	}
}

// end ends the lease without counting an attempt. The caller sets the task's state.
func (a attempt) end() {
	lease.Drop(a.t, a.session, a.fence, a.lease)
	tk := a.task()
	tk.Session, tk.Seq, tk.FirstLeaseMS = 0, 0, 0
	a.j.Touch(a.ref.Step)
	a.t.MarkChanged(a.j)
}
