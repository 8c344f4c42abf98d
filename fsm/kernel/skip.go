package kernel

import (
	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/record"
)

// skip passes over a step of which all dependencies are done, when one of its conditions does not hold, or its input needs the result of
// a step that was passed over itself. It reports whether it did, or the job has failed by it. In a job that runs, SKIPPED is as good as
// done: what waits for the step goes on.
func (t *Tx) skip(j *Job, i uint32) bool {
	if !j.Plan.Graph.Chooses() {
		return false
	}
	s := j.Plan.Steps[i].Step
	skipped := func(d dag.StepID) bool { return j.Steps[d].State == record.TaskSkipped }
	needless := j.needless(i)
	over := needless || s.Input.Lacks(skipped) || s.Until != nil && s.Until.Lacks(skipped)
	if over && !needless && j.Plan.Graph.HasSpared(dag.StepID(i), j.progress) {
		t.fail(j, j.Ref(i), tooFew(s, 0))
		return true
	}
	if !over && len(s.When) > 0 {
		taken, err := t.decide(j, i)
		if err != nil {
			t.fail(j, j.Ref(i), &fsmpb.Error{Type: "fanfold.BadCondition", Message: "step " + s.Name + " has a condition: " + err.Error()})
			return true
		}
		over = !taken
	}
	if over {
		t.stepOver(j, i, record.TaskSkipped)
	}
	return over
}

// decide evaluates the conditions of a step. The decision is remembered, so that a changed input
// cannot make a retry take the other branch as well.
func (t *Tx) decide(j *Job, i uint32) (taken bool, err error) {
	when := j.Plan.Steps[i].Step.When
	taken, decided := j.Steps[i].Decided()
	for c := range when {
		if when[c].Of.Lacks(func(d dag.StepID) bool { return j.Steps[d].State == record.TaskSkipped }) {
			return false, nil
		}
		if decided {
			continue
		}
		if holds, err := t.holds(j, &when[c]); err != nil {
			return false, err
		} else if !holds {
			t.markStep(j, i, markNotTaken)
			return false, nil
		}
	}
	if !decided && len(when) > 0 {
		t.markStep(j, i, markTaken)
	}
	return taken || !decided, nil
}

// decides reports whether a step has a condition, or a date, to be read. That costs, so it may be left to the next entry (goOnLater).
func (j *Job) decides(i uint32) bool {
	s := j.Plan.Steps[i].Step
	return len(s.When) > 0 || s.Until != nil
}

// Done reports whether a step of a job that runs holds nothing up any more. In such a job
// only the loser of a race can be UNDONE.
func Done(s record.TaskState) bool {
	return s == record.TaskSuccess || s == record.TaskSkipped || s == record.TaskUndone
}

// WhySkipped says why a step was passed over; "" if its job ended before it could begin.
func (v *View) WhySkipped(j *Job, i uint32) string {
	s := j.Plan.Steps[i].Step
	skipped := func(d dag.StepID) bool { return j.Steps[d].State == record.TaskSkipped }
	if r := j.Plan.Graph.RaceOf(dag.StepID(i)); r != dag.NoStep && (j.spared(i) || j.needless(i)) {
		name := j.Plan.Graph.Step(r).Name
		if j.spared(i) {
			return "it has failed, and step " + name + " could do without it"
		}
		return "step " + name + " had what it needs without it"
	}
	for _, d := range j.Plan.Graph.Dependencies(dag.StepID(i)) {
		if !Done(j.Steps[d].State) {
			return ""
		}
	}
	for c := range s.When {
		w := s.When[c]
		if value := j.frozen(v.Disk, DecisionKey(&w)); value != nil {
			if holds, err := withValue(&w, value).Holds(source{}); err == nil && !holds {
				w.Not = !w.Not
				return w.String() + " (decided before the input was changed)"
			}
			continue
		}
		if holds, err := w.Holds(source{carried: j.carried, r: v.Disk, id: j.ID, graph: j.Plan.Graph}); err == nil && !holds && !w.Of.Lacks(skipped) {
			w.Not = !w.Not
			return w.String()
		}
	}
	if s.Input.Lacks(skipped) {
		return "its input is of a step that was skipped"
	}
	return ""
}
