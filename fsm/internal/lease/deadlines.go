package lease

import (
	"github.com/fanfold/fanfold/fsm/internal/dispatch"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

// startAttemptTimeout stores the start time and timeouts of an attempt in its lease, and sets its
// timer. The first attempt also starts the clock of the task's retry deadline.
func startAttemptTimeout(t *txn.Tx, sp *job.StepPlan, ref record.TaskRef, tk *job.Task, l *dispatch.Lease) {
	l.GrantedMS, l.HeartbeatMS = t.Now, sp.Opts.HeartbeatMS
	if ms := job.AttemptTimeoutMS(&sp.Opts); ms > 0 {
		l.LimitMS = t.Now + ms
		t.SetTimer(l.LimitMS, record.TimerAttemptTimeout, ref)
	}
	if sp.Retry.DeadlineMS > 0 && tk.FirstLeaseMS == 0 {
		tk.FirstLeaseMS = t.Now
	}
}

// clearAttemptTimeout removes the timer of a lease that is being dropped or revoked.
func clearAttemptTimeout(t *txn.Tx, l *dispatch.Lease) {
	if l.LimitMS > 0 && !l.Revoked {
		t.ClearTimer(l.LimitMS, record.TimerAttemptTimeout, l.Ref)
	}
}

// PostponeAttemptTimeout moves the timeout of a valid lease that has one.
func PostponeAttemptTimeout(t *txn.Tx, s *dispatch.Session, f record.Fence, l *dispatch.Lease, due int64) {
	clearAttemptTimeout(t, l)
	l.LimitMS = due
	t.SetTimer(due, record.TimerAttemptTimeout, l.Ref)
	t.SaveLease(s.ID, f, l)
}

// SuspendAttemptTimeout marks a valid lease as finished.
func SuspendAttemptTimeout(t *txn.Tx, s *dispatch.Session, f record.Fence, l *dispatch.Lease) {
	clearAttemptTimeout(t, l)
	l.LimitMS = 0
	l.Finished = true
	t.SaveLease(s.ID, f, l)
}

// ResumeAttemptTimeout gives the next step of a function its timeout, if the lease is marked as
// finished.
func ResumeAttemptTimeout(t *txn.Tx, sp *job.StepPlan, s *dispatch.Session, f record.Fence, l *dispatch.Lease) {
	if !l.Finished {
		return
	}
	l.Finished = false
	t.SaveLease(s.ID, f, l)
	if ms := job.AttemptTimeoutMS(&sp.Opts); ms > 0 {
		PostponeAttemptTimeout(t, s, f, l, t.Now+ms)
	}
}

const (
	// TrialWaitMS is how long a task that may have crashed its worker waits for a trial, a run in
	// isolation, before it runs without one. It applies only before meta.VersionGroupTrials.
	TrialWaitMS = 60_000
)

// startQueueTimeout sets the timer that limits how long a PENDING task waits in its queue. There
// are three such limits: on the wait for a trial, on a plain task's wait for its first attempt, and
// the retry deadline.
func startQueueTimeout(t *txn.Tx, sp *job.StepPlan, ref record.TaskRef, tk *job.Task) {
	if tk.Suspicion.Level() == job.AwaitsTrial {
		tk.Due = t.Now + TrialWaitMS
		t.SetTimer(tk.Due, record.TimerQueueTimeout, ref)
	}
	if sp.Opts.QueueWaitMS > 0 && sp.Plain() && tk.Fence == (record.Fence{}) {
		tk.Due = t.Now + sp.Opts.QueueWaitMS
		t.SetTimer(tk.Due, record.TimerQueueTimeout, ref)
	}
	applyRetryDeadline(t, sp, ref, tk)
}

// clearQueueTimeout removes the timer that startQueueTimeout has set. Precondition: tk is PENDING.
func clearQueueTimeout(t *txn.Tx, ref record.TaskRef, tk *job.Task) {
	if tk.Due > 0 {
		t.ClearTimer(tk.Due, record.TimerQueueTimeout, ref)
		tk.Due = 0
	}
}

// applyRetryDeadline sets the queue timeout of a PENDING task to its retry deadline, unless an
// earlier timeout is set.
func applyRetryDeadline(t *txn.Tx, sp *job.StepPlan, ref record.TaskRef, tk *job.Task) {
	due := sp.RetryExpiry(tk)
	hasEarlierTimeout := tk.Due > 0 && tk.Due <= due
	if due == 0 || !t.Since(meta.VersionQueueRules) || hasEarlierTimeout {
		return
	}
	clearQueueTimeout(t, ref, tk)
	tk.Due = due
	if due > t.Now {
		t.SetTimer(due, record.TimerQueueTimeout, ref)
		return
	}
	tk.Due = t.Now + 1
	// The deadline has passed, so the timer must fire before this entry dispatches the task.
	t.SetPromptTimer(record.TimerQueueTimeout, ref)
}

// RestartRetryClock is called when a worker releases an attempt. If that was the task's first
// attempt, the retry deadline counts from the next one instead, because the worker may never have
// started it.
func RestartRetryClock(t *txn.Tx, tk *job.Task, l *dispatch.Lease) {
	if tk.FirstLeaseMS == l.GrantedMS && t.Since(meta.VersionQueueRules) {
		tk.FirstLeaseMS = 0
	}
}

// queueDeadline is the time at which the queue timeout of a step's task fires.
type queueDeadline struct {
	step uint32
	due  int64
}

// QueueDeadlines returns the queue timeouts of a job's plain PENDING tasks. Moving a task to
// another lane restarts its timeout, so callers save them first and call RestoreQueueDeadlines
// afterwards.
func QueueDeadlines(t *txn.Tx, j *job.Job) (all []queueDeadline) {
	for i := range j.Steps {
		if s := &j.Steps[i]; s.State == record.TaskPending && s.Due > 0 && j.Plan.Steps[i].Plain() && t.Since(meta.VersionFamily) {
			all = append(all, queueDeadline{uint32(i), s.Due})
		}
	}
	return all
}

// RestoreQueueDeadlines resets the queue timeouts that QueueDeadlines has returned.
func RestoreQueueDeadlines(t *txn.Tx, j *job.Job, deadlines []queueDeadline) {
	for _, d := range deadlines {
		ref, tk := j.Ref(d.step), &j.Steps[d.step].Task
		clearQueueTimeout(t, ref, tk)
		tk.Due = d.due
		t.SetTimer(d.due, record.TimerQueueTimeout, ref)
	}
}
