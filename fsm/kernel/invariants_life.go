package kernel

import "github.com/fanfold/fanfold/fsm/record"

// attempts: of each task the first attempt and the last 31 that did not succeed are kept, and no other.
func (c *Checker) attempts(ref record.TaskRef, tk *Task) {
	want := uint32(0)
	for n := uint32(1); n <= tk.Tries; n++ {
		if attemptKept(n, tk.Tries) {
			want++
		}
	}
	c.M.Disk.Scan(record.KeyAttempts(ref), record.PrefixEnd(record.KeyAttempts(ref)), func(k, _ []byte) bool {
		if _, n := record.ParseAttempt(k); n != StepErrorNumber {
			if !attemptKept(n, tk.Tries) {
				c.Bad("attempt %d of task %s is kept, of %d", n, ref, tk.Tries)
			}
			want--
		}
		return true
	})
	if want != 0 {
		c.Bad("task %s lacks %d of its %d attempts", ref, int32(want), tk.Tries)
	}
}

// times: the timers of a job's limits.
func (c *Checker) times(j *Job) {
	at := record.TaskRef{Job: j.ID}
	if j.State.Ended() {
		if j.limitMS != 0 {
			c.Bad("job %s has ended and is still limited to %d", j.ID, j.limitMS)
		}
		return
	}
	if j.limitMS > 0 {
		c.Timers[string(record.KeyTimer(j.limitMS, record.DutyJobLimit, at))] = true
	}
	by, byWall := j.startBy()
	now, key := c.M.State.NowMS, record.KeyTimer(by, record.DutyStartBy, at)
	if byWall {
		now, key = c.M.State.wall(), c.WallKey(by, record.DutyStartBy, at)
	}
	switch {
	case by > now && (!byWall || c.M.State.version < VersionTwoClocks):
		c.Timers[string(key)] = true
	case by > 0: // left over by FireMax, or it has fired, and then the clock was set back
		c.maybe[string(key)] = true
	}
}

// firstWait: the timer of a task that waits for its first attempt.
func (c *Checker) firstWait(sp *StepPlan, ref record.TaskRef, tk *Task) {
	limited := sp.Opts.QueueWaitMS > 0 && sp.Plain() && tk.Fence == (record.Fence{}) || tk.suspicion.level() == awaitsTrial
	if limited != (tk.Due > 0) && (limited || sp.retryExpiry(tk) == 0) { // a retry queued before VersionQueueRules has no timer
		c.Bad("task %s is PENDING, its wait limited: %v, until %d", ref, limited, tk.Due)
	}
	if tk.Due > 0 {
		c.Timers[string(record.KeyTimer(tk.Due, record.DutyQueueWait, ref))] = true
	}
}
