package kernel

import (
	"fmt"
	"time"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/record"
)

// CausePurged is the reason of a job that was canceled by PurgeQueue, and the cause at its tasks.
const CausePurged = "QUEUE_PURGED"

// The time limits that the state itself keeps, each by a timer: how long an attempt may run, how long a
// task may wait for its first one, by when a job must have started, and when it must have ended. They
// hold whatever the workers and the leader do.

// hardGraceMS is how much longer than its soft limit an attempt's lease lasts. A worker gives a function up
// 10 s after the soft limit, and has then as long again to say so.
const hardGraceMS = 20_000

// attemptLimit is how long an attempt's lease lasts, in milliseconds; 0 = without bound.
func attemptLimit(o *dag.Options) int64 {
	switch {
	case o.HardTimeoutMS > 0:
		return o.HardTimeoutMS
	case o.TimeoutMS > 0:
		return o.TimeoutMS + hardGraceMS
	}
	return 0
}

// leaseBegan sets what depends on the beginning of an attempt.
func (t *Tx) leaseBegan(sp *StepPlan, ref record.TaskRef, tk *Task, l *Lease) {
	l.GrantedMS, l.PulseMS = t.Now, sp.Opts.HeartbeatMS
	if ms := attemptLimit(&sp.Opts); ms > 0 {
		l.LimitMS = t.Now + ms
		t.SetTimer(l.LimitMS, record.DutyAttempt, ref)
	}
	if sp.Retry.DeadlineMS > 0 && tk.since == 0 {
		tk.since = t.Now
	}
}

// leaseOver removes the timer of a lease that ends, or is withdrawn.
func (t *Tx) leaseOver(l *Lease) {
	if l.LimitMS > 0 && !l.Revoked {
		t.ClearTimer(l.LimitMS, record.DutyAttempt, l.Ref)
	}
}

// Causes of a revoke, as workers hear them.
const (
	causeCanceled = "JOB_CANCELED"
	causeFailed   = "JOB_FAILED"
	causeExpired  = "JOB_EXPIRED"
	CauseTimeout  = "TIMEOUT"
)

// FireAttempt ends an attempt that has run for too long. Invariant: the timer exists only while the lease does. Of two attempts of an item the
// first is out of time first.
func (t *Tx) FireAttempt(ref record.TaskRef) {
	j := t.Job(ref.Job)
	tk := t.Task(j, ref)
	s := t.M.sessions[tk.Session]
	l := s.leases[tk.Fence]
	t.timedOut(j, ref, tk, s, tk.Fence, l, EndTimeout, fmt.Sprintf("the attempt ran for %v, its limit; its lease ended", msText(t.Now-l.GrantedMS)))
}

// timedOut withdraws the lease of an attempt and charges it as a failure. The slot stays taken until the
// worker lets go of the attempt; what it reports then is stale.
func (t *Tx) timedOut(j *Job, ref record.TaskRef, tk *Task, s *Session, f record.Fence, l *Lease, why End, message string) {
	t.withdraw(ref, f, s, l, CauseTimeout, message)
	t.failed(j, ref, tk, s, f, l, failedAttempt{why: why, err: &fsmpb.Error{Type: "fanfold.Timeout", Message: message}})
}

// withdraw ends a lease but for its slot, and tells the worker.
func (t *Tx) withdraw(ref record.TaskRef, f record.Fence, s *Session, l *Lease, cause, reason string) {
	t.leaseOver(l)
	l.Revoked = true
	l.Cause = cause
	t.keepLease(s.ID, f, l)
	t.Result.Revokes = append(t.Result.Revokes, Revoke{Session: s.ID, Fence: f, Task: ref, Cause: cause, Reason: reason})
}

// TimeOutTask ends an attempt whose function has given no sign of life for the step's heartbeat limit.
// Proposed by the engine, which hears of the functions and is the only one to: like a session's
// heartbeats theirs are not in the log.
//
// Refusals: STALE (the attempt is over), INVALID.
func TimeOutTask(t *Tx, c *fsmpb.TimeOutTask) Answer {
	ref, fence, s, l, refusal := t.Reported(c.Session, c.Fence, c.Task)
	if refusal != nil {
		return Answer{Refusal: refusal}
	}
	if l == nil || l.Revoked {
		return t.stale(ref, fence)
	}
	j := t.Job(ref.Job)
	limit := j.Plan.Steps[ref.Step].Opts.HeartbeatMS
	if limit == 0 {
		return No(CodeInvalid, "task %s has no heartbeat limit: set heartbeat_ms on its step", ref)
	}
	t.timedOut(j, ref, t.Task(j, ref), s, fence, l, EndSilent, fmt.Sprintf(t.StoredText("the attempt sent no heartbeat for %v, its heartbeat timeout; its lease ended", "the attempt gave no sign of life for its heartbeat limit of %v; its lease ended"), msText(limit)))
	return Answer{Job: j.ID, State: j.State}
}

