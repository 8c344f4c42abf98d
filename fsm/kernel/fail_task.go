package kernel

import (
	"encoding/json"
	"slices"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/record"
)

// FailTask ends an attempt with an error: the task waits for its backoff, or is dead when its attempts
// are used up. Proposed when a worker reports a failure.
//
// Refusals: STALE, CANCELED, INVALID, as for CompleteTask.
// Again: the fence of the attempt that failed last is acknowledged as Duplicate.
func FailTask(t *Tx, c *fsmpb.FailTask) Answer {
	ref, fence, s, l, refusal := t.Reported(c.Session, c.Fence, c.Task)
	if refusal != nil {
		return Answer{Refusal: refusal}
	}
	if l == nil {
		return t.lateFailure(ref, fence)
	}
	if c.Stuck && t.Since(VersionAnnounce) {
		return t.stuck(ref, fence, s, l, c)
	}
	t.dropLease(s, fence, l)
	if l.Revoked {
		return t.withdrawn(ref, fence, l)
	}
	j := t.Job(ref.Job)
	tk := t.Task(j, ref)
	after := min(c.RetryAfterMs, dag.MaxDurationMS) // the sum must not overflow
	if t.waitsPastDeadline(j, ref, tk, c) {
		dead := t.M.State.Dead
		t.failed(j, ref, tk, s, fence, l, failedAttempt{why: EndError, permanent: true, err: &fsmpb.Error{
			Type: "fanfold.Timeout", Message: "the task asked to wait beyond its retry deadline",
		}})
		return Answer{Job: j.ID, State: j.State, Dead: t.M.State.Dead > dead}
	}
	if c.Snooze {
		t.M.State.Snoozes++
		if t.outlived(j, ref, tk, fence) {
			return Answer{Job: j.ID, State: j.State}
		}
		t.unhold(j, ref)
		t.enterRetry(j, ref, tk, t.Now+max(after, 1))
		return Answer{Job: j.ID, State: j.State}
	}
	if c.RateLimitedMs > 0 {
		t.rateLimited(j, ref, tk, fence, l, c.RateLimitedMs)
		return Answer{Job: j.ID, State: j.State}
	}
	a := failedAttempt{why: EndError, err: bounded(c.Error), permanent: c.Permanent, discard: c.Discard, after: after}
	if c.Timeout {
		a.why = EndTimeout
	}
	dead := t.M.State.Dead
	t.failed(j, ref, tk, s, fence, l, a)
	return Answer{Job: j.ID, State: j.State, Dead: t.M.State.Dead > dead}
}

// stuck fails an attempt whose handler ignores its timeout. The lease keeps its slot, and its share
// of concurrency limits, until the worker reports it again.
func (t *Tx) stuck(ref record.TaskRef, f record.Fence, s *Session, l *Lease, c *fsmpb.FailTask) Answer {
	if l.Revoked {
		return Answer{Job: ref.Job, Duplicate: true}
	}
	j, dead := t.Job(ref.Job), t.M.State.Dead
	t.withdraw(ref, f, s, l, CauseTimeout, "the handler ignored its timeout")
	t.failed(j, ref, t.Task(j, ref), s, f, l, failedAttempt{why: EndTimeout, err: bounded(c.Error)})
	return Answer{Job: j.ID, State: j.State, Dead: t.M.State.Dead > dead}
}

// waitsPastDeadline reports whether a snooze or a rate limit would delay a task's next attempt
// beyond its retry deadline. It does not apply while another copy of the attempt runs.
func (t *Tx) waitsPastDeadline(j *Job, ref record.TaskRef, tk *Task, c *fsmpb.FailTask) bool {
	deadline, wait := j.Plan.Steps[ref.Step].Retry.DeadlineMS, min(c.RateLimitedMs, pauseMaxMS)
	if c.Snooze {
		wait = max(min(c.RetryAfterMs, dag.MaxDurationMS), 1)
	}
	return deadline > 0 && wait > 0 && t.Now+wait > tk.since+deadline && tk.copy.Session == 0 && t.Since(VersionQueueRules)
}

// failedAttempt says how an attempt failed, and what its function asked for.
type failedAttempt struct {
	why       End
	err       *fsmpb.Error
	permanent bool  // no further attempt
	discard   bool  // the task is not wanted any more
	after     int64 // ms before the next attempt; 0 = the policy's
}

// failed charges an attempt whose lease is over, and decides what becomes of its task.
func (t *Tx) failed(j *Job, ref record.TaskRef, tk *Task, s *Session, f record.Fence, l *Lease, a failedAttempt) {
	retry := &j.Plan.Steps[ref.Step].Retry
	if a.discard || slices.Contains(retry.DiscardOn, a.err.Type) {
		t.only(ref, tk, f)
		t.keepAttempt(ref, tk, s, f, l, EndDiscarded, a.err)
		t.discarded(j, ref, tk, a.err)
		return
	}
	permanent := a.permanent || slices.Contains(retry.PermanentOn, a.err.Type)
	if permanent {
		t.only(ref, tk, f)
	}
	t.M.State.Failures++
	t.keepAttempt(ref, tk, s, f, l, a.why, a.err)
	tk.Attempts++
	if t.outlived(j, ref, tk, f) {
		return
	}
	delay := a.after
	if delay <= 0 {
		delay = retry.DelayMS(tk.Attempts, jitterSeed(j, ref))
	}
	delay = max(delay, 1)
	late := retry.DeadlineMS > 0 && t.Now+delay > tk.since+retry.DeadlineMS
	if permanent || late || tk.Attempts >= retry.MaxAttempts {
		t.dead(j, ref, tk, a.err)
		return
	}
	t.unhold(j, ref)
	t.enterRetry(j, ref, tk, t.Now+delay)
}

