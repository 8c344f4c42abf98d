package worker

import (
	"slices"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/dispatch"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/lease"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/payload"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
	"github.com/fanfold/fanfold/fsm/internal/txn"
	"github.com/fanfold/fanfold/fsm/internal/workflow"
	"github.com/fanfold/fanfold/fsm/record"
)

// FailTask ends an attempt with an error: the task waits for its backoff, or is dead when its attempts
// are used up. Proposed when a worker reports a failure.
//
// Refusals: STALE, CANCELED, INVALID, as for CompleteTask.
// Again: the fence of the attempt that failed last is acknowledged as Duplicate.
func FailTask(t *txn.Tx, c *fsmpb.FailTask) txn.Answer {
	ref, fence, s, l, refused := FindReported(t, c.Session, c.Fence, c.Task)
	if refused != nil {
		return txn.Answer{Refusal: refused}
	}
	if l == nil {
		return answerLateFailure(t, ref, fence)
	}
	if c.Stuck && t.Since(meta.VersionAnnounce) {
		return failStuck(t, ref, fence, s, l, c)
	}
	lease.Drop(t, s, fence, l)
	if l.Revoked {
		return RejectRevoked(t, ref, fence, l)
	}
	j := t.Job(ref.Job)
	tk := t.Task(j, ref)
	after := min(c.RetryAfterMs, dag.MaxDurationMS) // the sum must not overflow
	if waitsPastDeadline(t, j, ref, tk, c) {
		dead := t.M.State.Dead
		failAttempt(t, j, ref, tk, s, fence, l, failedAttempt{why: job.EndError, permanent: true, err: &fsmpb.Error{
			Type: "fanfold.Timeout", Message: "the task asked to wait beyond its retry deadline",
		}})
		return txn.Answer{Job: j.ID, State: j.State, Dead: t.M.State.Dead > dead}
	}
	if c.Snooze {
		t.M.State.Snoozes++
		if lease.HasOtherAttempt(t, j, ref, tk, fence) {
			return txn.Answer{Job: j.ID, State: j.State}
		}
		lease.DecrementLeased(t, j, ref)
		lease.EnterRetry(t, j, ref, tk, t.Now+max(after, 1))
		return txn.Answer{Job: j.ID, State: j.State}
	}
	if c.RateLimitedMs > 0 {
		requeueRateLimited(t, j, ref, tk, fence, l, c.RateLimitedMs)
		return txn.Answer{Job: j.ID, State: j.State}
	}
	a := failedAttempt{why: job.EndError, err: truncateError(c.Error), permanent: c.Permanent, discard: c.Discard, after: after}
	if c.Timeout {
		a.why = job.EndTimeout
	}
	dead := t.M.State.Dead
	failAttempt(t, j, ref, tk, s, fence, l, a)
	return txn.Answer{Job: j.ID, State: j.State, Dead: t.M.State.Dead > dead}
}

// failStuck fails an attempt whose handler ignores its timeout. The lease keeps its slot, and its share
// of concurrency limits, until the worker reports it again.
func failStuck(t *txn.Tx, ref record.TaskRef, f record.Fence, s *dispatch.Session, l *dispatch.Lease, c *fsmpb.FailTask) txn.Answer {
	if l.Revoked {
		return txn.Answer{Job: ref.Job, Duplicate: true}
	}
	j, dead := t.Job(ref.Job), t.M.State.Dead
	lease.Revoke(t, ref, f, s, l, job.CauseTimeout, "the handler ignored its timeout")
	failAttempt(t, j, ref, t.Task(j, ref), s, f, l, failedAttempt{why: job.EndTimeout, err: truncateError(c.Error)})
	return txn.Answer{Job: j.ID, State: j.State, Dead: t.M.State.Dead > dead}
}

// waitsPastDeadline reports whether a snooze or a rate limit would delay a task's next attempt
// beyond its retry deadline. It does not apply while another copy of the attempt runs.
func waitsPastDeadline(t *txn.Tx, j *job.Job, ref record.TaskRef, tk *job.Task, c *fsmpb.FailTask) bool {
	deadline, wait := j.Plan.Steps[ref.Step].Retry.DeadlineMS, min(c.RateLimitedMs, maxPauseMS)
	if c.Snooze {
		wait = max(min(c.RetryAfterMs, dag.MaxDurationMS), 1)
	}
	return deadline > 0 && wait > 0 && t.Now+wait > tk.FirstLeaseMS+deadline && tk.Speculative.Session == 0 && t.Since(meta.VersionQueueRules)
}

