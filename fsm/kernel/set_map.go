package kernel

import (
	"cmp"
	"math"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/record"
)

// tuned is what was changed of a map since it began.
type tuned struct {
	parallel uint32 // in place of its MaxParallel; 0: that counts
	budget   uint64 // in place of its Tolerate, plus one; 0: that counts
}

// MaxParallel is how many tasks of the group may be live.
func (g *Group) MaxParallel(sp *StepPlan) uint32 { return cmp.Or(g.parallel, sp.Opts.MaxParallel) }

// Tolerate is how many items may die without failing the job.
func (g *Group) Tolerate(sp *StepPlan) uint64 {
	if g.budget > 0 {
		return g.budget - 1
	}
	return sp.Opts.TolerateOf(g.Total)
}

// SetMap changes how many items of a map may be live, and how many may die. What runs goes on, and who is dead already counts. A job that has
// failed can be changed before its retry. Proposed for Client.SetMap.
//
// Refusals: NOT_FOUND (the job, or the step), CONFLICT (the map has not begun, or is done), INVALID.
func SetMap(t *Tx, c *fsmpb.SetMap) Answer {
	j := t.Lookup(c.Job)
	switch {
	case !t.Since(VersionSteer):
		return No(CodeInvalid, "changing a map needs cluster version %d: run `fanfold cluster upgrade finish`", VersionSteer)
	case j == nil:
		return UnknownJob(c.Job)
	case c.MaxParallel != nil && (*c.MaxParallel == 0 || *c.MaxParallel > dag.MaxParallel):
		return No(CodeInvalid, "a parallelism of %d is not between 1 and %d; use `fanfold job pause` to stop all items", *c.MaxParallel, dag.MaxParallel)
	}
	id, ok := j.Plan.Graph.Lookup(c.Step)
	if !ok {
		return No(CodeNotFound, "job %s has no step %.100q: `fanfold job show` lists them", j.ID, c.Step)
	}
	i := uint32(id)
	sp, state := &j.Plan.Steps[i], j.Steps[i].State
	if sp.Step.Kind != dag.StepMap {
		return No(CodeInvalid, "step %s is not a map", c.Step)
	}
	if c.Tolerate != nil && (sp.Opts.RunAll || sp.Opts.Settled || sp.Opts.Partial()) {
		return No(CodeInvalid, "the tolerance of map %s cannot be changed, because it uses RunAll, Settled or Need", c.Step)
	}
	g := t.Group(j, i)
	if g == nil || Done(state) || j.State == record.JobSuccess {
		return No(CodeConflict, "map %s is %s: only a map that has started and not finished can be changed", c.Step, state)
	}
	if c.MaxParallel != nil {
		g.parallel = *c.MaxParallel
	}
	if c.Tolerate != nil {
		g.budget = min(*c.Tolerate, math.MaxInt64) + 1
	}
	g.dirty = true
	switch {
	case state.Ended() || state == record.TaskBlocked: // its retry looks at it
	case g.Live >= g.MaxParallel(sp):
		t.unqueueGroup(j, i, g)
	default:
		t.queueGroup(j, i, g)
	}
	t.Saw(j)
	return Answer{Job: j.ID, State: j.State}
}
