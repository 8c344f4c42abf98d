package checker

import (
	"maps"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm"
)

// reruns adds the events that a retry implies, but that no command in the log states:
//
//   - The retry of a job may reopen its child jobs, so each of them counts as retried too.
//   - A step that was compensated, or follows one that was, starts clean. That shows in its next
//     grant, whose idempotency key is new. Under an old key, a finished task must still not run
//     again.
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

// continuations inserts a continued event wherever a job continues as new. The log has no command
// for that, but the first grant of the new run has a new idempotency key.
func continuations(all []event) []event {
	graph := graphs(all)
	last := map[fsm.JobID]uint32{}
	var noted []event
	for i, e := range all {
		if g := graph[e.job]; e.kind == granted && g != nil && g.Again != nil && e.grant.Undone > last[e.job] {
			last[e.job] = e.grant.Undone
			if noted == nil {
				noted = append(make([]event, 0, len(all)+1024), all[:i]...)
			}
			turn := e
			turn.kind = continued
			noted = append(noted, turn)
		}
		if noted != nil {
			noted = append(noted, e)
		}
	}
	if noted == nil {
		return all
	}
	return noted
}

// forEachTaskStep calls f for the single-task steps of a job. Only these are checked in jobs that
// continue as new.
func forEachTaskStep(g *dag.Graph, job fsm.JobID, f func(fsm.TaskRef)) {
	for i := range g.Steps {
		if g.Steps[i].Kind == dag.StepTask {
			f(fsm.TaskRef{Job: job, Step: uint32(i)})
		}
	}
}
