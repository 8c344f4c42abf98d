package worker

import (
	"fmt"

	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/dispatch"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/lease"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
	"github.com/fanfold/fanfold/fsm/internal/txn"
	"github.com/fanfold/fanfold/fsm/internal/workflow"
	"github.com/fanfold/fanfold/fsm/record"
)

// FireAttemptTimeout ends an attempt that has run for too long. Invariant: the timer exists only while the lease does. Of two attempts of an item the
// first is out of time first.
func FireAttemptTimeout(t *txn.Tx, ref record.TaskRef) {
	j := t.Job(ref.Job)
	tk := t.Task(j, ref)
	s := t.M.Session(tk.Session)
	l := s.Lease(tk.Fence)
	timeOutAttempt(t, j, ref, tk, s, tk.Fence, l, job.EndTimeout,
		fmt.Sprintf("the attempt ran for %v, its limit; its lease ended", workflow.Millis(t.Now-l.GrantedMS)))
}

// TimeOutTask ends an attempt whose function has given no sign of life for the step's heartbeat limit.
// Proposed by the engine, which hears of the functions and is the only one to: like a session's
// heartbeats theirs are not in the log.
//
// Refusals: STALE (the attempt is over), INVALID.
func TimeOutTask(t *txn.Tx, c *fsmpb.TimeOutTask) txn.Answer {
	ref, fence, s, l, refused := FindReported(t, c.Session, c.Fence, c.Task)
	if refused != nil {
		return txn.Answer{Refusal: refused}
	}
	if l == nil || l.Revoked {
		return RejectStale(t, ref, fence)
	}
	j := t.Job(ref.Job)
	limit := j.Plan.Steps[ref.Step].Opts.HeartbeatMS
	if limit == 0 {
		return txn.Reject(refusal.CodeInvalid, "task %s has no heartbeat limit: set heartbeat_ms on its step", ref)
	}
	timeOutAttempt(t, j, ref, t.Task(j, ref), s, fence, l, job.EndNoHeartbeat,
		fmt.Sprintf(t.StoredText("the attempt sent no heartbeat for %v, its heartbeat timeout; its lease ended",
			"the attempt gave no sign of life for its heartbeat limit of %v; its lease ended"), workflow.Millis(limit)))
	return txn.Answer{Job: j.ID, State: j.State}
}

// timeOutAttempt withdraws the lease of an attempt and charges it as a failure. The slot stays taken until the
// worker lets go of the attempt; what it reports then is stale.
func timeOutAttempt(t *txn.Tx, j *job.Job, ref record.TaskRef, tk *job.Task,
	s *dispatch.Session, f record.Fence, l *dispatch.Lease, why job.AttemptEnd, message string) {
	lease.Revoke(t, ref, f, s, l, job.CauseTimeout, message)
	failAttempt(t, j, ref, tk, s, f, l, failedAttempt{why: why, err: &fsmpb.Error{Type: "fanfold.Timeout", Message: message}})
}

// FireQueueWait ends a job of which a task has waited for too long. Invariant: the timer exists only while the
// task is PENDING.
func FireQueueWait(t *txn.Tx, ref record.TaskRef) {
	j := t.Job(ref.Job)
	tk := t.Task(j, ref)
	if expireRetry(t, j, ref, tk) {
		return
	}
	if tk.Suspect() {
		skipTrial(t, j, ref, tk)
		return
	}
	sp := &j.Plan.Steps[ref.Step]
	lease.DequeueTask(t, j, ref, tk)
	tk.SetState(ref, record.TaskExpired)
	t.MarkTask(j, ref, tk)
	workflow.ExpireJob(t, j, fmt.Sprintf("EXPIRED: step %s waited in its queue for %v, its limit", sp.Step.Name, workflow.Millis(sp.Opts.QueueWaitMS)))
}

// expireRetry makes a PENDING task dead if its retry deadline has passed, and reports whether it has.
func expireRetry(t *txn.Tx, j *job.Job, ref record.TaskRef, tk *job.Task) bool {
	due := j.Plan.Steps[ref.Step].RetryExpiry(tk)
	if due == 0 || due > t.Now || !t.Since(meta.VersionQueueRules) {
		return false
	}
	lease.DequeueTask(t, j, ref, tk)
	tk.SetState(ref, record.TaskStarted) // only a running task can die
	lease.CountGroupLease(t, j, ref)
	e := &fsmpb.Error{Type: "fanfold.Timeout", Message: "the retry deadline passed while the task waited in its queue"}
	lease.StoreAttempt(t, ref, tk, job.Attempt{Run: job.Run{Began: t.Now, Ended: t.Now}, Fence: record.Fence{Index: t.Index}, Why: job.EndError, Err: e})
	markDead(t, j, ref, tk, e)
	return true
}
