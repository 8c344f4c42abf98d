package lease

import (
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/txn"
	"github.com/fanfold/fanfold/fsm/record"
)

// EnterRetry puts a task to wait until due.
func EnterRetry(t *txn.Tx, j *job.Job, ref record.TaskRef, tk *job.Task, due int64) {
	tk.SetState(ref, record.TaskRetry)
	tk.Session = 0
	tk.Due = due
	t.SetTimer(due, record.DutyTask, ref)
	if g := t.GroupOf(j, ref); g != nil {
		g.Retry++
		g.Dirty = true
	}
	t.MarkTask(j, ref, tk)
}

// leaveRetry undoes EnterRetry's counts; the timer is the caller's.
func leaveRetry(t *txn.Tx, j *job.Job, ref record.TaskRef, tk *job.Task) {
	tk.Due = 0
	if g := t.GroupOf(j, ref); g != nil {
		g.Retry--
		g.Dirty = true
	}
}

// FireRetry ends a task's backoff. Invariant: the timer exists only while the task is in RETRY.
func FireRetry(t *txn.Tx, ref record.TaskRef) {
	j := t.Job(ref.Job)
	tk := t.Task(j, ref)
	leaveRetry(t, j, ref, tk)
	if !tk.Suspect() {
		tk.Seq = 0 // a plain task waits behind those that came meanwhile
	}
	MakePending(t, j, ref, tk)
}

// StopWaiting takes a step out of its wait, which is over without a result.
func StopWaiting(t *txn.Tx, j *job.Job, ref record.TaskRef, tk *job.Task) {
	ClearWaitTimeout(t, ref, tk)
	t.M.Hooks.WaitOver(t, j, ref.Step)
	tk.Seq = 0
}

func ClearWaitTimeout(t *txn.Tx, ref record.TaskRef, tk *job.Task) {
	if tk.Due > 0 {
		t.ClearTimer(tk.Due, record.DutyLate, ref)
		tk.Due = 0
	}
}

func CancelTask(t *txn.Tx, j *job.Job, ref record.TaskRef, tk *job.Task, cause string) {
	switch tk.State {
	case record.TaskPending:
		DequeueTask(t, j, ref, tk)
	case record.TaskRetry:
		t.ClearTimer(tk.Due, record.DutyTask, ref)
		leaveRetry(t, j, ref, tk)
	case record.TaskStarted:
		if tk.Speculative.Session > 0 {
			cancelAttempt(t, j, ref, tk, tk.Speculative, cause)
			tk.Speculative.Session = 0
		}
		cancelAttempt(t, j, ref, tk, job.Holder{Session: tk.Session, Fence: tk.Fence}, cause)
	case record.TaskWaiting:
		StopWaiting(t, j, ref, tk)
	}
	tk.SetState(ref, job.StateAfterJobEnd(tk.State, cause))
	tk.Session, tk.Due = 0, 0
	t.MarkTask(j, ref, tk)
}

func cancelAttempt(t *txn.Tx, j *job.Job, ref record.TaskRef, tk *job.Task, h job.Holder, cause string) {
	s := t.M.Session(h.Session)
	l := s.Lease(h.Fence)
	var e *fsmpb.Error
	if j.Failed && j.Reason != "" { // the job was out of time: nobody has canceled it
		e = &fsmpb.Error{Type: "fanfold.Timeout", Message: j.Reason}
	}
	RecordAttempt(t, ref, tk, s, h.Fence, l, job.EndCanceled, e)
	reason := j.EndReason(j.Plan.Graph)
	if cause == job.CauseNotNeeded {
		cause, reason = job.CauseCanceled, "other steps were enough" // a cause that all workers know
		if !j.Plan.Steps[ref.Step].Plain() && !j.LostRace(ref.Step) {
			reason = "other items were enough"
		}
	}
	Revoke(t, ref, h.Fence, s, l, cause, reason)
}

const (
	// DeadTasksPerCost are records: so many are passed over for those that live.
	DeadTasksPerCost = 4
)

// CancelGroup cancels the tasks of a map or fold that have records, and parks its cursor. A step that is
// BLOCKED may have a group: its job is being retried, and the group is not counted yet (resumeGroup).
func CancelGroup(t *txn.Tx, j *job.Job, step uint32, g *job.Group, cause string) {
	sp := &j.Plan.Steps[step]
	if s := j.Steps[step].State; s != record.TaskPending && s != record.TaskStarted {
		return
	}
	DequeueGroup(t, j, step, g)
	ClearSpeculationTimer(t, j, step, g)
	if w := g.Waiting(); w > 0 {
		AddPending(t, j, sp, -int64(w))
	}
	each := t.EachTask
	if sp.Opts.RunAll {
		each = t.EachLive
		t.Spend(int(g.Dead+g.Left) / DeadTasksPerCost)
	}
	each(j.ID, step, func(ref record.TaskRef, tk *job.Task) {
		t.Spend(txn.StepCost)
		if !tk.State.Ended() {
			CancelTask(t, j, ref, tk, cause)
		}
	})
	g.Live, g.Held, g.Retry = 0, 0, 0
	g.Dirty = true
}
