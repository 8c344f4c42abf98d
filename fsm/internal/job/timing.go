package job

import (
	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/record"
)

// Waits reports whether a job's start time has not come.
func (j *Job) Waits(s *meta.State) bool {
	switch {
	case j.State.Ended():
		return false
	case j.ByWall:
		return j.NotBefore > s.Wall()
	}
	return j.NotBefore > s.NowMS
}

// StartsMS is when a job that waits begins, as people read it; 0: it does not wait.
func (j *Job) StartsMS(s *meta.State) int64 {
	switch {
	case !j.Waits(s):
		return 0
	case j.ByWall:
		return j.NotBefore
	}
	return s.Shown(j.NotBefore)
}

// Delayed reports whether a step of a job that has begun waits for its time.
func (j *Job) Delayed(i uint32) bool {
	s, sp := &j.Steps[i], &j.Plan.Steps[i]
	return s.State == record.TaskScheduled && s.Due > 0 && (sp.Opts.DelayMS > 0 || sp.Step.Until != nil)
}

// DelayKey is the timer of a step that is delayed.
func (j *Job) DelayKey(i uint32) []byte {
	if j.Plan.Steps[i].Step.Until != nil {
		return record.KeyWallTimer(j.Steps[i].Due, record.DutyStep, j.Ref(i))
	}
	return record.KeyTimer(j.Steps[i].Due, record.DutyStep, j.Ref(i))
}

// The time limits that the state itself keeps, each by a timer: how long an attempt may run, how long a
// task may wait for its first one, by when a job must have started, and when it must have ended. They
// hold whatever the workers and the leader do.

// hardGraceMS is how much longer than its soft limit an attempt's lease lasts. A worker gives a function up
// 10 s after the soft limit, and has then as long again to say so.
const hardGraceMS = 20_000

// AttemptTimeoutMS is how long an attempt's lease lasts, in milliseconds; 0 = without bound.
func AttemptTimeoutMS(o *dag.Options) int64 {
	switch {
	case o.HardTimeoutMS > 0:
		return o.HardTimeoutMS
	case o.TimeoutMS > 0:
		return o.TimeoutMS + hardGraceMS
	}
	return 0
}

// StartBy is when a job must have started, in unix milliseconds; 0 = it may start at any time. It is a wall time when a
// person has said it as a date. A job that is retried by hand is wanted whatever its age.
func (j *Job) StartBy() (ms int64, byWall bool) {
	switch {
	case j.Round > 0:
	case j.Opts.StartByMs > 0:
		return j.Opts.StartByMs, true
	case j.Opts.StartWithinMs > 0 && !j.ByWall: // else it counts from a time that has not come
		return max(j.CreatedMS, j.NotBefore) + j.Opts.StartWithinMs, false
	}
	return 0, false
}

// A failure or a snooze checks the retry deadline against the delay that it asks for. After that
// delay the task may still wait for a worker, a limit or a paused queue, so its wait in the queue
// ends at the deadline too.

// RetryExpiry returns the first time at which no attempt of a task may start; 0 means never.
func (sp *StepPlan) RetryExpiry(tk *Task) int64 {
	if sp.Retry.DeadlineMS == 0 || tk.FirstLeaseMS == 0 {
		return 0
	}
	return tk.FirstLeaseMS + sp.Retry.DeadlineMS + 1
}
