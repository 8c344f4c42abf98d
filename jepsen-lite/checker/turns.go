package checker

import (
	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm"
)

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
