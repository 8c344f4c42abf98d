package manage

import (
	"math"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/lease"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

// SetMap changes a map's parallelism limit, or how many dead items it tolerates. Running items
// continue, and items that are already dead count against the new tolerance. The map of a failed
// job can be changed before a retry. It implements sdk.Client.SetMap.
//
// Refusals: NOT_FOUND (the job or the step), CONFLICT (the map has not started, or is done),
// INVALID.
func SetMap(t *txn.Tx, c *fsmpb.SetMap) txn.Answer {
	j, r := findJob(t, c.Job, meta.VersionManageJobs, "changing a map needs")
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
	case state.Ended() || state == record.TaskBlocked: // the settings apply when a retry resumes the map
	case g.Live >= g.MaxParallel(sp):
		lease.DequeueGroup(t, j, i, g)
	default:
		lease.EnqueueGroup(t, j, i, g)
	}
	t.MarkChanged(j)
	return txn.Answer{Job: j.ID, State: j.State}
}
