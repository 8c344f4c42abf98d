package manage

import (
	"math"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/lease"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
	"github.com/fanfold/fanfold/fsm/internal/txn"
	"github.com/fanfold/fanfold/fsm/record"
)

// SetMap changes how many items of a map may be live, and how many may die. What runs goes on, and who is dead already counts. A job that has
// failed can be changed before its retry. Proposed for Client.SetMap.
//
// Refusals: NOT_FOUND (the job, or the step), CONFLICT (the map has not begun, or is done), INVALID.
func SetMap(t *txn.Tx, c *fsmpb.SetMap) txn.Answer {
	j, r := findJob(t, c.Job, meta.VersionSteer, "changing a map needs")
	switch {
	case r != nil:
		return txn.Answer{Refusal: r}
	case c.MaxParallel != nil && (*c.MaxParallel == 0 || *c.MaxParallel > dag.MaxParallel):
		return txn.Reject(refusal.CodeInvalid,
			"a parallelism of %d is not between 1 and %d; use `fanfold job pause` to stop all items", *c.MaxParallel, dag.MaxParallel)
	}
	i, r := findStep(j, c.Step)
	if r != nil {
		return txn.Answer{Refusal: r}
	}
	sp, state := &j.Plan.Steps[i], j.Steps[i].State
	if sp.Step.Kind != dag.StepMap {
		return txn.Reject(refusal.CodeInvalid, "step %s is not a map", c.Step)
	}
	if c.Tolerate != nil && (sp.Opts.RunAll || sp.Opts.Settled || sp.Opts.Partial()) {
		return txn.Reject(refusal.CodeInvalid, "the tolerance of map %s cannot be changed, because it uses RunAll, Settled or Need", c.Step)
	}
	g := t.Group(j, i)
	if g == nil || job.IsDone(state) || j.State == record.JobSuccess {
		return txn.Reject(refusal.CodeConflict, "map %s is %s: only a map that has started and not finished can be changed", c.Step, state)
	}
	if c.MaxParallel != nil {
		g.Parallel = *c.MaxParallel
	}
	if c.Tolerate != nil {
		g.ToleratePlusOne = min(*c.Tolerate, math.MaxInt64) + 1
	}
	g.Dirty = true
	switch {
	case state.Ended() || state == record.TaskBlocked: // its retry looks at it
	case g.Live >= g.MaxParallel(sp):
		lease.DequeueGroup(t, j, i, g)
	default:
		lease.EnqueueGroup(t, j, i, g)
	}
	t.MarkChanged(j)
	return txn.Answer{Job: j.ID, State: j.State}
}