// failedAttempt says how an attempt failed, and what its function asked for.
type failedAttempt struct {
	why       job.AttemptEnd
	err       *fsmpb.Error
	permanent bool  // no further attempt
	discard   bool  // the task is not wanted any more
	after     int64 // ms before the next attempt; 0 = the policy's
}

// failAttempt charges an attempt whose lease is over, and decides what becomes of its task.
func failAttempt(t *txn.Tx, j *job.Job, ref record.TaskRef, tk *job.Task, s *dispatch.Session, f record.Fence, l *dispatch.Lease, a failedAttempt) {
	retry := &j.Plan.Steps[ref.Step].Retry
	if a.discard || slices.Contains(retry.DiscardOn, a.err.Type) {
		lease.CancelOtherAttempt(t, ref, tk, f)
		lease.RecordAttempt(t, ref, tk, s, f, l, job.EndDiscarded, a.err)
		discardTask(t, j, ref, tk, a.err)
		return
	}
	permanent := a.permanent || slices.Contains(retry.PermanentOn, a.err.Type)
	if permanent {
		lease.CancelOtherAttempt(t, ref, tk, f)
	}
	t.M.State.Failures++
	lease.RecordAttempt(t, ref, tk, s, f, l, a.why, a.err)
	tk.Attempts++
	if lease.HasOtherAttempt(t, j, ref, tk, f) {
		return
	}
	delay := a.after
	if delay <= 0 {
		delay = retry.DelayMS(tk.Attempts, jitterSeed(j, ref))
	}
	delay = max(delay, 1)
	late := retry.DeadlineMS > 0 && t.Now+delay > tk.FirstLeaseMS+retry.DeadlineMS
	if permanent || late || tk.Attempts >= retry.MaxAttempts {
		markDead(t, j, ref, tk, a.err)
		return
	}
	lease.DecrementLeased(t, j, ref)
	lease.EnterRetry(t, j, ref, tk, t.Now+delay)
}

func answerLateFailure(t *txn.Tx, ref record.TaskRef, f record.Fence) txn.Answer {
	if j := t.Job(ref.Job); j != nil {
		if tk := t.Task(j, ref); tk != nil && tk.Fence == f && (tk.State == record.TaskRetry || tk.State == record.TaskDead) {
			t.M.State.Duplicates++
			return txn.Answer{Job: j.ID, Duplicate: true, State: j.State}
		}
	}
	return RejectStale(t, ref, f)
}

// jitterSeed spreads the retries of tasks that failed together; it depends on ids alone.
func jitterSeed(j *job.Job, ref record.TaskRef) uint64 {
	return record.BigEndian.Uint64(ref.Job[8:]) ^ uint64(ref.Step)<<40 ^ ref.Shard ^ uint64(j.Round)<<56
}

// markDead ends a task for good; e was its last attempt's error. A plain step fails its job; an item of a map
// does so when the map's tolerance is used up, and is a value when the map is settled.
func markDead(t *txn.Tx, j *job.Job, ref record.TaskRef, tk *job.Task, e *fsmpb.Error) {
	if workflow.CancelIfJobFailing(t, j, ref, tk) {
		return
	}
	t.M.State.Dead++
	sp := &j.Plan.Steps[ref.Step]
	if sp.Plain() && sp.Opts.Settled {
		tk.Session = 0
		t.M.Hooks.TaskDead(t, j, ref, tk, e)
		payload.StoreError(t, j, ref, tk.Fence, e)
		payload.DropCheckpoints(t, ref, tk)
		workflow.StepDone(t, j, ref.Step)
		return
	}
	tk.SetState(ref, record.TaskDead)
	tk.Session = 0
	t.MarkTask(j, ref, tk)
	t.M.Hooks.TaskDead(t, j, ref, tk, e)
	if sp.Plain() {
		workflow.FailStepOrDefer(t, j, ref)
		return
	}
	lease.DecrementLeased(t, j, ref)
	g := t.Group(j, ref.Step)
	if sp.Opts.RunAll {
		workflow.ItemFailed(t, j, ref, g, e)
		return
	}
	if sp.Step.Kind == dag.StepFold || !sp.Opts.Settled && !sp.ToleratesDeadItem(g) {
		g.Live--
		g.Dirty = true
		if t.Since(meta.VersionRerun) {
			g.Fatal = ref.Shard + 1
		}
		workflow.FailStepOrDefer(t, j, ref)
		return
	}
	if sp.Opts.Settled {
		payload.StoreError(t, j, ref, tk.Fence, e)
		payload.DropCheckpoints(t, ref, tk)
		t.DropTask(ref)
	}
	continueWithoutItem(t, j, ref, g)
}

