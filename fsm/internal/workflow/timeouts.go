package workflow

import (
	"fmt"
	"time"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/lease"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

// SetJobTimeouts sets the timers for a job's start deadline and, unless a feature holds the job
// back, for its run timeout.
func SetJobTimeouts(t *txn.Tx, j *job.Job) {
	at := record.TaskRef{Job: j.ID}
	if by, byWall := j.StartBy(); byWall {
		t.SetWallTimer(by, record.TimerStartDeadline, at)
	} else if by > 0 {
		t.SetTimer(by, record.TimerStartDeadline, at)
	}
	if !t.Env.Hooks.JobHeld(t, j) {
		SetRunTimeout(t, j)
	}
}

// SetRunTimeout starts a job's run timeout, which counts from now or from the job's start time,
// whichever is later. It does nothing while the job waits for a date. For a paused job it only
// stores the remaining time, as Pause does.
func SetRunTimeout(t *txn.Tx, j *job.Job) {
	if ms := j.Opts.TimeoutMs; ms > 0 && !j.ByWall {
		if j.State == record.JobPaused {
			j.DeadlineMS, j.Dirty = -ms, true
			return
		}
		j.DeadlineMS, j.Dirty = max(t.Now, j.NotBefore)+ms, true
		t.SetTimer(j.DeadlineMS, record.TimerJobTimeout, record.TaskRef{Job: j.ID})
	}
}

// ClearJobTimeouts removes the timers of SetJobTimeouts, when the job ends or its start time
// changes.
func ClearJobTimeouts(t *txn.Tx, j *job.Job) {
	at := record.TaskRef{Job: j.ID}
	clearStartBy(t, j)
	if j.DeadlineMS > 0 {
		t.ClearTimer(j.DeadlineMS, record.TimerJobTimeout, at)
	}
	j.DeadlineMS = 0
}

// clearStartBy removes the timer that expires a job which has not started.
func clearStartBy(t *txn.Tx, j *job.Job) {
	at := record.TaskRef{Job: j.ID}
	if by, byWall := j.StartBy(); byWall { // even if the deadline has passed: the timer may not have fired yet
		t.ClearWallTimer(by, record.TimerStartDeadline, at)
	} else if by > 0 {
		t.ClearTimer(by, record.TimerStartDeadline, at)
	}
}

// FireStartBy expires a job that has not started by its start deadline.
func FireStartBy(t *txn.Tx, id record.JobID) {
	if j := t.Job(id); j != nil && !j.State.Ended() && !hasStarted(t, j) {
		t.MeterExpiry(j, 0)
		ExpireJob(t, j, "EXPIRED: nothing of the job had started by the time given at its submission")
	}
}

// hasStarted reports whether any task of a job was ever leased, or a step with child jobs has
// begun.
func hasStarted(t *txn.Tx, j *job.Job) bool {
	t.CountSteps(len(j.Steps))
	if j.Plan.Graph.Again != nil && job.ReadRunInfo(t, j.ID).Number > 0 {
		return true
	}
	for i := range j.Steps {
		if j.Plan.Steps[i].Step.Child() && j.Steps[i].Marked(job.MarkBegan) { // steps have marks from VersionRerun on
			return true
		}
		if j.Plan.Steps[i].Plain() {
			if j.Steps[i].Fence != (record.Fence{}) {
				return true
			}
		} else if j.Steps[i].State == record.TaskStarted || j.Steps[i].State == record.TaskSuccess {
			return true
		} else if j.Steps[i].Marked(job.MarkPassedOver) { // it ran and failed, and a race continued without it
			return true
		}
	}
	return false
}

// ExpireJob cancels a job that has waited too long to start, or whose task has waited too long in
// its queue.
func ExpireJob(t *txn.Tx, j *job.Job, reason string) {
	t.Env.State.JobsExpired++
	j.Reason = reason
	Abort(t, j, job.CauseExpired, record.JobCanceled)
}

// FireJobTimeout fails a job that has exceeded its run timeout.
func FireJobTimeout(t *txn.Tx, id record.JobID) {
	j := t.Job(id)
	if j == nil || j.State.Ended() {
		return
	}
	at := j.Ref(lateStep(t, j))
	j.DeadlineMS = 0 // its timer has just fired, and needs no clearing
	j.Failed, j.FailedAt = true, at
	j.Reason = refusal.Truncate(fmt.Sprintf("the job ran for %v, its limit; step %s was not done",
		Millis(j.Opts.TimeoutMs), j.Plan.Steps[at.Step].Step.Name), 1024)
	lease.RecordStepError(t, at, &fsmpb.Error{Type: "fanfold.Timeout", Message: j.Reason})
	Abort(t, j, job.CauseFailed, record.JobFailure)
}

// lateStep returns the step that a job's timeout names: the first of those that are furthest along.
// Before VersionTimeoutStep it is the first unfinished step.
func lateStep(t *txn.Tx, j *job.Job) (late uint32) {
	best := 0
	for i := range j.Steps {
		rank := 0
		switch s := &j.Steps[i]; {
		case s.State.Ended():
		case !t.Since(meta.VersionTimeoutStep):
			return uint32(i)
		case s.State == record.TaskBlocked && j.Plan.Steps[i].Step.Finally:
			rank = 1
		case s.Waiting > 0 || s.State == record.TaskBlocked: // a streaming fold starts before its map is done
			rank = 2
		case s.State == record.TaskStarted:
			rank = 5
		case s.State == record.TaskScheduled || j.Plan.Steps[i].Step.Kind == dag.StepSignal:
			rank = 3
		default: // queued, backing off, or running child jobs
			rank = 4
		}
		if rank > best {
			late, best = uint32(i), rank
		}
	}
	return late
}

// Millis converts milliseconds to a Duration, for formatting in messages.
func Millis(ms int64) time.Duration { return time.Duration(ms) * time.Millisecond }
