package journal

import (
	"cmp"
	"slices"

	"github.com/fanfold/fanfold/fsm/internal/stream"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/lease"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
	"github.com/fanfold/fanfold/fsm/internal/signals"
	"github.com/fanfold/fanfold/fsm/internal/txn"
	"github.com/fanfold/fanfold/fsm/internal/uncertaineffect"
	"github.com/fanfold/fanfold/fsm/internal/worker"
)

// FailTask is worker.FailTask, except that the last failure of a function's step does not kill the
// task. The error is recorded, and the function runs again to handle it. The report may also hold
// the function.
func FailTask(t *txn.Tx, c *fsmpb.FailTask) txn.Answer {
	if a, handled := signals.InputFailed(t, c); handled {
		return a
	}
	inStep := noteBegun(t, c)
	noteReturned(t, c)
	holds := c.HeldAt != 0 && t.Since(meta.VersionHolds)
	asksToWait := c.Snooze || c.RateLimitedMs > 0
	waits := asksToWait && !holds && t.Since(meta.VersionHolds)
	isOrdinary := c.Step == nil && !holds && !waits
	if isOrdinary || !t.Since(meta.VersionFunctions) {
		return worker.FailTask(t, c)
	}
	ref, fence, s, l, _ := worker.FindReported(t, c.Session, c.Fence, c.Task)
	if l == nil || l.Revoked {
		return worker.FailTask(t, c)
	}
	a := attempt{function{t, t.Job(ref.Job), ref}, s, fence, l}
	if waits {
		if a.j.Plan.Steps[ref.Step].Step.Function() {
			if h := a.header(); a.unlist(h) { // the code fits, and has reached a step
				a.save(h)
			}
		}
		return worker.FailTask(t, c)
	}
	catch := func(e *fsmpb.Error) bool { return a.recordFailure(c.Step, e) }
	if !t.Since(meta.VersionHolds) {
		return worker.FailOrCatch(t, c, nil, catch)
	}
	h := a.header()
	if !a.j.Plan.Steps[ref.Step].Plain() || a.promote(h) != nil { // it can never have a journal
		if holds {
			c = &fsmpb.FailTask{Session: c.Session, Fence: c.Fence, Task: c.Task, Error: c.Error, Permanent: true}
		}
		return worker.FailTask(t, c)
	}
	h.ID = cmp.Or(h.ID, fence.Index)
	if holds {
		a.hold(h, c.HeldAt, worker.TruncateError(t, c.Error).Message, inStep)
		return txn.Answer{Job: ref.Job, State: a.j.State}
	}
	return a.failStep(h, c, catch)
}

// noteReturned stores which errors of its entries a failing function has returned, for a repair.
func noteReturned(t *txn.Tx, c *fsmpb.FailTask) {
	if len(c.Returned) == 0 || len(c.Returned) > job.MaxWriteRecords || !t.Since(meta.VersionNoEffect) {
		return
	}
	ref, _, _, l, _ := worker.FindReported(t, c.Session, c.Fence, c.Task)
	if l == nil || l.Revoked {
		return
	}
	f := function{t, t.Job(ref.Job), ref}
	if h := f.header(); inRange(c.Returned, h.Count) {
		h.Returned = slices.Clone(c.Returned)
		f.save(h)
	}
}

// failStep counts a failed attempt of a step, under the step's own policy if it has one.
func (a attempt) failStep(h *job.Journal, c *fsmpb.FailTask, catch func(*fsmpb.Error) bool) txn.Answer {
	t, step, tk := a.t, c.Step, a.task()
	if f := h.Failing; f == nil || f.Name != step.Name || f.Occurrence != step.Occurrence {
		h.Failing = &job.FailingStep{Name: refusal.Truncate(step.Name, dag.MaxName), Occurrence: step.Occurrence, SinceMS: t.Now - duration(step.TookMs)}
	}
	var policy *dag.Retry
	h.Failing.MaxAttempts = 0
	if own, err := worker.ParseOptions(t, step.Retry); err == nil && !own.Retry.IsZero() {
		policy = new(own.Retry.WithDefaults())
		tk.FirstLeaseMS, h.Failing.MaxAttempts = h.Failing.SinceMS, policy.MaxAttempts
	}
	a.unlist(h)
	a.save(h)
	answer := worker.FailOrCatch(t, c, policy, catch)
	if policy != nil && tk.State == record.TaskRetry {
		tk.FirstLeaseMS = 0 // the function's own deadline must not expire in the queue
	}
	return answer
}