// msText writes milliseconds as people do.
func msText(ms int64) time.Duration { return time.Duration(ms) * time.Millisecond }

// waitBegan limits the wait of a plain task for its first attempt, of a suspect for its trial, and
// of a retry by its deadline.
func (t *Tx) waitBegan(sp *StepPlan, ref record.TaskRef, tk *Task) {
	if tk.suspicion.level() == awaitsTrial {
		tk.Due = t.Now + trialPatienceMS
		t.SetTimer(tk.Due, record.DutyQueueWait, ref)
	}
	if sp.Opts.QueueWaitMS > 0 && sp.Plain() && tk.Fence == (record.Fence{}) {
		tk.Due = t.Now + sp.Opts.QueueWaitMS
		t.SetTimer(tk.Due, record.DutyQueueWait, ref)
	}
	t.watchRetryDeadline(sp, ref, tk)
}

// waitOver undoes waitBegan. tk is PENDING.
func (t *Tx) waitOver(ref record.TaskRef, tk *Task) {
	if tk.Due > 0 {
		t.ClearTimer(tk.Due, record.DutyQueueWait, ref)
		tk.Due = 0
	}
}

// queueDeadline is when the task of a step will have waited too long for its first attempt.
type queueDeadline struct {
	step uint32
	due  int64
}

// queueDeadlines notes the deadlines of a job's tasks before they change lanes, which would start
// their wait again.
func (t *Tx) queueDeadlines(j *Job) (all []queueDeadline) {
	for i := range j.Steps {
		if s := &j.Steps[i]; s.State == record.TaskPending && s.Due > 0 && j.Plan.Steps[i].Plain() && t.Since(VersionFamily) {
			all = append(all, queueDeadline{uint32(i), s.Due})
		}
	}
	return all
}

func (t *Tx) restoreQueueDeadlines(j *Job, deadlines []queueDeadline) {
	for _, d := range deadlines {
		ref, tk := j.Ref(d.step), &j.Steps[d.step].Task
		t.waitOver(ref, tk)
		tk.Due = d.due
		t.SetTimer(d.due, record.DutyQueueWait, ref)
	}
}

// FireQueueWait ends a job of which a task has waited for too long. Invariant: the timer exists only while the
// task is PENDING.
func (t *Tx) FireQueueWait(ref record.TaskRef) {
	j := t.Job(ref.Job)
	tk := t.Task(j, ref)
	if t.expireRetry(j, ref, tk) {
		return
	}
	if tk.Suspect() {
		t.skipTrial(j, ref, tk)
		return
	}
	sp := &j.Plan.Steps[ref.Step]
	t.unqueue(j, ref, tk)
	tk.set(ref, record.TaskExpired)
	t.mark(j, ref, tk)
	t.expireJob(j, fmt.Sprintf("EXPIRED: step %s waited in its queue for %v, its limit", sp.Step.Name, msText(sp.Opts.QueueWaitMS)))
}

// expireJob ends a job that has come too late to be wanted.
func (t *Tx) expireJob(j *Job, reason string) {
	t.M.State.JobsExpired++
	j.Reason = reason
	t.CancelLive(j, causeExpired)
	t.End(j, record.JobCanceled)
}

// clearStartBy removes the timer that expires a job which has not started.
func (t *Tx) clearStartBy(j *Job) {
	at := record.TaskRef{Job: j.ID}
	if by, byWall := j.startBy(); byWall { // one that is due may not have fired yet
		t.ClearWallTimer(by, record.DutyStartBy, at)
	} else if by > 0 {
		t.ClearTimer(by, record.DutyStartBy, at)
	}
}

// startBy is when a job must have started, in unix milliseconds; 0 = it may start at any time. It is a wall time when a
// person has said it as a date. A job that is retried by hand is wanted whatever its age.
func (j *Job) startBy() (ms int64, byWall bool) {
	switch {
	case j.Round > 0:
	case j.Opts.StartByMs > 0:
		return j.Opts.StartByMs, true
	case j.Opts.StartWithinMs > 0 && !j.ByWall: // else it counts from a time that has not come
		return max(j.CreatedMS, j.NotBefore) + j.Opts.StartWithinMs, false
	}
	return 0, false
}

