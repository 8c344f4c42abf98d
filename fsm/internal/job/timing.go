package job

import (
	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
)

// Waits reports whether the job is waiting for its start time.
func (j *Job) Waits(s *meta.State) bool {
	switch {
	case j.State.Ended():
		return false
	case j.ByWall:
		return j.NotBefore > s.Wall()
	}
	return j.NotBefore > s.NowMS
}

// StartsMS returns the wall time at which a waiting job starts, or 0 if it is not waiting.
func (j *Job) StartsMS(s *meta.State) int64 {
	switch {
	case !j.Waits(s):
		return 0
	case j.ByWall:
		return j.NotBefore
	}
	return s.Shown(j.NotBefore)
}

// Delayed reports whether step i of a started job is waiting for its delay or its date.
func (j *Job) Delayed(i uint32) bool {
	s, sp := &j.Steps[i], &j.Plan.Steps[i]
	return s.State == record.TaskScheduled && s.Due > 0 && (sp.Opts.DelayMS > 0 || sp.Step.Until != nil)
}

// DelayKey returns the key of a delayed step's timer.
func (j *Job) DelayKey(i uint32) []byte {
	if j.Plan.Steps[i].Step.Until != nil {
		return record.KeyWallTimer(j.Steps[i].Due, record.TimerStepDelay, j.Ref(i))
	}
	return record.KeyTimer(j.Steps[i].Due, record.TimerStepDelay, j.Ref(i))
}

// The state machine enforces four timeouts, each with a timer: the duration of an attempt, a task's
// wait for its first attempt, a job's start deadline, and its end deadline. They apply regardless
// of what the workers and the leader do.

// hardGraceMS is how long a lease outlasts the attempt's soft timeout. A worker abandons the
// handler 10 s after the soft timeout, and has another 10 s to report that.
const hardGraceMS = 20_000

// AttemptTimeoutMS returns how long an attempt's lease lasts, in milliseconds; 0 means no limit.
func AttemptTimeoutMS(o *dag.Options) int64 {
	switch {
	case o.HardTimeoutMS > 0:
		return o.HardTimeoutMS
	case o.TimeoutMS > 0:
		return o.TimeoutMS + hardGraceMS
	}
	return 0
}

// StartBy returns the job's start deadline in unix milliseconds, or 0 if it has none. byWall
// reports that the deadline was given as a date, and so is a wall time. The deadline applies only
// to the first round: not after a retry or continue-as-new.
func (j *Job) StartBy() (ms int64, byWall bool) {
	switch {
	case j.Round > 0:
	case j.Opts.StartByMs > 0:
		return j.Opts.StartByMs, true
	case j.Opts.StartWithinMs > 0 && !j.ByWall: // with ByWall, the period has not begun yet
		return max(j.CreatedMS, j.NotBefore) + j.Opts.StartWithinMs, false
	}
	return 0, false
}

// When a task fails or snoozes, the retry deadline is checked against the requested delay. After
// that delay the task may still wait for a worker, a limit or a paused queue, so its wait in the
// queue also ends at the deadline.

// RetryExpiry returns the first time at which no attempt of a task may start; 0 means never.
//
// A task that was released for an unreachable service continues an attempt that began in time.
// Had it waited on its worker instead, the deadline would not have stopped it either.
func (sp *StepPlan) RetryExpiry(tk *Task) int64 {
	if sp.Retry.DeadlineMS == 0 || tk.FirstLeaseMS == 0 || tk.Unreachable > 0 {
		return 0
	}
	return tk.FirstLeaseMS + sp.Retry.DeadlineMS + 1
}