// duration limits a worker's milliseconds, so that sums cannot overflow.
func duration(ms int64) int64 { return min(max(ms, 0), dag.MaxDurationMS) }

// recordFailure appends a failed step and requeues the function. It reports false, and does
// nothing, if the entry cannot be stored. Precondition: the lease has been dropped.
func (a attempt) recordFailure(step *fsmpb.JournalRecord, failure *fsmpb.Error) bool {
	h := a.header()
	rec := &fsmpb.JournalRecord{
		Kind: uint32(job.EntryStep), Name: step.Name, Occurrence: step.Occurrence, Added: step.Added, Handles: step.Handles, Error: step.Error,
		TookMs: step.TookMs,
	}
	if rec.Error == nil {
		rec.Error = failure
	}
	n := h.Visible() + 1
	if len(h.Gaps) > 0 && !a.fitsGap(n, rec) && (!a.dropGaps(h) || h.Leftover > 0) {
		return false
	}
	w, r := a.check(h, &fsmpb.WriteJournal{After: n - 1, Records: []*fsmpb.JournalRecord{rec}})
	if r != nil || a.promote(h) != nil {
		return false
	}
	if h.ID == 0 {
		h.ID = a.fence.Index
	}
	stream.Failed(a.t, a.j, a.ref)
	a.noteKeyGeneration(w.entries[0])
	if h.IsGap(n) {
		a.fill(h, n, w.entries[0])
	} else {
		a.append(h, w.entries[0])
	}
	uncertaineffect.StepFailed(a.t, a.j, a.ref, h, n, w.entries[0])
	for _, handled := range rec.Handles {
		a.markHandled(handled, n)
	}
	h.Awaited = []uint64{n} // so that the next grant brings the entry
	a.save(h)
	tk := a.task()
	lease.KeepPlace(a.t, a.j, a.ref.Step)
	tk.Attempts, tk.Crashes, tk.Seq, tk.FirstLeaseMS = 0, 0, 0, 0
	lease.MakePending(a.t, a.j, a.ref, tk)
	return true
}

// noteRejection is called before a worker's entry e becomes entry n. If e is a step with a permanent
// error, it notes that the step may have had an effect, unless the error is a rejection and this
// was the step's first attempt. A rejection says nothing about earlier attempts.
func (a attempt) noteRejection(h *job.Journal, n uint64, e *job.Entry) {
	if e.Kind != job.EntryStep || e.Err == nil {
		return
	}
	stream.Failed(a.t, a.j, a.ref)
	tk := a.task()
	triedBefore := h.BegunStep() != nil || tk.Attempts > 0 || tk.Crashes > 0
	a.noteKeyGeneration(e)
	stated := e.NoEffect
	e.NoEffect = false
	if triedBefore || !uncertaineffect.RejectsIn(a.t, e.Err, stated) {
		uncertaineffect.StepFailed(a.t, a.j, a.ref, h, n, e)
		return
	}
	// Only a strict function reports the steps that it has begun.
	e.NoEffect = h.Strict && !h.KeysReused && a.t.Since(meta.VersionRepair)
}

// noteKeyGeneration records the idempotency key of a failed or committed step, which a retry changes.
func (f function) noteKeyGeneration(e *job.Entry) {
	if f.t.Since(meta.VersionRepair) {
		e.KeyGeneration = 1 + f.j.TimesUndone(f.t, f.ref.Step, f.j.Plan.Steps[f.ref.Step].Step)
	}
}

// noteLateCompensation is called after a worker's record has become the entry e. The caller saves the
// header.
func (a attempt) noteLateCompensation(h *job.Journal, e *job.Entry, rec *fsmpb.JournalRecord) {
	if e.Kind != job.EntryCompensation || !a.t.Since(meta.VersionLateCompensations) {
		return
	}
	if len(rec.Cases) == 1 && inRange([]uint64{rec.Cases[0].GetEntry()}, h.Count) {
		n := rec.Cases[0].Entry
		h.CompensatesLate = true
		uncertaineffect.StepMissed(a.t, a.j, a.link(n), h, a.entry(n))
	}
	if e.Undoes == 0 {
		return
	}
	// A loop that registers ahead names the entry of its previous iteration, which has its own.
	hasOwn := e.Undoes > 1 && a.entry(e.Undoes-1).Kind == job.EntryCompensation
	if h.CompensatesLate || !hasOwn {
		h.CompensatesLate = true
		uncertaineffect.CompensationRegistered(a.t, a.j, a.link(e.Undoes))
	}
}
