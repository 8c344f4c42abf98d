package job

import (
	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/record"
)

// Exclusive reports whether other work must wait until the tasks of a step have stopped: the next
// holder of a unique key, a compensation or a finally step. That work may belong to j or to an
// ancestor, unless j is detached from it. g is the job's graph, and load returns a job with its
// graph, or two nils.
func (j *Job) Exclusive(r Reader, g *dag.Graph, step uint32, load func(record.JobID) (*Job, *dag.Graph)) bool {
	for range j.Opts.GetDepth() + 1 {
		if heldWhileRunning(j.Opts.GetUnique()) || len(j.Opts.GetUndoOf()) > 0 || j.hasCompensation(r, g, step) {
			return true
		}
		at, isChild := j.PlaceInParent()
		if !isChild {
			return false
		}
		j, g = load(at.Job)
		if j == nil || int(at.Step) >= len(g.Steps) || g.Steps[at.Step].Options.Detached {
			return false
		}
		step = at.Step
	}
	return false
}

// hasCompensation is narrower than dag.Graph.Compensable, which is true of every function. One that
// has recorded no compensation must keep running through an outage.
func (j *Job) hasCompensation(r Reader, g *dag.Graph, step uint32) bool {
	declared := g.Undoable() || len(g.FinallySteps()) > 0
	return declared || (g.Steps[step].Function() && ReadJournal(r, j.Ref(step)).Undoable > 0)
}

func heldWhileRunning(u *fsmpb.Unique) bool {
	if u == nil {
		return false
	}
	untilDone := u.Mode == fsmpb.Unique_UNIQUE && u.Scope != fsmpb.Unique_UNTIL_START
	return u.Mode == fsmpb.Unique_KEEP_LATEST || untilDone
}
