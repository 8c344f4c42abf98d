package view

import (
	"slices"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
)

// forkPlan says which results of a job a fork reuses, and which branch decisions it inherits. To
// inherit a decision, the fork "pins" it: it replaces the condition's expression by its old value.
type forkPlan struct {
	graph     *dag.Graph
	history   []dag.StepHistory
	actions   []dag.RerunAction
	leftOut   []bool                      // steps that are omitted and that nothing in the fork refers to
	decidedBy map[record.KeyHash]dag.Expr // replacements for the expressions of conditions
	undone    []uint32                    // compensated steps that do not run again, because their results are given
}

// reused reports whether the fork keeps the result of step i.
func (p *forkPlan) reused(i dag.StepID) bool { return p.actions[i] == dag.RerunKeep }

// planFork applies dag.Graph.Rerun to a fork. The flag newInput says whether the fork has a
// different input.
func (v View) planFork(j *job.Job, from string, newInput bool, results map[string][]byte) (*forkPlan, error) {
	g := v.StoredGraph(j.Graph)
	start, ok := g.Lookup(from)
	if from != "" && !ok {
		return nil, noSuchStep(j.ID, from)
	}
	p := &forkPlan{graph: g, history: j.History(v.Disk, g), decidedBy: make(map[record.KeyHash]dag.Expr)}
	decisions := j.Decisions(v.Disk, g, p.history)
	unchanged := g.Rerun(p.history)
	later := make([]bool, g.Len())
	for i := range later {
		p.history[i].Forced = from == "" || dag.StepID(i) == start
		later[i] = p.history[i].Forced || slices.ContainsFunc(g.Dependencies(dag.StepID(i)), func(d dag.StepID) bool { return later[d] })
		if _, given := results[g.Steps[i].Name]; !given {
			continue
		}
		if later[i] {
			return nil, refusal.New(refusal.CodeInvalid,
				"step %s runs in the new job: give results only of steps that do not come after %q",
				g.Steps[i].Name, from)
		}
		if p.history[i].Compensated && !g.Steps[i].Finally {
			p.undone = append(p.undone, uint32(i))
		}
		if h := &p.history[i]; g.Steps[i].Kind != dag.StepSome || h.Succeeded {
			// Steps that depend on a compensated result run again, as in a retry.
			h.Compensated = h.Succeeded && h.Compensated
			h.Began, h.Succeeded = true, true
		}
	}
	p.actions = g.Rerun(p.history)
	mayChange := newInput || len(results) > 0 || j.Altered()
	if from != "" && mayChange {
		if err := p.decideAgainAt(start, decisions); err != nil {
			return nil, err
		}
	}
	for i := range p.actions {
		if _, given := results[g.Steps[i].Name]; given {
			p.actions[i] = dag.RerunKeep
		} else if p.actions[i] == dag.RerunOmit && unchanged[i].Runs() {
			p.actions[i] = unchanged[i] // supplying a result does not make its ancestors unnecessary
		}
	}
	p.omitLeftRunning()
	for _, d := range decisions {
		p.inherit(d, len(j.Opts.GetForkOf()) > 0, mayChange)
	}
	p.findLeftOut()
	return p, nil
}

// omitLeftRunning omits the unfinished losers of LetRun races whose results the fork reuses. The
// new job does not contain those races, so a failure of such a step would fail the job.
func (p *forkPlan) omitLeftRunning() {
	g := p.graph
	decided := make([]bool, g.Len())
	for i := g.Len() - 1; i >= 0; i-- {
		r := g.RaceOf(dag.StepID(i))
		decided[i] = r != dag.NoStep && (decided[r] || (p.reused(r) && p.history[r].Succeeded))
		if decided[i] && p.actions[i].Runs() {
			p.actions[i] = dag.RerunOmit
		}
	}
}

// inherit pins a decision that the fork does not make again. The pinned expression is first(value,
// original), so that a fork of the fork can restore the original.
func (p *forkPlan) inherit(d *job.Decision, forked, mayChange bool) {
	key, original := job.DecisionKey(&dag.Condition{Of: *d.Of}), *d.Of
	if forked && original.Op == dag.OpFirst && len(original.Any) == 2 && original.Any[0].Op == dag.OpConst {
		original, mayChange = original.Any[1], true
	}
	switch {
	case d.Reopened(p.actions):
		p.decidedBy[key] = original
	case d.Value == nil:
	case slices.ContainsFunc(d.Steps, p.reused):
		// A reused step is removed from the graph. A fork of the fork would not know about it and
		// could run the other branch as well, so this pin is permanent.
		p.decidedBy[key] = dag.Const(d.Value)
	case mayChange:
		p.decidedBy[key] = dag.First(dag.Const(d.Value), original)
	}
}

