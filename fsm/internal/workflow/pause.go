package workflow

import (
	"slices"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/lease"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
	"github.com/fanfold/fanfold/fsm/internal/txn"
	"github.com/fanfold/fanfold/fsm/record"
)

func SetPauseState(t *txn.Tx, j *job.Job, h *job.PauseState) {
	j.HasPauseRecord, j.Dirty = true, true
	t.Set(record.KeyData(j.ID, record.PartHalt), h.Encode())
}

func DropPauseState(t *txn.Tx, j *job.Job) {
	if j.HasPauseRecord {
		j.HasPauseRecord, j.Dirty = false, true
		t.Del(record.KeyData(j.ID, record.PartHalt))
	}
}

func InsertStep(steps []uint32, i uint32) []uint32 {
	if n, ok := slices.BinarySearch(steps, i); !ok {
		return slices.Insert(steps, n, i)
	}
	return steps
}

// Pause takes the tasks of a job that wait for a worker out of their lanes. at is the step that it was to stop before.
func Pause(t *txn.Tx, j *job.Job, reason, at string) {
	lease.DequeueJob(t, j)
	h := j.HaltOf(t)
	if h == nil {
		h = new(job.PauseState)
	}
	h.SinceMS, h.Reason, h.At = t.Now, refusal.Truncate(reason, 1024), at
	j.State = record.JobPaused
	if j.DeadlineMS > 0 { // its time stands still: below zero is what is left of it
		t.ClearTimer(j.DeadlineMS, record.DutyJobLimit, record.TaskRef{Job: j.ID})
		j.DeadlineMS = min(ClockStart(t, j)-j.DeadlineMS, -1)
	}
	SetPauseState(t, j, h)
	t.MarkChanged(j)
}

// ClockStart is the moment from which the rest of a job's timeout counts: now, or its start time.
func ClockStart(t *txn.Tx, j *job.Job) int64 {
	if t.Since(meta.VersionFamily) && !j.ByWall {
		return max(t.Now, j.NotBefore)
	}
	return t.Now
}

// pauseIfRequested pauses a job that was to stop before a step, which begins now.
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

// deferUntilResume has a step that is a job begin when the job around it goes on.
func deferUntilResume(t *txn.Tx, j *job.Job, i uint32) bool {
	if j.State != record.JobPaused || j.Plan.Steps[i].Step.Kind == dag.StepSignal {
		return false
	}
	h := j.HaltOf(t)
	h.Begin = InsertStep(h.Begin, i)
	SetPauseState(t, j, h)
	return true
}

// DeferWaitTimeout has a step whose time to wait is over hear of it when its job goes on. Until then it may still get what it waits for.
func DeferWaitTimeout(t *txn.Tx, j *job.Job, i uint32) bool {
	if j.State != record.JobPaused {
		return false
	}
	j.Steps[i].Due = 0
	j.Touch(i)
	h := j.HaltOf(t)
	h.Late = InsertStep(h.Late, i)
	SetPauseState(t, j, h)
	return true
}