func (t *Tx) lateFailure(ref record.TaskRef, f record.Fence) Answer {
	if j := t.Job(ref.Job); j != nil {
		if tk := t.Task(j, ref); tk != nil && tk.Fence == f && (tk.State == record.TaskRetry || tk.State == record.TaskDead) {
			t.M.State.Duplicates++
			return Answer{Job: j.ID, Duplicate: true, State: j.State}
		}
	}
	return t.stale(ref, f)
}

// jitterSeed spreads the retries of tasks that failed together; it depends on ids alone.
func jitterSeed(j *Job, ref record.TaskRef) uint64 {
	return record.BigEndian.Uint64(ref.Job[8:]) ^ uint64(ref.Step)<<40 ^ ref.Shard ^ uint64(j.Round)<<56
}

// dead ends a task for good; e was its last attempt's error. A plain step fails its job; an item of a map
// does so when the map's tolerance is used up, and is a value when the map is settled.
func (t *Tx) dead(j *Job, ref record.TaskRef, tk *Task, e *fsmpb.Error) {
	if t.goesWithJob(j, ref, tk) {
		return
	}
	t.M.State.Dead++
	sp := &j.Plan.Steps[ref.Step]
	if sp.Plain() && sp.Opts.Settled {
		tk.Session = 0
		t.M.features.TaskDead(t, j, ref, tk, e)
		t.keepError(j, ref, tk, e)
		t.dropSaved(ref, tk)
		t.stepDone(j, ref.Step)
		return
	}
	tk.set(ref, record.TaskDead)
	tk.Session = 0
	t.mark(j, ref, tk)
	t.M.features.TaskDead(t, j, ref, tk, e)
	if sp.Plain() {
		if !t.endLater(j, ref, record.TaskDead) {
			t.fail(j, ref, nil)
		}
		return
	}
	t.unhold(j, ref)
	g := t.Group(j, ref.Step)
	if sp.Opts.RunAll {
		t.itemFailed(j, ref, g, e)
		return
	}
	if sp.Step.Kind == dag.StepFold || !sp.Opts.Settled && !sp.spares(g) {
		g.Live--
		g.dirty = true
		if t.Since(VersionRerun) {
			g.fatal = ref.Shard + 1
		}
		if !t.endLater(j, ref, record.TaskDead) {
			t.fail(j, ref, nil)
		}
		return
	}
	if sp.Opts.Settled {
		t.keepError(j, ref, tk, e)
		t.dropSaved(ref, tk)
		t.dropTask(ref)
	}
	t.itemLost(j, ref, g)
}

// itemLost goes on without an item of a map.
func (t *Tx) itemLost(j *Job, ref record.TaskRef, g *Group) {
	g.Dead++
	t.shardLeft(j, ref, g)
	t.arrived(j, ref)
	t.groupDone(j, ref.Step, g)
}

// discarded ends a task that is not wanted any more: its job is CANCELED and not among the dead. An item of a
// map is missing in the results (a settled map has its error), without a charge to the map's tolerance.
func (t *Tx) discarded(j *Job, ref record.TaskRef, tk *Task, e *fsmpb.Error) {
	if t.goesWithJob(j, ref, tk) {
		return
	}
	t.M.State.Discards++
	tk.set(ref, record.TaskCanceled)
	tk.Session = 0
	t.mark(j, ref, tk)
	t.unhold(j, ref)
	sp := &j.Plan.Steps[ref.Step]
	if sp.Step.Kind == dag.StepMap {
		if sp.Opts.Settled {
			t.keepError(j, ref, tk, e)
		}
		t.dropSaved(ref, tk)
		t.dropTask(ref) // a canceled item would run again when its job is retried
		g := t.Group(j, ref.Step)
		g.Discarded++
		t.itemLost(j, ref, g)
		return
	}
	if g := t.GroupOf(j, ref); g != nil {
		g.Live--
		g.dirty = true
	}
	j.Reason = Truncate("DISCARDED: "+e.Message, 1024)
	if j.spares(ref.Step) {
		j.Reason = ""
		t.markStep(j, ref.Step, markPassedOver)
		if !sp.Plain() {
			t.callOffStep(j, ref.Step)
			return
		}
		t.stepOver(j, ref.Step, record.TaskSkipped)
		return
	}
	if t.endLater(j, ref, record.TaskCanceled) {
		return
	}
	j.Failed, j.FailedAt = true, ref
	t.CancelLive(j, causeFailed)
	t.End(j, record.JobCanceled)
}

// keepError makes the error of an item of a settled map its result.
func (t *Tx) keepError(j *Job, ref record.TaskRef, tk *Task, e *fsmpb.Error) {
	v := settledError(e)
	t.setResult(j, ref, result{Fence: tk.Fence, Dead: true, Value: v})
	t.charge(j, v)
}

// settledError is a dead item of a settled map as a value. encoding/json writes a struct's fields in
// their order, so every replica writes the same bytes.
func settledError(e *fsmpb.Error) Value {
	type errorDoc struct {
		Type    string `json:"type"`
		Message string `json:"message"`
	}
	b, err := json.Marshal(struct {
		Error errorDoc `json:"error"`
	}{errorDoc{e.Type, e.Message}})
	record.Must(err)
	return Value{Inline: b}
}

// bounded cuts an error to what is stored of it.
func bounded(e *fsmpb.Error) *fsmpb.Error {
	return &fsmpb.Error{Type: Truncate(e.GetType(), 255), Message: Truncate(e.GetMessage(), 4<<10), Stack: Truncate(e.GetStack(), 16<<10)}
}
