package dag

import "slices"

// childOptions checks the options that only a step with child jobs may have.
func (c *checker) childOptions(s *Step) {
	o := &s.Options
	c.within("job_timeout_ms", o.JobTimeoutMS, 0, MaxDurationMS)
	if o.JobTimeoutMS != 0 && !s.Child() {
		c.addf("job_timeout_ms applies only to the kinds %s, %s and %s: remove it", StepJob, StepJobs, StepExpand)
	}
	if o.PlanQueue != "" && s.Kind != StepExpand {
		c.addf("plan_queue applies only to the kind %s: remove it", StepExpand)
	}
	if o.PlanScope != nil && (s.Kind != StepExpand || len(o.PlanScope) == 0 || len(o.PlanScope) > maxScope || slices.ContainsFunc(o.PlanScope, func(q string) bool { return !ValidName(q) })) {
		c.addf("plan_scope applies only to the kind %s, and lists 1 to %d queues", StepExpand, maxScope)
	}
	if o.PlanQueue != "" && !ValidName(o.PlanQueue) {
		c.addf("plan_queue is %.80q: %s", o.PlanQueue, nameRule)
	}
}

// catchesChildFailure reports whether the step, or a step of its child workflow at any depth,
// continues after a child job has failed.
func (s *Step) catchesChildFailure() bool {
	if s.Child() && (s.Options.Settled || s.Options.Tolerant()) {
		return true
	}
	if s.Graph == nil {
		return false
	}
	child, err := Decode(s.Graph)
	for i := 0; err == nil && i < len(child.Steps); i++ {
		if child.Steps[i].catchesChildFailure() {
			return true
		}
	}
	return false
}
