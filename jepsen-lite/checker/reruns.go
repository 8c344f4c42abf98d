package checker

import (
	"maps"

	"github.com/fanfold/fanfold/fsm"
)

// reruns adds the events that a retry implies, but that no command in the log states:
//
//   - The retry of a job may reopen its child jobs, so each of them counts as retried too.
//   - A step that was compensated, or follows one that was, starts clean. That shows in its next
//     grant, whose idempotency key is new. Under an old key, a finished task must still not run again.
//
// last is a job's state at the end of the log, or nil.
func reruns(all []event, last func(fsm.JobID) *fsm.JobView) []event {
	var out []event
	children, known := map[fsm.JobID][]fsm.JobID{}, map[fsm.JobID]bool{}
	reopened := map[fsm.JobID]bool{}
	keys := map[stepRef]uint32{}
	var adopt func(id fsm.JobID)
	adopt = func(id fsm.JobID) {
		if known[id] {
			return
		}
		known[id] = true
		if job := last(id); job != nil && !job.PartOf.IsZero() {
			children[job.PartOf] = append(children[job.PartOf], id)
			adopt(job.PartOf)
		}
	}
	var retry func(e event)
	retry = func(e event) {
		out, reopened[e.job] = append(out, e), true
		for _, e.job = range children[e.job] {
			retry(e)
		}
	}
	for _, e := range all {
		switch e.kind {
		case retried:
			retry(e)
			continue
		case submitted:
			known[e.job] = true
		case ended:
			adopt(e.job)
		case granted:
			adopt(e.job)
			step := stepRef{e.job, e.ref.Step}
			if reopened[e.job] && e.grant.Undone > keys[step] {
				clean := e
				clean.kind = renewed
				out = append(out, clean)
			}
			keys[step] = e.grant.Undone
		}
		out = append(out, e)
	}
	return out
}

// forgetStep removes all tasks of the step that ref belongs to.
func forgetStep[V any](tasks map[fsm.TaskRef]V, ref fsm.TaskRef) {
	maps.DeleteFunc(tasks, func(r fsm.TaskRef, _ V) bool { return r.Job == ref.Job && r.Step == ref.Step })
}
