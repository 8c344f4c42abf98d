package workflow

import (
	"slices"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/lease"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

// SetPauseState stores a job's pause record.
func SetPauseState(t *txn.Tx, j *job.Job, h *job.PauseState) {
	j.HasPauseRecord, j.Dirty = true, true
	t.Set(record.KeyData(j.ID, record.PartHalt), h.Encode())
}

// DropPauseState deletes a job's pause record, if it has one.
func DropPauseState(t *txn.Tx, j *job.Job) {
	if j.HasPauseRecord {
		j.HasPauseRecord, j.Dirty = false, true
		t.Del(record.KeyData(j.ID, record.PartHalt))
	}
}

// InsertStep adds i to a sorted set of step indexes.
func InsertStep(steps []uint32, i uint32) []uint32 {
	if n, ok := slices.BinarySearch(steps, i); !ok {
		return slices.Insert(steps, n, i)
	}
	return steps
}

// Pause pauses a job: its PENDING tasks leave their lanes, and its timeout stops counting. Running
// tasks continue. at names the step before which the pause was requested, or is "".
func Pause(t *txn.Tx, j *job.Job, reason, at string) {
	lease.DequeueJob(t, j)
	h := j.HaltOf(t)
	if h == nil {
		h = new(job.PauseState)
	}
	h.SinceMS, h.Reason, h.At = t.Now, refusal.Truncate(reason, 1024), at
	j.State = record.JobPaused
	// While the job is paused, DeadlineMS holds the remaining time as a negative number.
	if j.DeadlineMS > 0 {
		t.ClearTimer(j.DeadlineMS, record.TimerJobTimeout, record.TaskRef{Job: j.ID})
		j.DeadlineMS = min(TimeoutStart(t, j)-j.DeadlineMS, -1)
	}
	SetPauseState(t, j, h)
	t.MarkChanged(j)
}

// TimeoutStart returns the time from which the rest of a job's timeout counts: now, or the job's
// start time if that is later.
func TimeoutStart(t *txn.Tx, j *job.Job) int64 {
	if t.Since(meta.VersionFamily) && !j.ByWall {
		return max(t.Now, j.NotBefore)
	}
	return t.Now
}

// pauseIfRequested is called when step i is about to start. It pauses the job if a pause was
// requested before that step.
func pauseIfRequested(t *txn.Tx, j *job.Job, i uint32) {
	if !j.HasPauseRecord {
		return
	}
	h := j.HaltOf(t)
	n, ok := slices.BinarySearch(h.Before, i)
	if !ok {
		return
	}
	h.Before = slices.Delete(h.Before, n, n+1)
	SetPauseState(t, j, h)
	if j.State != record.JobPaused {
		Pause(t, j, h.Reason, j.Plan.Steps[i].Step.Name)
	}
}

// deferUntilResume postpones a step that would start child jobs until its paused job is resumed,
// and reports whether it did. Signal waits start even while the job is paused.
func deferUntilResume(t *txn.Tx, j *job.Job, i uint32) bool {
	if j.State != record.JobPaused || j.Plan.Steps[i].Step.Kind == dag.StepSignal {
		return false
	}
	h := j.HaltOf(t)
	h.DeferredChildren = InsertStep(h.DeferredChildren, i)
	SetPauseState(t, j, h)
	return true
}

// DeferWaitTimeout postpones the timeout of a WAITING step until its paused job is resumed, and
// reports whether it did. Until then the wait can still succeed.
func DeferWaitTimeout(t *txn.Tx, j *job.Job, i uint32) bool {
	if j.State != record.JobPaused {
		return false
	}
	j.Steps[i].Due = 0
	j.Touch(i)
	h := j.HaltOf(t)
	h.TimedOutWaits = InsertStep(h.TimedOutWaits, i)
	SetPauseState(t, j, h)
	return true
}
