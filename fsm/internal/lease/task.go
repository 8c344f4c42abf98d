package lease

import (
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/txn"
	"github.com/fanfold/fanfold/fsm/internal/uncertaineffect"
)

// EnterRetry moves a task to RETRY, where it waits until due.
func EnterRetry(t *txn.Tx, j *job.Job, ref record.TaskRef, tk *job.Task, due int64) {
	tk.SetState(ref, record.TaskRetry)
	tk.Session = 0
	tk.Due = due
	t.SetTimer(due, record.TimerBackoff, ref)
	if g := t.GroupOf(j, ref); g != nil {
		g.Retry++
		g.Dirty = true
	}
	t.MarkTask(j, ref, tk)
}

// leaveRetry clears a task's due time and its count in the group. The caller removes the timer.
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
	overdue := waitedEnough(t, ref, tk)
	leaveRetry(t, j, ref, tk)
	if !tk.Suspect() {
		tk.Seq = 0 // a plain task goes to the back of its lane
	}
	MakePending(t, j, ref, tk)
	if overdue {
		tk.Placement = job.Expedited
	}
	if IsPaused(t, j, ref, tk) {
		EndStreak(t, j, ref, tk)
	}
}

// StopWaiting ends the wait of a WAITING step without a result, and tells the features. The caller
// sets the step's new state.
func StopWaiting(t *txn.Tx, j *job.Job, ref record.TaskRef, tk *job.Task) {
	ClearWaitTimeout(t, ref, tk)
	t.Env.Hooks.WaitOver(t, j, ref.Step)
	tk.Seq = 0
}

// ClearWaitTimeout removes the timeout timer of a WAITING step, if it has one.
func ClearWaitTimeout(t *txn.Tx, ref record.TaskRef, tk *job.Task) {
	if tk.Due > 0 {
		t.ClearTimer(tk.Due, record.TimerSignalTimeout, ref)
		tk.Due = 0
	}
}

// CancelTask ends an unfinished task. It removes the task's lane entry or timer, or revokes its
// leases, and moves it to the state that job.StateAfterJobEnd gives for the cause.
func CancelTask(t *txn.Tx, j *job.Job, ref record.TaskRef, tk *job.Task, cause string) {
	uncertaineffect.Stopped(t, j, ref, tk)
	switch tk.State {
	case record.TaskPending:
		DequeueTask(t, j, ref, tk)
	case record.TaskRetry:
		t.ClearTimer(tk.Due, record.TimerBackoff, ref)
		leaveRetry(t, j, ref, tk)
	case record.TaskStarted:
		if tk.Speculative.Session > 0 {
			cancelAttempt(t, j, ref, tk, tk.Speculative, cause)
			tk.Speculative.Session = 0
		}
		cancelAttempt(t, j, ref, tk, job.AttemptOwner{Session: tk.Session, Fence: tk.Fence}, cause)
	case record.TaskWaiting:
		StopWaiting(t, j, ref, tk)
	}
	tk.SetState(ref, job.StateAfterJobEnd(tk.State, cause))
	tk.Session, tk.Due = 0, 0
	t.MarkTask(j, ref, tk)
}

func cancelAttempt(t *txn.Tx, j *job.Job, ref record.TaskRef, tk *job.Task, h job.AttemptOwner, cause string) {
	s := t.Env.Session(h.Session)
	l := s.Lease(h.Fence)
	var e *fsmpb.Error
	if j.Failed && j.Reason != "" { // the job has timed out; nobody canceled it
		e = &fsmpb.Error{Type: "fanfold.Timeout", Message: j.Reason}
	}
	RecordAttempt(t, ref, tk, s, h.Fence, l, job.EndCanceled, e)
	reason := j.EndReason(j.Plan.Graph)
	if cause == job.CauseNotNeeded {
		// Not all workers know CauseNotNeeded.
		cause, reason = job.CauseCanceled, "other steps were enough"
		if !j.Plan.Steps[ref.Step].Plain() && !j.LostRace(ref.Step) {
			reason = "other items were enough"
		}
	}
	Revoke(t, ref, h.Fence, s, l, cause, reason)
}

const (
	// DeadTasksPerCost is how many records of dead tasks a scan can skip for one unit of the
	// entry's budget.
	DeadTasksPerCost = 4
)

// CancelGroup cancels the tasks of a map or fold that have records, and takes the group out of its
// lane. The cursor stays, so that a retry can resume from it.
//
// It does nothing unless the step is PENDING or STARTED. While a job is being retried, a BLOCKED
// step can have a group that is not counted in its queue yet (see resumeGroup in package workflow).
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
