package kernel

import (
	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/record"
)

// A select (dag/select.go) commits to a case when the case's guard succeeds. The other guards are
// then closed: they stay WAITING until the race ends, but take no signal and do not time out.
// Skipping them instead would start the handlers that only come After them.

// chosen reports whether a guard has committed its race. A wait keeps its Seq on success from
// VersionSignalBuffers on, so a guard that succeeded before the upgrade closes nothing.
func (j *Job) chosen(guard dag.StepID) bool {
	s := &j.Steps[guard]
	return s.State == record.TaskSuccess && s.Seq != 0
}

// choicesLeft is how many more cases a select may choose.
func (j *Job) choicesLeft(g *dag.Graph, race dag.StepID) int {
	left := g.Step(race).Enough()
	for _, w := range g.Guards(race) {
		if w != dag.NoStep && j.chosen(w) {
			left--
		}
	}
	return max(left, 0)
}

// GuardClosed reports whether step i of the job's graph g is a signal wait whose select has chosen
// other cases.
func (j *Job) GuardClosed(g *dag.Graph, i uint32) bool {
	for _, race := range g.GuardedRaces(dag.StepID(i)) {
		if !j.Steps[i].State.Ended() && j.choicesLeft(g, race) == 0 {
			return true
		}
	}
	return false
}

// excessCases is how many of a race's values cannot arrive although they are not lost, because the
// select may choose no more cases. lost reports the steps that have no result.
func (j *Job) excessCases(race dag.StepID, lost func(dag.StepID) bool) int {
	g := j.Plan.Graph
	guards := g.Guards(race)
	if guards == nil {
		return 0
	}
	unchosen := 0
	for n, w := range guards {
		if w != dag.NoStep && !j.Steps[w].State.Ended() && !lost(w) && !g.Step(race).Input.Any[n].Lacks(lost) &&
			!g.Step(race).Input.Any[n].Ready(func(d dag.StepID) bool { return Done(j.Steps[d].State) }) {
			unchosen++
		}
	}
	return max(unchosen-j.choicesLeft(g, race), 0)
}

// judgeWaits tells the features, for each signal wait that succeeded in the region of a race that
// is being decided, whether the decision interrupts the work that its signal started.
func (t *Tx) judgeWaits(j *Job, race uint32) {
	g := j.Plan.Graph
	step := g.Step(dag.StepID(race))
	if !g.Listens() || step.Options.LetRun {
		return
	}
	skipped := func(d dag.StepID) bool { return j.Steps[d].State == record.TaskSkipped }
	seen := map[dag.StepID]bool{}
	var visit func(d dag.StepID, interrupted bool)
	visit = func(d dag.StepID, interrupted bool) {
		if seen[d] || !inRegion(g, d, dag.StepID(race)) {
			return
		}
		seen[d] = true
		t.Spend(1)
		if g.Step(d).Kind == dag.StepSignal && j.Steps[d].State == record.TaskSuccess {
			t.M.features.WaitJudged(t, j, uint32(d), race, interrupted)
		}
		for _, dep := range g.Dependencies(d) {
			visit(dep, interrupted)
		}
	}
	values := step.Input.Any
	there, _ := j.some(race)
	for _, n := range there[:step.Enough()] {
		values[n].EachStep(func(d dag.StepID) { visit(d, false) })
	}
	for n := range values {
		if !values[n].Lacks(skipped) {
			values[n].EachStep(func(d dag.StepID) { visit(d, true) })
		}
	}
	for _, d := range g.Dependencies(dag.StepID(race)) { // branches that failed keep their signals
		visit(d, false)
	}
}

// inRegion reports whether every path from a step to the job's end leads through a race.
func inRegion(g *dag.Graph, d, race dag.StepID) bool {
	for d < race {
		d = g.RaceOf(d)
	}
	return d == race
}
