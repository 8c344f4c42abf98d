package kernel

import (
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/record"
)

// A failure or a snooze checks the retry deadline against the delay that it asks for. After that
// delay the task may still wait for a worker, a limit or a paused queue, so its wait in the queue
// ends at the deadline too.

// retryExpiry returns the first time at which no attempt of a task may start; 0 means never.
func (sp *StepPlan) retryExpiry(tk *Task) int64 {
	if sp.Retry.DeadlineMS == 0 || tk.since == 0 {
		return 0
	}
	return tk.since + sp.Retry.DeadlineMS + 1
}

// watchRetryDeadline ends the wait of a PENDING task at its retry deadline, unless it ends earlier.
func (t *Tx) watchRetryDeadline(sp *StepPlan, ref record.TaskRef, tk *Task) {
	due := sp.retryExpiry(tk)
	if due == 0 || !t.Since(VersionQueueRules) || tk.Due > 0 && tk.Due <= due {
		return
	}
	t.waitOver(ref, tk)
	if tk.Due = due; due > t.Now {
		t.SetTimer(due, record.DutyQueueWait, ref)
		return
	}
	tk.Due = t.Now + 1
	t.SetPromptTimer(record.DutyQueueWait, ref) // before this entry dispatches it
}

// expireRetry makes a PENDING task dead if its retry deadline has passed, and reports whether it has.
func (t *Tx) expireRetry(j *Job, ref record.TaskRef, tk *Task) bool {
	due := j.Plan.Steps[ref.Step].retryExpiry(tk)
	if due == 0 || due > t.Now || !t.Since(VersionQueueRules) {
		return false
	}
	t.unqueue(j, ref, tk)
	tk.set(ref, record.TaskStarted) // only a running task can die
	t.stepStarted(j, ref)
	e := &fsmpb.Error{Type: "fanfold.Timeout", Message: "the retry deadline passed while the task waited in its queue"}
	t.storeAttempt(ref, tk, attempt{Run: Run{Began: t.Now, Ended: t.Now}, Fence: record.Fence{Index: t.Index}, Why: EndError, Err: e})
	t.dead(j, ref, tk, e)
	return true
}

// restartRetryClock is called when an attempt is released. If it was the first, the deadline counts
// from the next one: the worker may not even have begun it.
func (t *Tx) restartRetryClock(tk *Task, l *Lease) {
	if tk.since == l.GrantedMS && t.Since(VersionQueueRules) {
		tk.since = 0
	}
}
