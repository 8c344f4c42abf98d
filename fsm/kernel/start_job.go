package kernel

import (
	"cmp"
	"time"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/record"
)

// StartJob begins a job that waits for its start time now, or moves that time. What counts from the start, the job's time limit
// and how late it may start, moves with it. Proposed for Client.Start.
//
// Refusals: NOT_FOUND, INVALID (the time), CONFLICT (it has begun, or has to begin earlier).
// Again: a job that has begun, or ended, is not begun again; the answer is its state.
func StartJob(t *Tx, c *fsmpb.StartJob) Answer {
	j := t.Lookup(c.Job)
	switch {
	case j == nil:
		return UnknownJob(c.Job)
	case c.Retries && t.Since(VersionRetryNow):
		return t.retryNow(j)
	case c.NotBeforeMs < 0 || c.StartInMs < 0 || c.StartInMs > dag.MaxDurationMS || c.NotBeforeMs > 0 && c.StartInMs > 0:
		return No(CodeInvalid, "give either a start time or a delay from 0 to %d ms", int64(dag.MaxDurationMS))
	}
	at := cmp.Or(c.NotBeforeMs, t.Wall+c.StartInMs) // by the wall clock
	now := at <= t.Wall
	if !j.Waits(&t.M.State) {
		if now {
			return Answer{Job: j.ID, State: j.State}
		}
		return No(CodeConflict, "job %s is not waiting for a start time: it has already started or ended", j.ID)
	}
	if !now && j.Opts.Unique.GetMode() == fsmpb.Unique_DEBOUNCE {
		return No(CodeConflict, "job %s is debounced, so its next submission sets its start time: start it now, or submit it again", j.ID)
	}
	if by := j.Opts.StartByMs; by > 0 && at >= by {
		return No(CodeConflict, "job %s must have started by %s: give an earlier time", j.ID, time.UnixMilli(by).UTC().Format(time.RFC3339))
	}
	t.UnwatchTime(j)
	t.dropStart(j)
	j.ByWall = c.NotBeforeMs > 0 && !now
	if j.ByWall {
		t.Postpone(j, at)
	} else {
		t.Postpone(j, t.Now+c.StartInMs)
	}
	t.WatchTime(j)
	t.Saw(j)
	t.Start(j)
	return Answer{Job: j.ID, State: j.State}
}

// Waits reports whether a job's start time has not come.
func (j *Job) Waits(s *State) bool {
	switch {
	case j.State.Ended():
		return false
	case j.ByWall:
		return j.NotBefore > s.wall()
	}
	return j.NotBefore > s.NowMS
}

// StartsMS is when a job that waits begins, as people read it; 0: it does not wait.
func (j *Job) StartsMS(s *State) int64 {
	switch {
	case !j.Waits(s):
		return 0
	case j.ByWall:
		return j.NotBefore
	}
	return s.Shown(j.NotBefore)
}

// Postpone moves the start of a job that waits for its time. The timer is the caller's.
func (t *Tx) Postpone(j *Job, due int64) {
	j.NotBefore = due
	j.Dirty = true
	t.M.Did.Steps += len(j.Steps)
	for i := range j.Steps {
		if s := &j.Steps[i]; s.State == record.TaskScheduled {
			s.Due = due
			j.touch(uint32(i))
		}
	}
}