// CheckTimes refuses limits that make no sense.
func (t *Tx) CheckTimes(c *fsmpb.SubmitJob, o *fsmpb.JobOptions) *Refusal {
	in := t.startIn(o)
	switch {
	case o.StartByMs < 0 || o.StartWithinMs < 0 || o.TimeoutMs < 0 || o.StartWithinMs > dag.MaxDurationMS || o.TimeoutMs > dag.MaxDurationMS:
		return Refuse(CodeInvalid, "start_by, start_within and timeout are times from 0 to %d ms", int64(dag.MaxDurationMS))
	case in < 0 || in > dag.MaxDurationMS:
		return Refuse(CodeInvalid, "start_in is a time from 0 to %d ms", int64(dag.MaxDurationMS))
	case in > 0 && o.Unique.GetMode() == fsmpb.Unique_DEBOUNCE:
		return Refuse(CodeInvalid, "debounce decides when the job starts: leave the start time out")
	case o.StartByMs > 0 && o.StartWithinMs > 0:
		return Refuse(CodeInvalid, "start_by and start_within are both given: leave one out")
	case o.StartByMs > 0 && o.StartByMs <= max(t.Wall+in, c.NotBeforeMs):
		return Refuse(CodeInvalid, t.StoredText(
			"the job must start by %s, which is in the past or before its start time: give a later deadline",
			"the job must start by %s, which is over (or before its start time): give a later time, or drop the job"),
			time.UnixMilli(o.StartByMs).UTC().Format(time.RFC3339))
	}
	return nil
}

// WatchTime sets the timers of a job that begins, or begins again.
func (t *Tx) WatchTime(j *Job) {
	at := record.TaskRef{Job: j.ID}
	if by, byWall := j.startBy(); byWall {
		t.SetWallTimer(by, record.DutyStartBy, at)
	} else if by > 0 {
		t.SetTimer(by, record.DutyStartBy, at)
	}
	if !t.M.features.JobHeld(t, j) {
		t.LimitTime(j)
	}
}

// LimitTime bounds the time of a job from now on, or from its start.
func (t *Tx) LimitTime(j *Job) {
	if ms := j.Opts.TimeoutMs; ms > 0 && !j.ByWall {
		if j.State == record.JobPaused {
			j.limitMS, j.Dirty = -ms, true
			return
		}
		j.limitMS, j.Dirty = max(t.Now, j.NotBefore)+ms, true
		t.SetTimer(j.limitMS, record.DutyJobLimit, record.TaskRef{Job: j.ID})
	}
}

// UnwatchTime removes them when the job ends, or is put off.
func (t *Tx) UnwatchTime(j *Job) {
	at := record.TaskRef{Job: j.ID}
	t.clearStartBy(j)
	if j.limitMS > 0 {
		t.ClearTimer(j.limitMS, record.DutyJobLimit, at)
	}
	j.limitMS = 0
}

func (t *Tx) FireStartBy(id record.JobID) {
	if j := t.Job(id); j != nil && !j.State.Ended() && !t.started(j) {
		t.expireJob(j, "EXPIRED: nothing of the job had started by the time given at its submission")
	}
}

// started reports whether any task of a job was ever leased, or a step with child jobs has begun.
func (t *Tx) started(j *Job) bool {
	t.M.Did.Steps += len(j.Steps)
	if j.Plan.Graph.Again != nil && TurnOf(t, j.ID).Number > 0 {
		return true
	}
	for i := range j.Steps {
		if j.Plan.Steps[i].Step.Child() && j.Steps[i].marked(markBegan) { // marks are from VersionRerun on
			return true
		}
		if j.Plan.Steps[i].Plain() {
			if j.Steps[i].Fence != (record.Fence{}) {
				return true
			}
		} else if j.Steps[i].State == record.TaskStarted || j.Steps[i].State == record.TaskSuccess {
			return true
		} else if j.Steps[i].marked(markPassedOver) { // it ran and failed, and a race continued without it
			return true
		}
	}
	return false
}

// FireJobLimit ends a job that is out of time. Its error names the first step that was not done.
func (t *Tx) FireJobLimit(id record.JobID) {
	j := t.Job(id)
	if j == nil || j.State.Ended() {
		return
	}
	at := record.TaskRef{Job: id}
	for i := range j.Steps {
		if !j.Steps[i].State.Ended() {
			at.Step = uint32(i)
			break
		}
	}
	j.limitMS = 0 // this very timer
	j.Failed, j.FailedAt = true, at
	j.Reason = Truncate(fmt.Sprintf("the job ran for %v, its limit; step %s was not done", msText(j.Opts.TimeoutMs), j.Plan.Steps[at.Step].Step.Name), 1024)
	t.stepError(at, &fsmpb.Error{Type: "fanfold.Timeout", Message: j.Reason})
	t.CancelLive(j, causeFailed)
	t.End(j, record.JobFailure)
}

// leftover is the state of a task that its job's end leaves without work. On a cancel all are CANCELED. When
// the job failed or expired, those that never became runnable are SKIPPED: nobody stopped them.
func leftover(s record.TaskState, cause string) record.TaskState {
	switch {
	case cause == causeCanceled || cause == CausePurged:
		return record.TaskCanceled
	case s == record.TaskBlocked || s == record.TaskScheduled:
		return record.TaskSkipped
	case s == record.TaskPending && cause == causeExpired:
		return record.TaskExpired
	}
	return record.TaskCanceled
}
