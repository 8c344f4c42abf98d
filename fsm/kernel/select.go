package kernel

import (
	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/record"
)

// A select (dag/select.go) commits to a case when the case's guard succeeds. The other guards are
// then closed: they stay WAITING until the race ends, but take no signal and do not time out.
// Skipping them instead would start the handlers that only come After them.

// GuardClosed reports whether step i of the job's graph g is a signal wait whose select has chosen
// other cases.
func (j *Job) GuardClosed(g *dag.Graph, i uint32) bool {
	return g.GuardClosed(dag.StepID(i), j.progress)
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
		if seen[d] || !g.InRace(d, dag.StepID(race)) {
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