// decideAgainAt reopens the decisions that control the fork's first step, for a fork with changed
// values. A decision stays fixed if the fork reuses a result that was produced under it.
func (p *forkPlan) decideAgainAt(start dag.StepID, decisions []*job.Decision) error {
	for _, d := range decisions {
		if d.Value == nil || !slices.Contains(d.Steps, start) {
			continue
		}
		kept := slices.IndexFunc(d.Steps, p.reused)
		if kept >= 0 && p.history[start].NotTaken {
			return refusal.New(refusal.CodeConflict,
				"step %s is on a branch that was not taken, and the fork would keep step %s of the other branch: fork from %[2]s to decide again",
				p.graph.Step(start).Name, p.graph.Step(d.Steps[kept]).Name)
		}
		for _, i := range d.Steps {
			p.history[i].Forced = p.history[i].Forced || kept < 0
		}
	}
	p.actions = p.graph.Rerun(p.history)
	return nil
}

func (p *forkPlan) findLeftOut() {
	g := p.graph
	p.leftOut = make([]bool, g.Len())
	for i := g.Len() - 1; i >= 0; i-- {
		remains := func(d dag.StepID) bool { return !p.reused(d) && !p.leftOut[d] }
		p.leftOut[i] = p.actions[i] == dag.RerunOmit && !slices.ContainsFunc(g.Dependents(dag.StepID(i)), remains) && !g.Returns(dag.StepID(i))
	}
}

// pinnedGraph returns a copy of the old job's graph with the inherited decisions pinned.
func (p *forkPlan) pinnedGraph() *dag.Graph {
	g := *p.graph
	g.Steps = slices.Clone(g.Steps)
	onlyFinally := true
	rerunBefore := make([][]string, len(g.Steps)) // for a reused step: its ancestors that run again
	for i := range g.Steps {
		s, id := &g.Steps[i], dag.StepID(i)
		onlyFinally = onlyFinally && (s.Finally || p.reused(id) || p.leftOut[i])
		s.When = slices.Clone(s.When)
		for c := range s.When {
			of, ok := p.decidedBy[job.DecisionKey(&s.When[c])]
			if !ok {
				continue
			}
			s.When[c].Of.EachStep(func(d dag.StepID) { // keep the dependencies that pinning would remove
				if of.Op == dag.OpConst && p.actions[d].Runs() && !p.reused(id) && s.Kind != dag.StepSome {
					rerunBefore[i] = append(rerunBefore[i], g.Steps[d].Name)
				}
			})
			s.When[c].Of = of
		}
		if p.actions[i] == dag.RerunOmit && p.history[i].Began { // it was skipped, and has to be skipped again
			s.When = []dag.Condition{{Of: dag.Const([]byte("false")), Is: []dag.Raw{dag.Raw("true")}}}
		}
		if s.Kind == dag.StepSome {
			continue // a race does not wait for all of its ancestors
		}
		// A supplied result removes its step from the graph. Keep the ordering between that step's
		// ancestors and its descendants.
		for _, d := range p.graph.Dependencies(id) {
			rerunBefore[i] = append(rerunBefore[i], rerunBefore[d]...)
			if p.reused(id) && p.actions[d].Runs() {
				rerunBefore[i] = append(rerunBefore[i], g.Steps[d].Name)
			}
		}
		slices.Sort(rerunBefore[i])
		rerunBefore[i] = slices.Compact(rerunBefore[i])
		if !p.reused(id) && len(rerunBefore[i]) > 0 {
			s.After = slices.Compact(slices.Sorted(slices.Values(slices.Concat(s.After, rerunBefore[i]))))
			rerunBefore[i] = nil
		}
	}
	for i := range g.Steps {
		g.Steps[i].Finally = g.Steps[i].Finally && !onlyFinally
	}
	return &g
}
