package workflow

import (
	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/txn"
	"github.com/fanfold/fanfold/fsm/record"
)

// finishRun ends a run whose regular steps are done, in this order: the losers of its races are
// compensated, its finally steps run, and it succeeds. It reports whether only the last is left.
// Whatever it waits for calls it again.
func finishRun(t *txn.Tx, j *job.Job) (done bool) {
	g := j.Plan.Graph
	if !g.Compensable() {
		return j.Left == 0
	}
	finally := g.FinallySteps()
	if int(j.Left) > len(finally) || j.State.Ended() || j.Failed && t.Since(meta.VersionNestedSagas) {
		return j.Left == 0
	}
	left := uint32(0)
	for _, i := range finally {
		if !job.IsDone(j.Steps[i].State) {
			left++
		}
	}
	if j.Left > left || g.Races() && t.M.Hooks.LosersPending(t, j) {
		return false
	}
	for _, i := range finally {
		if !j.State.Ended() && j.Steps[i].State == record.TaskBlocked && !SkipIfNotNeeded(t, j, uint32(i)) {
			Activate(t, j, uint32(i))
		}
	}
	return left == 0 // else the last finally step to end comes here again
}

// FinallyDue reports whether the compensation job of an ended job has to run one of its finally
// steps. As with Go's defer, the job must have got as far as the step's inputs.
func FinallyDue(t *txn.Tx, j *job.Job, i uint32) bool {
	s, step := &j.Steps[i], j.Plan.Steps[i].Step
	if s.Waiting > 0 || s.State == record.TaskSuccess || s.State == record.TaskDead || s.Compensated() {
		return false
	}
	if j.Failed && j.Reason != "" && j.FailedAt.Step == i && j.State == record.JobCanceled { // it discarded the job
		return false
	}
	if step.Lacks(func(d dag.StepID) bool { return j.Steps[d].State != record.TaskSuccess }) {
		return false
	}
	holds, err := evaluateConditions(t, j, i)
	return holds && err == nil
}

// HasBegunOrFailed reports whether a job has failed or any of its steps has begun. A job that is canceled
// before that has nothing to clean up.
func HasBegunOrFailed(t *txn.Tx, j *job.Job) bool {
	if j.State == record.JobFailure {
		return true
	}
	for _, h := range t.History(j) {
		if h.Began {
			return true
		}
	}
	return false
}
