package dag

import (
	"slices"
	"unicode/utf8"
)

func (c *checker) options(s *Step) {
	o := &s.Options
	if o.Queue != "" && !ValidName(o.Queue) {
		c.addf("the queue's name is %.80q: %s", o.Queue, nameRule)
	}
	c.within("priority", int64(o.Priority), 0, MaxPriority)
	c.within("timeout_ms", o.TimeoutMS, 0, MaxDurationMS)
	c.timeouts(s)
	c.within("max_parallel", int64(o.MaxParallel), 0, MaxParallel)
	if o.MaxParallel != 0 && s.Kind == StepTask {
		c.addf("max_parallel is for a map or fold: leave it out")
	}
	c.within("tolerate_milli", int64(o.TolerateMilli), 0, 1000)
	if o.UndoUncertain && s.Undo == nil {
		c.addf("undo_uncertain applies only to a step whose task has a compensation")
	}
	c.childOptions(s)
	child := s.Child() && !c.version4
	each := s.Kind == StepMap || (child && s.Kind == StepJobs)
	if (o.Tolerant() && !each) || (o.Settled && !each && !child && s.Kind != StepTask) {
		// The text predates child jobs. It cannot change: a rejected plan stores it in the state.
		c.addf("tolerate is for a map, and settled for a map or a task: leave them out")
	}
	if o.RunAll && (s.Kind != StepMap || o.Tolerant() || o.Settled) {
		c.addf("run_all is for a map without tolerate and settled, which have a dead item pass: leave one of them out")
	}
	if o.CopySlow && s.Kind != StepMap {
		c.addf("copy_slow is for a map: leave it out")
	}
	if o.FanIn != 0 {
		c.within("fan_in", int64(o.FanIn), 2, MaxFanIn)
		if s.Kind != StepFold {
			c.addf("fan_in is for a fold: leave it out")
		}
	}
	if !ValidPointer(o.PartitionBy) {
		c.addf("partition_by is %.80q, which is no JSON pointer: write a slash before each name, for instance /customer/id", o.PartitionBy)
	}
	if o.PartitionAs != nil {
		c.as(o.PartitionAs, o.PartitionBy)
	}
	if o.PartitionBy != "" && s.Kind != StepTask {
		c.addf("partition_by is for a plain task: give the job a partition, or put the item's work into a workflow of its own")
	}
	r := &o.Retry
	c.within("max_attempts", int64(r.MaxAttempts), 0, MaxAttempts)
	c.within("crash_limit", int64(r.CrashLimit), 0, MaxAttempts)
	c.within("first_ms", r.FirstMS, 0, MaxDurationMS)
	c.within("cap_ms", r.CapMS, 0, MaxDurationMS)
	c.within("jitter_percent", int64(r.JitterPercent), -1, 100)
	c.within("deadline_ms", r.DeadlineMS, 0, MaxDurationMS)
	c.errorTypes("permanent_on", r.PermanentOn)
	c.errorTypes("discard_on", r.DiscardOn)
	if r.FactorMilli != 0 {
		c.within("factor_milli", int64(r.FactorMilli), 1_000, MaxFactorMilli)
	}
}

func (c *checker) timeouts(s *Step) {
	o := &s.Options
	c.within("hard_timeout_ms", o.HardTimeoutMS, 0, MaxDurationMS)
	c.within("heartbeat_ms", o.HeartbeatMS, 0, MaxDurationMS)
	c.within("queue_wait_ms", o.QueueWaitMS, 0, MaxDurationMS)
	c.within("delay_ms", o.DelayMS, 0, MaxDurationMS)
	c.within("within_ms", o.WithinMS, 0, MaxDurationMS)
	if (o.WithinMS != 0 || o.LateFails || o.Subject != "") && s.Kind != StepSignal {
		c.addf("within_ms, late_fails and subject are for a step that waits for a signal: leave them out")
	}
	if !ValidPointer(o.Subject) {
		c.addf("subject is %.80q, which is no JSON pointer: write a slash before each name, for instance /order/id", o.Subject)
	}
	if o.HardTimeoutMS != 0 && o.HardTimeoutMS < o.TimeoutMS {
		c.addf("hard_timeout_ms is %d and timeout_ms %d: the hard limit comes after the soft one", o.HardTimeoutMS, o.TimeoutMS)
	}
	if o.QueueWaitMS != 0 && s.Kind != StepTask {
		c.addf("queue_wait_ms is for a plain step, whose one task waits: leave it out, or give the whole job a time to start by")
	}
}

func (c *checker) errorTypes(field string, types []string) {
	if len(types) > MaxErrorTypes {
		c.addf("%s has %d types, the limit is %d", field, len(types), MaxErrorTypes)
	}
	for _, t := range types {
		if t == "" || len(t) > MaxName || !utf8.ValidString(t) {
			c.addf("%s has the type %.80q: give the name of an error's type, 1 to %d bytes", field, t, MaxName)
		}
	}
}

func (c *checker) within(field string, n, low, high int64) {
	if n < low || n > high {
		c.addf("%s is %d: give it a value from %d to %d", field, n, low, high)
	}
}

// childOptions checks the options that only a step with child jobs may have.
func (c *checker) childOptions(s *Step) {
	o := &s.Options
	c.within("job_timeout_ms", o.JobTimeoutMS, 0, MaxDurationMS)
	if o.JobTimeoutMS != 0 && !s.Child() {
		c.addf("job_timeout_ms applies only to the kinds %s, %s and %s: remove it", StepJob, StepJobs, StepExpand)
	}
	if (o.LockScope != "" || o.LockBy != "") && (!s.Child() || !ValidName(o.LockScope) || !ValidPointer(o.LockBy)) {
		c.addf("lock_scope and lock_by apply only to the kinds %s, %s and %s, and must be a name and a JSON pointer", StepJob, StepJobs, StepExpand)
	}
	if o.AtMostOnce && s.Graph != nil {
		c.addf("at_most_once does not reach into a child job: give it to the child's tasks")
	}
	if o.PlanQueue != "" && s.Kind != StepExpand {
		c.addf("plan_queue applies only to the kind %s: remove it", StepExpand)
	}
	invalid := func(queue string) bool { return !ValidName(queue) }
	if o.PlanScope != nil &&
		(s.Kind != StepExpand || len(o.PlanScope) == 0 || len(o.PlanScope) > maxScope || slices.ContainsFunc(o.PlanScope, invalid)) {
		c.addf("plan_scope applies only to the kind %s, and lists 1 to %d queues", StepExpand, maxScope)
	}
	if o.PlanQueue != "" && !ValidName(o.PlanQueue) {
		c.addf("plan_queue is %.80q: %s", o.PlanQueue, nameRule)
	}
}
