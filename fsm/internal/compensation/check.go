package compensation

import (
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/record"
)

// CheckJob compares the state of a job, or of a compensation job, with the compensation record. It
// reports whether compensation explains why the job is idle.
func (c Checker) CheckJob(j *job.Job) (held bool) {
	if len(j.Opts.UndoOf) == 0 {
		u := job.ReadCompensation(c.Machine.Stored(), j.ID)
		if u == nil {
			return false
		}
		if u.State != 0 && !u.Partial && !j.State.Ended() {
			c.Bad("job %s runs, and its undoing is %s", j.ID, u.State)
		}
		if u.Unsettled && (u.State != job.CompensationRunning || !j.State.Ended()) {
			c.Bad("job %s is %s and unsettled, and its undoing is %q", j.ID, j.State, u.State)
		}
		return u.State == job.CompensationRunning
	}
	u := job.ReadCompensation(c.Machine.Stored(), record.JobID(j.Opts.UndoOf))
	if u != nil && u.By == j.ID && u.State != 0 && !j.State.Ended() != (u.State == job.CompensationRunning) {
		c.Bad("job %s undoes another and is %s, and that says %s", j.ID, j.State, u.State)
	}
	prefix := []byte{record.TagTimer}
	c.Machine.Stored().Scan(prefix, record.PrefixEnd(prefix), func(k, _ []byte) bool {
		if _, d, ref := record.ParseTimer(k); d == record.TimerCompensation && ref.Job == j.ID && ref.Shard == timerStart {
			held = true
		}
		return !held
	})
	return held
}
