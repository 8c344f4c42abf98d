package workflow

import (
	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/payload"
	"github.com/fanfold/fanfold/fsm/internal/txn"
	"github.com/fanfold/fanfold/fsm/record"
)

// SkipIfNotNeeded passes over a step of which all dependencies are done, when one of its conditions does not hold, or its input needs the result of
// a step that was passed over itself. It reports whether it did, or the job has failed by it. In a job that runs, SKIPPED is as good as
// done: what waits for the step goes on.
func SkipIfNotNeeded(t *txn.Tx, j *job.Job, i uint32) bool {
	if !j.Plan.Graph.Chooses() {
		return false
	}
	s := j.Plan.Steps[i].Step
	skipped := func(d dag.StepID) bool { return j.Steps[d].State == record.TaskSkipped }
	needless := j.LostRace(i)
	over := needless || s.Input.Lacks(skipped) || s.Until != nil && s.Until.Lacks(skipped)
	if over && !needless && j.Plan.Graph.HasSpared(dag.StepID(i), j.Progress) {
		failStep(t, j, j.Ref(i), tooFew(s, 0))
		return true
	}
	if !over && len(s.When) > 0 {
		taken, err := evaluateConditions(t, j, i)
		if err != nil {
			failStep(t, j, j.Ref(i), &fsmpb.Error{Type: "fanfold.BadCondition", Message: "step " + s.Name + " has a condition: " + err.Error()})
			return true
		}
		over = !taken
	}
	if over {
		FinishStep(t, j, i, record.TaskSkipped)
	}
	return over
}

// evaluateConditions evaluates the conditions of a step. The decision is remembered, so that a changed input
// cannot make a retry take the other branch as well.
func evaluateConditions(t *txn.Tx, j *job.Job, i uint32) (taken bool, err error) {
	when := j.Plan.Steps[i].Step.When
	taken, decided := j.Steps[i].Decided()
	for c := range when {
		if when[c].Of.Lacks(func(d dag.StepID) bool { return j.Steps[d].State == record.TaskSkipped }) {
			return false, nil
		}
		if decided {
			continue
		}
		if holds, err := payload.ConditionHolds(t, j, &when[c]); err != nil {
			return false, err
		} else if !holds {
			t.MarkStep(j, i, job.MarkNotTaken)
			return false, nil
		}
	}
	if !decided && len(when) > 0 {
		t.MarkStep(j, i, job.MarkTaken)
	}
	return taken || !decided, nil
}
