package workflow

import (
	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/payload"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

// SkipIfNotNeeded skips a step whose dependencies are done if it has lost a race, one of its
// conditions is false, or it needs the result of a skipped step. In a running job SKIPPED counts as
// done, so the step's dependents proceed.
//
// The step fails instead if a condition cannot be evaluated, or if it is a race that has no value
// and one of its branches has failed. SkipIfNotNeeded reports whether the step was skipped or has
// failed.
func SkipIfNotNeeded(t *txn.Tx, j *job.Job, i uint32) bool {
	if !j.Plan.Graph.Chooses() {
		return false
	}
	s := j.Plan.Steps[i].Step
	skipped := func(d dag.StepID) bool { return j.Steps[d].State == record.TaskSkipped }
	lostRace := j.LostRace(i)
	skip := lostRace || s.Input.Lacks(skipped) || (s.Until != nil && s.Until.Lacks(skipped))
	if skip && !lostRace && j.Plan.Graph.HasSpared(dag.StepID(i), j.Progress) {
		failStep(t, j, j.Ref(i), tooFewValuesError(s, 0))
		return true
	}
	if !skip && len(s.When) > 0 {
		taken, err := evaluateConditions(t, j, i)
		if err != nil {
			failStep(t, j, j.Ref(i), &fsmpb.Error{Type: "fanfold.BadCondition", Message: "step " + s.Name + " has a condition: " + err.Error()})
			return true
		}
		skip = !taken
	}
	if skip {
		FinishStep(t, j, i, record.TaskSkipped)
	} else {
		recheckRaces(t, j, i)
	}
	return skip
}

// evaluateConditions reports whether all conditions of a step hold. The decision is stored in the
// step, so that a retry after a change of input cannot take the other branch as well.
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
