package quarantine

import (
	"slices"

	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/lease"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
	"github.com/fanfold/fanfold/fsm/internal/txn"
	"github.com/fanfold/fanfold/fsm/internal/worker"
)

// A recovery action gets an entry past an operation that panics. The least harmful one is found by
// trying these steps in order, with one run of the entry for each:
//
//  1. Quarantine the job that the operation is about, and leave the operation out.
//  2. If the operation is about no single job, or if that quarantine panics in another job,
//     quarantine the job in which the panic occurred and let the operation run. Suspects are tried
//     alone first and then together, so a job that was only nearby is spared.
//  3. If a part of a quarantine keeps panicking, omit that part and start over.
//  4. Quarantine nothing, and only leave the operation out: reject the command, drop the timer, or
//     remove the task from its queue.
//  5. For dispatch, pause the queue.
//
// If all of that fails the node stops, and an operator has to use `fanfold debug skip`.
//
// The order is part of what an entry does: changing it needs a new cluster version.

const (
	// maxSuspects limits the jobs that are quarantined for one operation, such as closing a session
	// that holds tasks of many broken jobs. The first suspectsAlone of them are each tried alone.
	maxSuspects   = 256
	suspectsAlone = 3
	// maxActionsPerEntry is the number of faulty operations after which an entry leaves its
	// remaining timers, grants and deferrable commands to the next entry, so that other jobs get
	// their turn.
	maxActionsPerEntry = 8
)

// Escalate updates r with the next recovery action to try after the panic f in entry e. It returns
// false if nothing is left to try.
func Escalate(m *txn.Env, r *txn.Recovery, f *txn.Failure, e *fsmpb.Entry) bool {
	action := r.Find(f.Op.Site)
	switch {
	case f.Op.Phase == txn.PhaseEntry:
		return false
	case action != nil:
	case f.Op.Phase == txn.PhaseGrant && !r.Limited && countActions(r, txn.PhaseGrant) >= maxActionsPerEntry:
		r.MaxGrants, r.Limited = f.Op.GrantsBefore, true
		return true
	default:
		action = newAction(m, f, e)
		r.Actions = append(r.Actions, action)
	}
	return advanceAction(action, f)
}

func countActions(r *txn.Recovery, p txn.Phase) (n int) {
	for _, action := range r.Actions {
		if action.Phase == p {
			n++
		}
	}
	return n
}

// newAction returns the initial recovery action for the operation that has panicked, with the job
// that the operation is about, if any.
func newAction(m *txn.Env, f *txn.Failure, e *fsmpb.Entry) *txn.RecoveryAction {
	r := &txn.RecoveryAction{Site: f.Op.Site, Cause: f, Operation: "dispatch"}
	switch r.Phase {
	case txn.PhaseCommand:
		c := e.Commands[r.N]
		r.Operation, r.Subject = txn.DescribeCommand(c)
		switch c.Kind.(type) {
		case *fsmpb.Command_SubmitJob: // an existing job with this ID is not at fault
			r.Subject = record.JobID{}
		case *fsmpb.Command_CloseSession, *fsmpb.Command_SendSignal, *fsmpb.Command_UseLink:
			r.FindsSuspects = true
		}
	case txn.PhaseTimer:
		name, owner := m.Hooks.DescribeTimer(f.Op.TimerKind)
		r.Operation = name
		if owner != txn.OwnerOther {
			r.Subject = r.Ref.Job
		}
		r.FindsSuspects = true
	case txn.PhaseGrant:
		r.Subject, r.Place = r.Ref.Job, f.Op.Lane.Place(r.N)
	case txn.PhaseSpeculate:
		r.Subject = r.Ref.Job
	case txn.PhaseChoose:
		r.Place.Queue, r.Exhausted = uint32(r.N), true
	}
	return r
}

// advanceAction advances r to its next step in the order above. It returns false if there is none.
func advanceAction(r *txn.RecoveryAction, f *txn.Failure) bool {
	if r.Exhausted {
		if r.Pause || (r.Phase != txn.PhaseGrant && r.Phase != txn.PhaseChoose) {
			return false
		}
		r.Skip, r.Pause = false, true
		return true
	}
	if f.Op.Part != "" {
		r.FailedPart = f.Op.Part
	}
	switch id := suspectJob(r, f); {
	case !id.IsZero() && !slices.Contains(r.Suspects, id) && len(r.Suspects) < maxSuspects:
		r.Suspects = slices.Insert(r.Suspects, 0, id)
		r.Together = r.Together || len(r.Suspects) > suspectsAlone
	case !r.Together && len(r.Suspects) > 1:
		r.Together = true
	case r.FailedPart != "" && !slices.Contains(r.Omit, r.FailedPart):
		r.Omit, r.FailedPart = append(r.Omit, r.FailedPart), ""
		r.Suspects, r.Together = r.Suspects[len(r.Suspects)-1:], false
	default:
		r.Jobs, r.Skip, r.Exhausted = nil, true, true
		return true
	}
	r.Jobs = r.Suspects
	if !r.Together {
		r.Jobs = r.Suspects[:1]
	}
	r.Skip = slices.Contains(r.Jobs, r.Subject)
	return true
}

