package worker

import (
	"fmt"

	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/dispatch"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/lease"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
	"github.com/fanfold/fanfold/fsm/internal/txn"
	"github.com/fanfold/fanfold/fsm/internal/uncertaineffect"
	"github.com/fanfold/fanfold/fsm/internal/workflow"
)

// FireAttemptTimeout fails an attempt that has run for too long. If the task also has a speculative
// attempt, the timer belongs to the original one, which started first. Invariant: the timer exists
// only while its lease is valid.
func FireAttemptTimeout(t *txn.Tx, ref record.TaskRef) {
	j := t.Job(ref.Job)
	tk := t.Task(j, ref)
	s := t.Env.Session(tk.Session)
	l := s.Lease(tk.Fence)
	timeOutAttempt(t, j, ref, tk, s, tk.Fence, l, job.EndTimeout,
		fmt.Sprintf("the attempt ran for %v, its limit; its lease ended", workflow.Millis(t.Now-l.GrantedMS)))
}

// TimeOutTask fails an attempt whose handler has missed its heartbeat timeout, or whose upload has
// stalled. The engine proposes it, because heartbeats and pieces are not written to the log and only
// the engine sees them.
//
// Refusals: STALE (the attempt has ended, or has begun or ended its upload since), INVALID.
func TimeOutTask(t *txn.Tx, c *fsmpb.TimeOutTask) txn.Answer {
	ref, fence, s, l, refused := FindReported(t, c.Session, c.Fence, c.Task)
	if refused != nil {
		return txn.Answer{Refusal: refused}
	}
	if l == nil || l.Revoked || l.Finished != (c.StalledMs > 0) {
		return RejectStale(t, ref, fence)
	}
	j := t.Job(ref.Job)
	if l.Finished {
		timeOutAttempt(t, j, ref, t.Task(j, ref), s, fence, l, job.EndTimeout, fmt.Sprintf(
			"the handler has finished, but its worker could upload nothing for %v; see that worker's log",
			workflow.Millis(c.StalledMs)))
		return txn.Answer{Job: j.ID, State: j.State}
	}
	limit := j.Plan.Steps[ref.Step].Opts.HeartbeatMS
	if limit == 0 {
		return txn.Reject(refusal.CodeInvalid, "task %s has no heartbeat limit: set heartbeat_ms on its step", ref)
	}
	timeOutAttempt(t, j, ref, t.Task(j, ref), s, fence, l, job.EndNoHeartbeat,
		fmt.Sprintf(t.StoredText("the attempt sent no heartbeat for %v, its heartbeat timeout; its lease ended",
			"the attempt gave no sign of life for its heartbeat limit of %v; its lease ended"), workflow.Millis(limit)))
	return txn.Answer{Job: j.ID, State: j.State}
}

// timeOutAttempt revokes the lease of an attempt and counts it as a failure. The slot stays in use
// until the worker reports or releases the attempt, and that report is refused as STALE.
func timeOutAttempt(t *txn.Tx, j *job.Job, ref record.TaskRef, tk *job.Task,
	s *dispatch.Session, f record.Fence, l *dispatch.Lease, why job.AttemptEnd, message string) {
	lease.Revoke(t, ref, f, s, l, job.CauseTimeout, message)
	failAttempt(t, j, ref, tk, s, f, l, failedAttempt{why: why, err: &fsmpb.Error{Type: "fanfold.Timeout", Message: message}})
}

// FireQueueWait handles a task that has waited too long in its queue. At its retry deadline the
// task dies. A suspect that waits for a trial is requeued without one. Otherwise the task has
// missed the limit for its first attempt, and its job expires.
//
// Invariant: the timer exists only while the task is PENDING.
func FireQueueWait(t *txn.Tx, ref record.TaskRef) {
	j := t.Job(ref.Job)
	tk := t.Task(j, ref)
	if expireRetry(t, j, ref, tk) {
		return
	}
	if tk.Suspect() {
		lease.SkipTrial(t, j, ref, tk)
		return
	}
	sp := &j.Plan.Steps[ref.Step]
	lease.DequeueTask(t, j, ref, tk)
	tk.SetState(ref, record.TaskExpired)
	t.MarkTask(j, ref, tk)
	t.MeterExpiry(j, ref.Step)
	workflow.ExpireJob(t, j, fmt.Sprintf("EXPIRED: step %s waited in its queue for %v, its limit", sp.Step.Name, workflow.Millis(sp.Opts.QueueWaitMS)))
}

// expireRetry makes a PENDING task dead if its retry deadline has passed, and reports whether it
// has.
func expireRetry(t *txn.Tx, j *job.Job, ref record.TaskRef, tk *job.Task) bool {
	due := j.Plan.Steps[ref.Step].RetryExpiry(tk)
	if due == 0 || due > t.Now || !t.Since(meta.VersionQueueRules) {
		return false
	}
	lease.DequeueTask(t, j, ref, tk)
	tk.SetState(ref, record.TaskStarted) // only a running task can die
	lease.CountGroupLease(t, j, ref)
	e := &fsmpb.Error{Type: "fanfold.Timeout", Message: "the retry deadline passed while the task waited in its queue"}
	lease.StoreAttempt(t, ref, tk, job.Attempt{Began: t.Now, Ended: t.Now, Fence: record.Fence{Index: t.Index}, Why: job.EndError, Err: e})
	uncertaineffect.Stopped(t, j, ref, tk)
	markDead(t, j, ref, tk, e)
	return true
}
