package kernel

import (
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/record"
)

// When a job may begin: at a date, by the wall clock, or when some time has elapsed. From when its time has come, its start time
// is an elapsed time like all others, and stays in the past whatever becomes of the clocks.
//
// Before version 2 there was one time for both.

// setStart says when a new job may begin.
func (t *Tx) setStart(j *Job) {
	if !t.Since(VersionTwoClocks) {
		return
	}
	if ms := t.startIn(j.Opts); ms > 0 {
		j.NotBefore = t.Now + ms
		return
	}
	j.ByWall = j.NotBefore > 0
	t.MayStart(j)
}

// MayStart reports whether the start time of a job has come.
func (t *Tx) MayStart(j *Job) bool {
	if j.ByWall && j.NotBefore <= t.Wall {
		j.NotBefore, j.ByWall, j.Dirty = max(0, t.M.State.Elapsed(j.NotBefore)), false, true
	}
	return !j.ByWall && j.NotBefore <= t.Now
}

// awaitStart sets the timer of a job whose start time has not come.
func (t *Tx) awaitStart(j *Job) {
	if j.ByWall {
		t.SetWallTimer(j.NotBefore, record.DutyStart, record.TaskRef{Job: j.ID})
	} else {
		t.SetTimer(j.NotBefore, record.DutyStart, record.TaskRef{Job: j.ID})
	}
}

// dropStart removes it.
func (t *Tx) dropStart(j *Job) {
	switch {
	case j.ByWall:
		t.ClearWallTimer(j.NotBefore, record.DutyStart, record.TaskRef{Job: j.ID})
	case j.NotBefore > t.Now, j.NotBefore > 0 && t.Since(VersionReusedIDs): // a timer that is due may not have fired yet
		t.ClearTimer(j.NotBefore, record.DutyStart, record.TaskRef{Job: j.ID})
	}
}

func (t *Tx) FireStart(id record.JobID) {
	j := t.Job(id)
	if j == nil || j.State.Ended() {
		return
	}
	if j.ByWall && t.MayStart(j) {
		t.WatchTime(j) // limits that count from here
	}
	t.Start(j)
}

// startIn is how long a job is to wait. Programs of before version 2 do not know it, and go by the date beside it.
func (t *Tx) startIn(o *fsmpb.JobOptions) int64 {
	if !t.Since(VersionTwoClocks) {
		return 0
	}
	return o.StartInMs
}
