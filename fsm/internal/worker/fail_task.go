package worker

import (
	"bytes"
	"cmp"
	"encoding/json"
	"slices"
	"strings"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/dispatch"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/lease"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/payload"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
	"github.com/fanfold/fanfold/fsm/internal/txn"
	"github.com/fanfold/fanfold/fsm/internal/uncertaineffect"
	"github.com/fanfold/fanfold/fsm/internal/workflow"
)

// FailTask handles a worker's report of failure. The task waits for its backoff, or dies if it has
// no attempts left or the error is permanent. The report may instead ask to snooze, requeue after a
// rate limit, or discard the task, or say that it crashed or could not reach a service. None of
// these counts as an attempt.
//
// Refusals: STALE, CANCELED and INVALID as for CompleteTask.
//
// If repeated: a report for the attempt that failed last is acknowledged as Duplicate.
func FailTask(t *txn.Tx, c *fsmpb.FailTask) txn.Answer { return FailOrCatch(t, c, nil, nil) }

// FailOrCatch is like FailTask, but if the task has no attempt left, it first offers the error to
// catch, which may be nil. If that returns true, it has given the task another state. A policy
// that is not nil replaces the task's.
func FailOrCatch(t *txn.Tx, c *fsmpb.FailTask, policy *dag.Retry, catch func(*fsmpb.Error) bool) txn.Answer {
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
	if c.Crash && t.Since(meta.VersionProcessCrash) {
		dead := t.Env.State.Dead
		countProcessCrash(t, j, ref, tk, s, fence, l, TruncateError(t, c.Error))
		return txn.Answer{Job: j.ID, State: j.State, Dead: t.Env.State.Dead > dead}
	}
	if c.RenamedField && t.Since(meta.VersionRenamedFields) {
		awaitFittingWorker(t, j, tk, s, fence, l, c)
		return txn.Answer{Job: j.ID, State: j.State}
	}
	after := min(c.RetryAfterMs, dag.MaxDurationMS) // the sum must not overflow
	if waitsPastDeadline(t, j, ref, tk, c) {
		uncertaineffect.Stopped(t, j, ref, tk)
		dead := t.Env.State.Dead
		failAttempt(t, j, ref, tk, s, fence, l, failedAttempt{why: job.EndError, permanent: true, err: &fsmpb.Error{
			Type: "fanfold.Timeout", Message: "the task asked to wait beyond its retry deadline",
		}})
		return txn.Answer{Job: j.ID, State: j.State, Dead: t.Env.State.Dead > dead}
	}
	if c.Snooze || c.RateLimitedMs > 0 { // a later rejection says nothing about this attempt
		uncertaineffect.Note(t, j, ref, uncertaineffect.Failed)
		lease.EndStreak(t, j, ref, tk)
	}
	if c.Snooze {
		t.Env.State.Snoozes++
		if lease.ContinueWithOtherAttempt(t, j, ref, tk, fence) {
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
	if releasesUnreachable(t, j, ref, tk, c) {
		releaseUnreachable(t, j, ref, tk, s, fence, l, c)
		return txn.Answer{Job: j.ID, State: j.State}
	}
	a := failedAttempt{why: job.EndError, err: TruncateError(t, c.Error), permanent: c.Permanent, discard: c.Discard, retryAfterMS: after, catch: catch}
	a.policy = policy
	a.noEffect = c.NoEffect
	a.exhausted = c.Permanent && c.MaxAttempts > 0
	if t.Since(meta.VersionRaisedAttempts) && !j.AtMostOnce(ref) {
		a.raisedLimit = uint16(min(c.MaxAttempts, dag.MaxAttempts))
	}
	if c.Timeout {
		a.why = job.EndTimeout
	}
	dead := t.Env.State.Dead
	failAttempt(t, j, ref, tk, s, fence, l, a)
	return txn.Answer{Job: j.ID, State: j.State, Dead: t.Env.State.Dead > dead}
}

// failStuck fails an attempt whose handler ignores its timeout. The lease keeps its slot, and its
// share of concurrency limits, until the worker reports it again.
func failStuck(t *txn.Tx, ref record.TaskRef, f record.Fence, s *dispatch.Session, l *dispatch.Lease, c *fsmpb.FailTask) txn.Answer {
	if l.Revoked {
		return txn.Answer{Job: ref.Job, Duplicate: true}
	}
	j, dead := t.Job(ref.Job), t.Env.State.Dead
	lease.Revoke(t, ref, f, s, l, job.CauseTimeout, "the handler ignored its timeout")
	failAttempt(t, j, ref, t.Task(j, ref), s, f, l, failedAttempt{why: job.EndTimeout, err: TruncateError(t, c.Error)})
	return txn.Answer{Job: j.ID, State: j.State, Dead: t.Env.State.Dead > dead}
}

// waitsPastDeadline reports whether a snooze or a rate limit would delay a task's next attempt
// beyond its retry deadline. It is false while the task has a speculative attempt.
func waitsPastDeadline(t *txn.Tx, j *job.Job, ref record.TaskRef, tk *job.Task, c *fsmpb.FailTask) bool {
	deadline, wait := j.Plan.Steps[ref.Step].Retry.DeadlineMS, min(c.RateLimitedMs, maxPauseMS)
	if c.Snooze {
		wait = max(min(c.RetryAfterMs, dag.MaxDurationMS), 1)
	}
	tooLate := deadline > 0 && wait > 0 && t.Now+wait > tk.FirstLeaseMS+deadline
	return tooLate && tk.Speculative.Session == 0 && t.Since(meta.VersionQueueRules)
}

// failedAttempt says how an attempt failed, and what its handler asked for.
type failedAttempt struct {
	why          job.AttemptEnd
	err          *fsmpb.Error
	permanent    bool       // do not retry
	exhausted    bool       // it is permanent only because the worker's own policy allows no retry
	noEffect     bool       // the worker states a rejection
	discard      bool       // discard the task
	retryAfterMS int64      // delay of the next attempt in ms; 0 means the retry policy's
	policy       *dag.Retry // nil means the task's
	raisedLimit  uint16     // allows more attempts than the policy
	catch        func(*fsmpb.Error) bool
}

// failAttempt records a failed attempt whose lease has been dropped or revoked, and then retries,
// discards or kills its task.
func failAttempt(t *txn.Tx, j *job.Job, ref record.TaskRef, tk *job.Task, s *dispatch.Session, f record.Fence, l *dispatch.Lease, a failedAttempt) {
	retry := cmp.Or(a.policy, &j.Plan.Steps[ref.Step].Retry)
	discard := a.discard || slices.Contains(retry.DiscardOn, a.err.Type)
	permanent := a.permanent || slices.Contains(retry.PermanentOn, a.err.Type)
	gaveUp := (permanent || discard) && !a.exhausted // because of the error, not for lack of attempts
	rejected := gaveUp && uncertaineffect.RejectsIn(t, a.err, a.noEffect)
	if !rejected || tk.Attempts > 0 { // an earlier attempt has no note if it preceded the upgrade
		uncertaineffect.Note(t, j, ref, uncertaineffect.Failed)
	}
	only := tk.Attempts+tk.Crashes == 0 && j.Plan.Steps[ref.Step].Plain()
	clearlyRejected := rejected && (t.Since(meta.VersionClearRejections) || !uncertaineffect.MentionsLostResponseV10(a.err))
	noEffect := clearlyRejected || (permanent && !t.Since(meta.VersionNoEffect) && undecodedInput(a.err))
	if only && noEffect && t.Since(meta.VersionRetryInput) {
		t.MarkStep(j, ref.Step, job.MarkRejected)
	}
	if discard {
		lease.CancelOtherAttempt(t, ref, tk, f)
		lease.RecordAttempt(t, ref, tk, s, f, l, job.EndDiscarded, a.err)
		discardTask(t, j, ref, tk, a.err)
		return
	}
	if permanent {
		lease.CancelOtherAttempt(t, ref, tk, f)
	}
	t.Env.State.Failures++
	t.Env.NoteFailure(s, l.Kind)
	t.MeterWorkerFailure(j, s, l, permanent)
	t.MeterError(j, a.err)
	if tk.Attempts > 0 {
		t.MeterRepeat(j, ref)
	}
	lease.RecordAttempt(t, ref, tk, s, f, l, a.why, a.err)
	tk.Attempts++
	tk.Unreachable = 0
	if lease.ContinueWithOtherAttempt(t, j, ref, tk, f) {
		return
	}
	delay := a.retryAfterMS
	if delay <= 0 {
		delay = retry.DelayMS(tk.Attempts, jitterSeed(j, ref))
	}
	delay = max(delay, 1)
	late := retry.DeadlineMS > 0 && t.Now+delay > tk.FirstLeaseMS+retry.DeadlineMS
	limit := retry.MaxAttempts
	if step := j.Plan.Steps[ref.Step].Step; step.Function() && t.Since(meta.VersionHolds) {
		limit = job.MaxAttempts(t, ref, step) // also for a failure that does not name its step
	}
	tk.RaisedLimit = a.raisedLimit
	if permanent || late || tk.Attempts >= max(limit, uint32(a.raisedLimit)) {
		if a.catch == nil || !a.catch(a.err) {
			markDead(t, j, ref, tk, a.err)
		}
		return
	}
	lease.DecrementLeased(t, j, ref)
	lease.EnterRetry(t, j, ref, tk, t.Now+delay)
}

// answerLateFailure answers a failure whose lease has ended: as Duplicate if it repeats the task's
// last failure, and otherwise as STALE.
func answerLateFailure(t *txn.Tx, ref record.TaskRef, f record.Fence) txn.Answer {
	if j := t.Job(ref.Job); j != nil {
		tk := t.Task(j, ref)
		isLastAttempt := tk != nil && tk.Fence == f
		if isLastAttempt && (tk.State == record.TaskRetry || tk.State == record.TaskDead) {
			t.Env.State.Duplicates++
			return txn.Answer{Job: j.ID, Duplicate: true, State: j.State}
		}
	}
	return RejectStale(t, ref, f)
}

// jitterSeed returns the seed for a task's backoff jitter, which spreads out the retries of tasks
// that failed together. It depends only on the task's reference and the job's round, so all
// replicas agree.
func jitterSeed(j *job.Job, ref record.TaskRef) uint64 {
	return record.BigEndian.Uint64(ref.Job[8:]) ^ uint64(ref.Step)<<40 ^ ref.Shard ^ uint64(j.Round)<<56
}

// markDead handles a task that will not be retried; e is its last error. With the option Settled,
// the error becomes the result of the step or item. A map continues without the item if it uses
// RunAll or can tolerate another dead item. Otherwise the step fails.
func markDead(t *txn.Tx, j *job.Job, ref record.TaskRef, tk *job.Task, e *fsmpb.Error) {
	if workflow.CancelIfJobFailing(t, j, ref, tk) {
		return
	}
	t.Env.State.Dead++
	sp := &j.Plan.Steps[ref.Step]
	if sp.Plain() && sp.Opts.Settled {
		tk.Session = 0
		t.Env.Hooks.TaskDead(t, j, ref, tk, e)
		payload.StoreError(t, j, ref, tk.Fence, e)
		payload.DropCheckpoints(t, ref, tk)
		workflow.StepDone(t, j, ref.Step)
		return
	}
	tk.SetState(ref, record.TaskDead)
	tk.Session = 0
	t.MarkTask(j, ref, tk)
	t.Env.Hooks.TaskDead(t, j, ref, tk, e)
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
	if sp.Step.Kind == dag.StepFold || (!sp.Opts.Settled && !sp.ToleratesDeadItem(g)) {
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

// continueWithoutItem counts a dead or discarded item, and lets the map and its folds continue.
func continueWithoutItem(t *txn.Tx, j *job.Job, ref record.TaskRef, g *job.Group) {
	g.Dead++
	workflow.RemoveLiveTask(t, j, ref, g)
	workflow.NotifyFolds(t, j, ref)
	workflow.FinishGroupIfDone(t, j, ref.Step, g)
}

// discardTask cancels a task that its handler or retry policy has discarded. A map continues
// without the item, which does not count against its tolerance; a Settled map gets the error as the
// item's result. Any other task ends its job as CANCELED, outside the dead-letter queue, unless a
// race can do without the step.
func discardTask(t *txn.Tx, j *job.Job, ref record.TaskRef, tk *job.Task, e *fsmpb.Error) {
	if workflow.CancelIfJobFailing(t, j, ref, tk) {
		return
	}
	t.Env.State.Discards++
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
		// Delete the record, or a retry of the job would run the canceled item again.
		t.DropTask(ref)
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

// TruncateError returns a copy of e that is cut to the sizes that are stored. Details cannot be
// cut, so it drops those that are too long.
func TruncateError(t *txn.Tx, e *fsmpb.Error) *fsmpb.Error {
	stored := &fsmpb.Error{Type: refusal.Truncate(e.GetType(), 255),
		Message: refusal.Truncate(e.GetMessage(), 4<<10), Stack: refusal.Truncate(e.GetStack(), 16<<10)}
	if d := e.GetDetails(); d != "" && len(d) <= 4<<10 && t.Since(meta.VersionErrorDetails) && json.Valid([]byte(d)) {
		stored.Details = d
	}
	if chain := e.GetChain(); len(chain) <= job.MaxErrorChain && t.Since(meta.VersionErrorChains) {
		stored.Chain = bytes.Clone(chain)
	}
	return stored
}

// maxPauseMS limits how long a handler's report of a rate limit can pause its kind of task.
const maxPauseMS = 24 * 3_600_000

// requeueRateLimited requeues a task whose handler has hit an external rate limit, such as an HTTP
// 429. The task keeps its position, and the attempt does not count. No task of the same kind and
// partition is granted for ms milliseconds; of several such pauses, the one that ends last applies.
func requeueRateLimited(t *txn.Tx, j *job.Job, ref record.TaskRef, tk *job.Task, f record.Fence, l *dispatch.Lease, ms int64) {
	t.Env.State.RateLimited++
	t.Env.PauseKind(l.Kind, l.Part, t.Now+min(ms, maxPauseMS, dag.MaxDurationMS))
	if lease.ContinueWithOtherAttempt(t, j, ref, tk, f) {
		return
	}
	lease.DecrementLeased(t, j, ref)
	lease.MakePending(t, j, ref, tk)
}

// undecodedInput reports whether the Go SDK has failed an attempt before calling its handler,
// because the input does not fit the handler's type. It judges the log entries before
// meta.VersionNoEffect, and must not change.
func undecodedInput(e *fsmpb.Error) bool {
	return e.GetType() == "*sdk.CodecError" && strings.HasPrefix(e.GetMessage(), "the input does not fit ")
}