// continueWithoutItem goes on without an item of a map.
func continueWithoutItem(t *txn.Tx, j *job.Job, ref record.TaskRef, g *job.Group) {
	g.Dead++
	workflow.RemoveLiveTask(t, j, ref, g)
	workflow.NotifyFolds(t, j, ref)
	workflow.FinishGroupIfDone(t, j, ref.Step, g)
}

// discardTask ends a task that is not wanted any more: its job is CANCELED and not among the dead. An item of a
// map is missing in the results (a settled map has its error), without a charge to the map's tolerance.
func discardTask(t *txn.Tx, j *job.Job, ref record.TaskRef, tk *job.Task, e *fsmpb.Error) {
	if workflow.CancelIfJobFailing(t, j, ref, tk) {
		return
	}
	t.M.State.Discards++
	tk.SetState(ref, record.TaskCanceled)
	tk.Session = 0
	t.MarkTask(j, ref, tk)
	lease.DecrementLeased(t, j, ref)
	sp := &j.Plan.Steps[ref.Step]
	if sp.Step.Kind == dag.StepMap {
		if sp.Opts.Settled {
			payload.StoreError(t, j, ref, tk.Fence, e)
		}
		payload.DropCheckpoints(t, ref, tk)
		t.DropTask(ref) // a canceled item would run again when its job is retried
		g := t.Group(j, ref.Step)
		g.Discarded++
		continueWithoutItem(t, j, ref, g)
		return
	}
	if g := t.GroupOf(j, ref); g != nil {
		g.Live--
		g.Dirty = true
	}
	j.Reason = refusal.Truncate("DISCARDED: "+e.Message, 1024)
	if j.ToleratesFailure(ref.Step) {
		j.Reason = ""
		t.MarkStep(j, ref.Step, job.MarkPassedOver)
		if !sp.Plain() {
			workflow.CancelAndSkipStep(t, j, ref.Step)
			return
		}
		workflow.FinishStep(t, j, ref.Step, record.TaskSkipped)
		return
	}
	if workflow.DeferJobEnd(t, j, ref, record.TaskCanceled) {
		return
	}
	j.Failed, j.FailedAt = true, ref
	workflow.Abort(t, j, job.CauseFailed, record.JobCanceled)
}

// truncateError cuts an error to what is stored of it.
func truncateError(e *fsmpb.Error) *fsmpb.Error {
	return &fsmpb.Error{Type: refusal.Truncate(e.GetType(), 255),
		Message: refusal.Truncate(e.GetMessage(), 4<<10), Stack: refusal.Truncate(e.GetStack(), 16<<10)}
}

// maxPauseMS bounds how long a handler can hold back its kind.
const maxPauseMS = 24 * 3_600_000

// requeueRateLimited hands an attempt back because something that it needs is at its own limit (an answer 429):
// the task keeps its place, nothing is charged, and its kind grants nothing in its partition for a while.
// Of several such answers the latest end counts.
func requeueRateLimited(t *txn.Tx, j *job.Job, ref record.TaskRef, tk *job.Task, f record.Fence, l *dispatch.Lease, ms int64) {
	t.M.State.RateLimited++
	t.M.PauseKind(l.Kind, l.Part, t.Now+min(ms, maxPauseMS, dag.MaxDurationMS))
	if lease.HasOtherAttempt(t, j, ref, tk, f) {
		return
	}
	lease.DecrementLeased(t, j, ref)
	lease.MakePending(t, j, ref, tk)
}
