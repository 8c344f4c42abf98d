package workflow

import (
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

// A job's start time, Job.NotBefore, is either a date on the wall clock (Job.ByWall) or an elapsed
// time; txn/timers.go describes the two clocks. Once the date is reached, MayStart converts it to
// an elapsed time, so that it stays in the past even if the wall clock is set back.
//
// Below VersionTwoClocks there is only one clock.

// SetStart sets the start time of a new job, from the delay in its options or else from the date in
// j.NotBefore.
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

// StartDelayMS returns the start delay in a job's options. Below VersionTwoClocks it returns 0,
// because older binaries do not know that field and use the date that is submitted with it.
func StartDelayMS(t *txn.Tx, o *fsmpb.JobOptions) int64 {
	if !t.Since(meta.VersionTwoClocks) {
		return 0
	}
	return o.StartInMs
}

// MayStart reports whether a job's start time has come. It converts a date that has been reached to
// an elapsed time.
func MayStart(t *txn.Tx, j *job.Job) bool {
	if j.ByWall && j.NotBefore <= t.Wall {
		j.NotBefore, j.ByWall, j.Dirty = max(0, t.Env.State.Elapsed(j.NotBefore)), false, true
	}
	return !j.ByWall && j.NotBefore <= t.Now
}

// setStartTimer sets the timer of a job whose start time has not come.
func setStartTimer(t *txn.Tx, j *job.Job) {
	if j.ByWall {
		t.SetWallTimer(j.NotBefore, record.TimerStartJob, record.TaskRef{Job: j.ID})
	} else {
		t.SetTimer(j.NotBefore, record.TimerStartJob, record.TaskRef{Job: j.ID})
	}
}

// ClearStartTimer removes the timer that starts a delayed job.
func ClearStartTimer(t *txn.Tx, j *job.Job) {
	switch {
	case j.ByWall:
		t.ClearWallTimer(j.NotBefore, record.TimerStartJob, record.TaskRef{Job: j.ID})
	case j.NotBefore > t.Now, j.NotBefore > 0 && t.Since(meta.VersionReusedIDs): // a timer that is due may not have fired yet
		t.ClearTimer(j.NotBefore, record.TimerStartJob, record.TaskRef{Job: j.ID})
	}
}

// FireStart starts a delayed job whose start time has come.
func FireStart(t *txn.Tx, id record.JobID) {
	j := t.Job(id)
	if j == nil || j.State.Ended() {
		return
	}
	if j.ByWall && MayStart(t, j) {
		SetJobTimeouts(t, j) // these timeouts count from the start time
	}
	Start(t, j)
}

// SetStartTime changes the start time of a job that has not started. The caller replaces the start
// timer.
func SetStartTime(t *txn.Tx, j *job.Job, due int64) {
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