// suspectJob returns the job that a panic points to; zero if there is none.
func suspectJob(r *txn.RecoveryAction, f *txn.Failure) record.JobID {
	switch {
	case f.Op.Part != "":
		return f.Op.LastJob
	case !r.Subject.IsZero() || !r.FindsSuspects:
		return r.Subject
	case !f.Op.Focus.IsZero():
		return f.Op.Focus
	}
	return f.Op.LastJob
}

// quarantineFor quarantines the jobs of a recovery action, and reports whether r.Subject was one of
// them.
func quarantineFor(t *txn.Tx, r *txn.RecoveryAction) (subject bool) {
	for _, id := range r.Jobs {
		if quarantine(t, id, r) {
			t.NoteIncident(txn.ActionQuarantined, r.Operation, "job "+id.String(), r.Cause)
			subject = subject || id == r.Subject
		}
	}
	t.Enter(r.Site)
	return subject
}

// RecoverCommand applies the recovery action for a command that has panicked before. If done is
// false, the caller still runs the command; otherwise a is its answer.
func RecoverCommand(t *txn.Tx, r *txn.RecoveryAction, c *fsmpb.Command) (a txn.Answer, done bool) {
	quarantined := quarantineFor(t, r)
	t.Cost += txn.EntryBudget / maxActionsPerEntry
	if !r.Skip {
		return a, false
	}
	a = txn.Reject(refusal.CodeInternal, "internal error: %s was not applied; the log of any node has the details", r.Operation)
	switch {
	case quarantined:
		a = txn.Reject(refusal.CodeInternal,
			"internal error: %s was not applied and job %s was quarantined; the log of any node has the details", r.Operation, r.Subject)
	case r.Subject.IsZero():
		t.NoteIncident(txn.ActionRejected, r.Operation, "", r.Cause)
	default:
		t.NoteIncident(txn.ActionRejected, r.Operation, "job "+r.Subject.String(), r.Cause)
	}
	if r.Exhausted {
		return a, true
	}
	// A worker's report is what frees the slot of a revoked lease, so a skipped report must still
	// drop the lease.
	switch k := c.Kind.(type) {
	case *fsmpb.Command_CompleteTask:
		a = rejectReport(t, k.CompleteTask.Session, k.CompleteTask.Fence, k.CompleteTask.Task)
	case *fsmpb.Command_FailTask:
		a = rejectReport(t, k.FailTask.Session, k.FailTask.Fence, k.FailTask.Task)
	case *fsmpb.Command_ReleaseTask:
		a = rejectReport(t, k.ReleaseTask.Session, k.ReleaseTask.Fence, k.ReleaseTask.Task)
	case *fsmpb.Command_CompleteItems:
		ref, _ := record.TaskRefOf(k.CompleteItems.Task)
		a = worker.RejectRange(ref)
	}
	return a, true
}

// rejectReport drops the lease of a report and refuses the report, as for any job that has ended.
func rejectReport(t *txn.Tx, session uint64, f *fsmpb.Fence, task *fsmpb.TaskRef) txn.Answer {
	ref, fence, s, l, _ := worker.FindReported(t, session, f, task)
	if l == nil {
		return worker.RejectStale(t, ref, fence)
	}
	lease.Drop(t, s, fence, l)
	return worker.RejectRevoked(t, ref, fence, l)
}

// RecoverTimer applies the recovery action for a timer that has panicked before, and reports
// whether the caller should still fire it.
func RecoverTimer(t *txn.Tx, r *txn.RecoveryAction, timer txn.Timer) (fires bool) {
	quarantined := quarantineFor(t, r)
	t.Cost += txn.EntryBudget / maxActionsPerEntry
	if !r.Skip {
		return t.Get(timer.Key()) != nil // a quarantine may have removed it
	}
	t.DropTimer(timer)
	switch {
	case quarantined:
	case r.Subject.IsZero():
		t.NoteIncident(txn.ActionDisabled, r.Operation, t.Env.Hooks.TimerSubject(t, r.Cause.Op.TimerKind, r.Ref), r.Cause)
	default:
		t.NoteIncident(txn.ActionDropped, r.Operation, "job "+r.Subject.String(), r.Cause)
	}
	return false
}

// RecoverDispatch applies the entry's recovery actions for dispatch and speculative execution. It
// is called before any task is granted.
func RecoverDispatch(t *txn.Tx) {
	if t.Recovery == nil {
		return
	}
	for _, r := range t.Recovery.Actions {
		if r.Phase == txn.PhaseTimer || r.Phase == txn.PhaseCommand {
			continue
		}
		t.Enter(r.Site)
		quarantined := quarantineFor(t, r)
		switch {
		case r.Pause:
			q := t.Env.Names.Queues[r.Place.Queue]
			q.Paused = true
			t.Env.Names.TouchQueue(q)
			t.NoteIncident(txn.ActionPaused, r.Operation, q.Describe(), r.Cause)
			continue
		case !r.Skip:
			continue
		case r.Phase == txn.PhaseGrant:
			dropRunnable(t, r.Place, r.Ref)
		case r.Phase == txn.PhaseSpeculate:
			t.SpeculativeMaps = slices.DeleteFunc(t.SpeculativeMaps, func(ref record.TaskRef) bool { return ref == r.Ref })
		}
		if !quarantined {
			t.NoteIncident(txn.ActionDropped, r.Operation, "job "+r.Subject.String(), r.Cause)
		}
	}
	t.Enter(txn.Site{})
}
