package view

import (
	"fmt"
	"slices"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/record"
)

// rejectsSameValue notes a job that has failed on a condition or start time which the cluster could
// not evaluate, if the retry keeps everything that it reads. A deploy cannot fix such a job.
func (w *effectsWalk) rejectsSameValue(j *job.Job, actions []dag.RerunAction) {
	if w.changesInput || j.State != record.JobFailure || !j.Failed {
		return
	}
	g := j.Plan.Graph
	step := &g.Steps[j.FailedAt.Step]
	if len(step.When) == 0 && step.Until == nil {
		return
	}
	sources, ok := evaluatedSteps(step, w.v.taskError(g, j.FailedAt))
	if !ok || slices.ContainsFunc(sources, func(i dag.StepID) bool { return actions[i].Runs() }) {
		return
	}
	warning := fmt.Sprintf("this retry fails again at step %s%s, because it keeps the value that the step "+
		"could not evaluate", step.Name, w.of(j))
	w.failsAgain.add(maxEffectsNamed, warning+replacementAdvice(j, step, sources))
}

// evaluatedSteps returns the steps whose results a step reads in the evaluation that has failed with
// the given error, which may be nil. ok is false for any other error.
func evaluatedSteps(step *dag.Step, failure *TaskError) (sources []dag.StepID, ok bool) {
	add := func(i dag.StepID) { sources = append(sources, i) }
	switch {
	case failure == nil:
		return nil, false
	case failure.Err.GetType() == "fanfold.BadCondition" && len(step.When) > 0:
		for i := range step.When {
			step.When[i].Of.EachStep(add)
		}
	case failure.Err.GetType() == "fanfold.BadDate" && step.Until != nil:
		step.Until.EachStep(add)
	default:
		return nil, false
	}
	slices.Sort(sources)
	return slices.Compact(sources), true
}

// replacementAdvice returns the end of a sentence about how to replace the value, or "".
func replacementAdvice(j *job.Job, step *dag.Step, sources []dag.StepID) string {
	if len(sources) == 0 {
		return fmt.Sprintf(": to correct the input, start with `fanfold job retry %s --input JSON --dry-run`", j.ID)
	}
	if _, isChild := j.PlaceInParent(); isChild { // its parent would not get the result of a fork
		return ""
	}
	source := "STEP"
	if len(sources) == 1 {
		source = j.Plan.Graph.Step(sources[0]).Name
	}
	return fmt.Sprintf(": to correct the result, start with "+
		"`fanfold job fork %s --from %s --result %s=JSON --replace --dry-run`", j.ID, step.Name, source)
}
