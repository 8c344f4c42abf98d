package workflow

import (
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/txn"
	"github.com/fanfold/fanfold/fsm/record"
)

// When a job may begin: at a date, by the wall clock, or when some time has elapsed. From when its time has come, its start time
// is an elapsed time like all others, and stays in the past whatever becomes of the clocks.
//
// Before version 2 there was one time for both.

// SetStart says when a new job may begin.
func SetStart(t *txn.Tx, j *job.Job) {
	if !t.Since(meta.VersionTwoClocks) {
		return
	}
	if ms := StartDelayMS(t, j.Opts); ms > 0 {
		j.NotBefore = t.Now + ms
		return
	}
	j.ByWall = j.NotBefore > 0
	MayStart(t, j)
}

// StartDelayMS is how long a job is to wait. Programs of before version 2 do not know it, and go by the date beside it.
func StartDelayMS(t *txn.Tx, o *fsmpb.JobOptions) int64 {
	if !t.Since(meta.VersionTwoClocks) {
		return 0
	}
	return o.StartInMs
}

// MayStart reports whether the start time of a job has come.
func MayStart(t *txn.Tx, j *job.Job) bool {
	if j.ByWall && j.NotBefore <= t.Wall {
		j.NotBefore, j.ByWall, j.Dirty = max(0, t.M.State.Elapsed(j.NotBefore)), false, true
	}
	return !j.ByWall && j.NotBefore <= t.Now
}

// setStartTimer sets the timer of a job whose start time has not come.
func setStartTimer(t *txn.Tx, j *job.Job) {
	if j.ByWall {
		t.SetWallTimer(j.NotBefore, record.DutyStart, record.TaskRef{Job: j.ID})
	} else {
		t.SetTimer(j.NotBefore, record.DutyStart, record.TaskRef{Job: j.ID})
	}
}

// ClearStartTimer removes it.
func ClearStartTimer(t *txn.Tx, j *job.Job) {
	switch {
	case j.ByWall:
		t.ClearWallTimer(j.NotBefore, record.DutyStart, record.TaskRef{Job: j.ID})
	case j.NotBefore > t.Now, j.NotBefore > 0 && t.Since(meta.VersionReusedIDs): // a timer that is due may not have fired yet
		t.ClearTimer(j.NotBefore, record.DutyStart, record.TaskRef{Job: j.ID})
	}
}

func FireStart(t *txn.Tx, id record.JobID) {
	j := t.Job(id)
	if j == nil || j.State.Ended() {
		return
	}
	if j.ByWall && MayStart(t, j) {
		SetJobTimeouts(t, j) // limits that count from here
	}
	Start(t, j)
}

// Postpone moves the start of a job that waits for its time. The timer is the caller's.
func Postpone(t *txn.Tx, j *job.Job, due int64) {
	j.NotBefore = due
	j.Dirty = true
	t.CountSteps(len(j.Steps))
	for i := range j.Steps {
		if s := &j.Steps[i]; s.State == record.TaskScheduled {
			s.Due = due
			j.Touch(uint32(i))
		}
	}
}
