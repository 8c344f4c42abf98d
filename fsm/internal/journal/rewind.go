package journal

import (
	"cmp"
	"slices"

	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/compensation"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/lease"
	"github.com/fanfold/fanfold/fsm/internal/manage"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/payload"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/stream"
	"github.com/fanfold/fanfold/fsm/internal/txn"
	"github.com/fanfold/fanfold/fsm/internal/workflow"
)

// rewind carries out a manage.Rewind. The answer names the job that runs first.
//
// The journal of a job that has ended is not cut at once, because Rerun must first see which of its
// entries were compensated. Journal.RewindTo keeps the request, and FinishRewind makes the cut when
// the job is reopened. For a called function, that is when its parent has reached the call again.
func rewind(t *txn.Tx, j *job.Job, c *fsmpb.RetryJob) txn.Answer {
	plan, r := manage.PlanRewind(t, j, c.From)
	if r == nil && plan.Root != nil {
		r = manage.MayRetry(t, plan.Root)
	}
	if r != nil {
		return txn.Answer{Refusal: r}
	}
	repeats, r := manage.AdmitRepeats(t, cmp.Or(plan.Root, j), plan, nil, c.Answers)
	if r != nil {
		return txn.Answer{Refusal: r}
	}
	for _, cut := range plan.Cuts {
		f := function{t, cut.Job, cut.Job.Ref(cut.Step)}
		h := f.header()
		if cut.Accepts {
			f.acceptInputs(h)
			return txn.Answer{Job: j.ID, State: j.State}
		}
		h.Messages.Resend = c.Resend
		if plan.Root == nil {
			repeats.Store(t, j)
			f.rewindUnfinished(h, cut)
			return txn.Answer{Job: j.ID, State: j.State}
		}
		h.RewindTo = cut.Keep + 1
		f.save(h)
	}
	if repeats != nil {
		return manage.Retry(t, plan.Root, nil, repeats)
	}
	return manage.RetryJob(t, &fsmpb.RetryJob{Job: plan.Root.ID[:]})
}

// FinishRewind follows Rerun, and makes the cut that a rewind has asked for.
func FinishRewind(t *txn.Tx, j *job.Job, i uint32) {
	if !t.Since(meta.VersionRewind) {
		return
	}
	f := function{t, j, j.Ref(i)}
	if h := f.header(); h.RewindTo != 0 {
		f.cut(h, h.RewindTo-1)
		f.reopen(h)
	}
}

// cut is truncate for a rewind, and has the same precondition.
func (f function) cut(h *job.Journal, keep uint64) {
	f.keepReceipts(h, keep)
	f.truncate(h, keep, true)
	h.Messages.Wait = nil
	h.RewindTo = 0
	h.KeysReused = f.t.Since(meta.VersionRepair)
	h.Begun = nil
	h.Failing = nil
	payload.DropCheckpoints(f.t, f.ref, f.task())
}

// rewindUnfinished cuts the journal of a function that is in RETRY or PENDING. Its job does not end
// in between, so nothing is compensated, and its key, its inbox and its earlier calls stay.
func (f function) rewindUnfinished(h *job.Journal, cut manage.Cut) {
	var removed []*job.Job
	for n := h.Count; n > cut.Keep; n-- {
		f.t.Spend(txn.KeyCost)
		if child := workflow.Child(f.t, f.link(n)); child != nil {
			removed = append(removed, child)
			if !child.State.Ended() || child.NeedsCompensation(f.t) {
				h.Discarded = append(h.Discarded, child.ID)
			}
		}
	}
	var reopened []uint64
	f.t.RemoveUsage(f.j)
	f.cut(h, cut.Keep)
	for n := uint64(1); n <= h.Count; n++ {
		e := f.entry(n)
		f.withdrawAfterCut(h, n, e)
		if e.HandledBy > h.Count || (cut.Resumes && n == h.Count) {
			f.reopenIfUnhandled(h, n)
			reopened = append(reopened, n)
		}
	}
	f.t.AddUsage(f.j)
	slices.Sort(h.Running)
	h.ID = f.t.Index
	h.AwaitsRoom = false
	f.unlist(h)
	f.save(h)
	stream.Rewound(f.t, f.j, f.ref.Step)
	f.restart()
	for _, child := range removed {
		compensation.DiscardCall(f.t, child)
	}
	f.resumeCalls(reopened)
}

// acceptInputs lets a held function continue with code that would pass its calls other inputs, as after
// a change of a price. What was recorded stays as it is.
func (f function) acceptInputs(h *job.Journal) {
	for n := uint64(1); n <= h.Count; n++ {
		f.t.Spend(txn.KeyCost)
		if e := f.entry(n); e.Kind == job.EntryCall || e.Kind == job.EntryCompensation {
			e.Kept = true
			f.put(n, e)
		}
	}
	h.ID = f.t.Index
	f.unlist(h)
	f.save(h)
	f.restart()
}

// restart queues a function that is in RETRY or PENDING, with all of its attempts.
func (f function) restart() {
	tk := f.task()
	tk.Attempts = 0
	if tk.State == record.TaskRetry {
		f.t.ClearTimer(tk.Due, record.TimerBackoff, f.ref)
		tk.FirstLeaseMS = 0
		lease.FireRetry(f.t, f.ref)
		return
	}
	lease.DequeueTask(f.t, f.j, f.ref, tk) // its timer may be that of the retry deadline
	tk.FirstLeaseMS = 0
	lease.EnqueueTask(f.t, f.j, f.ref, tk)
	f.j.Touch(f.ref.Step)
}
