package lease

import (
	"github.com/fanfold/fanfold/fsm/internal/dispatch"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/txn"
	"github.com/fanfold/fanfold/fsm/record"
)

// startAttemptTimeout sets what depends on the beginning of an attempt.
func startAttemptTimeout(t *txn.Tx, sp *job.StepPlan, ref record.TaskRef, tk *job.Task, l *dispatch.Lease) {
	l.GrantedMS, l.PulseMS = t.Now, sp.Opts.HeartbeatMS
	if ms := job.AttemptTimeoutMS(&sp.Opts); ms > 0 {
		l.LimitMS = t.Now + ms
		t.SetTimer(l.LimitMS, record.DutyAttempt, ref)
	}
	if sp.Retry.DeadlineMS > 0 && tk.FirstLeaseMS == 0 {
		tk.FirstLeaseMS = t.Now
	}
}

// clearAttemptTimeout removes the timer of a lease that ends, or is withdrawn.
func clearAttemptTimeout(t *txn.Tx, l *dispatch.Lease) {
	if l.LimitMS > 0 && !l.Revoked {
		t.ClearTimer(l.LimitMS, record.DutyAttempt, l.Ref)
	}
}

const (
	// TrialWaitMS is how long a suspect waits for its first trial before it runs without one.
	TrialWaitMS = 60_000
)

// startQueueTimeout limits the wait of a plain task for its first attempt, of a suspect for its trial, and
// of a retry by its deadline.
func startQueueTimeout(t *txn.Tx, sp *job.StepPlan, ref record.TaskRef, tk *job.Task) {
	if tk.Suspicion.Level() == job.AwaitsTrial {
		tk.Due = t.Now + TrialWaitMS
		t.SetTimer(tk.Due, record.DutyQueueWait, ref)
	}
	if sp.Opts.QueueWaitMS > 0 && sp.Plain() && tk.Fence == (record.Fence{}) {
		tk.Due = t.Now + sp.Opts.QueueWaitMS
		t.SetTimer(tk.Due, record.DutyQueueWait, ref)
	}
	watchRetryDeadline(t, sp, ref, tk)
}

// clearQueueTimeout undoes startQueueTimeout. tk is PENDING.
func clearQueueTimeout(t *txn.Tx, ref record.TaskRef, tk *job.Task) {
	if tk.Due > 0 {
		t.ClearTimer(tk.Due, record.DutyQueueWait, ref)
		tk.Due = 0
	}
}

// watchRetryDeadline ends the wait of a PENDING task at its retry deadline, unless it ends earlier.
func watchRetryDeadline(t *txn.Tx, sp *job.StepPlan, ref record.TaskRef, tk *job.Task) {
	due := sp.RetryExpiry(tk)
	if due == 0 || !t.Since(meta.VersionQueueRules) || tk.Due > 0 && tk.Due <= due {
		return
	}
	clearQueueTimeout(t, ref, tk)
	tk.Due = due
	if due > t.Now {
		t.SetTimer(due, record.DutyQueueWait, ref)
		return
	}
	tk.Due = t.Now + 1
	t.SetPromptTimer(record.DutyQueueWait, ref) // before this entry dispatches it
}

// RestartRetryClock is called when an attempt is released. If it was the first, the deadline counts
// from the next one: the worker may not even have begun it.
func RestartRetryClock(t *txn.Tx, tk *job.Task, l *dispatch.Lease) {
	if tk.FirstLeaseMS == l.GrantedMS && t.Since(meta.VersionQueueRules) {
		tk.FirstLeaseMS = 0
	}
}

// queueDeadline is when the task of a step will have waited too long for its first attempt.
type queueDeadline struct {
	step uint32
	due  int64
}

// QueueDeadlines notes the deadlines of a job's tasks before they change lanes, which would start
// their wait again.
func QueueDeadlines(t *txn.Tx, j *job.Job) (all []queueDeadline) {
	for i := range j.Steps {
		if s := &j.Steps[i]; s.State == record.TaskPending && s.Due > 0 && j.Plan.Steps[i].Plain() && t.Since(meta.VersionFamily) {
			all = append(all, queueDeadline{uint32(i), s.Due})
		}
	}
	return all
}

func RestoreQueueDeadlines(t *txn.Tx, j *job.Job, deadlines []queueDeadline) {
	for _, d := range deadlines {
		ref, tk := j.Ref(d.step), &j.Steps[d.step].Task
		clearQueueTimeout(t, ref, tk)
		tk.Due = d.due
		t.SetTimer(d.due, record.DutyQueueWait, ref)
	}
}
