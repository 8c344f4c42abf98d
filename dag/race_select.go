package dag

import "slices"

// A select is a race between branches that each begin with a signal wait, like Go's select
// statement. Such a branch is a case, and its wait is the case's guard. The state machine lets only
// as many guards take a signal as the race needs values.
//
// A branch with a second wait is not a case: "two approvals, or one rejection" must still hear the
// rejection after the first approval. Nor is a branch that begins with a task: "this workflow, or a
// cancel signal" must hear the cancel signal to the end.

// selects indexes the selects of a graph. Both maps are nil when there are none.
type selects struct {
	guards  map[StepID][]StepID // by race: the guard of each value, or NoStep
	guarded map[StepID][]StepID // by guard: its races
}

// Guards returns the guard of each value of a race, with NoStep for a value that is not a case. It
// returns nil unless the race has more cases than it needs values. Do not modify the result.
func (g *Graph) Guards(race StepID) []StepID { return g.selects.guards[race] }

// GuardedRaces returns the races in whose Guards a step appears. Do not modify the result.
func (g *Graph) GuardedRaces(wait StepID) []StepID { return g.selects.guarded[wait] }

// EachStep calls f for every reference to a step in the expression.
func (e *Expr) EachStep(f func(StepID)) {
	e.walk(func(x *Expr) {
		if x.Op == OpStep {
			f(x.id)
		}
	})
}

// linkSelects fills g.selects. Precondition: linkRaces has run.
func (g *Graph) linkSelects() {
	if !g.listens || !g.Races() {
		return
	}
	for i := range g.Steps {
		race := StepID(i)
		if s := g.Step(race); s.Kind != StepSome || s.Options.LetRun {
			continue
		}
		guards := g.findGuards(race)
		if guards == nil {
			continue
		}
		if g.selects.guards == nil {
			g.selects = selects{map[StepID][]StepID{}, map[StepID][]StepID{}}
		}
		g.selects.guards[race] = guards
		for _, w := range guards {
			if w != NoStep {
				g.selects.guarded[w] = append(g.selects.guarded[w], race)
			}
		}
	}
}

func (g *Graph) findGuards(race StepID) []StepID {
	const shared = -1
	s := g.Step(race)
	reader := map[StepID]int{} // which value of the race reads a step
	for n := range s.Input.Any {
		s.Input.Any[n].EachStep(func(d StepID) {
			if m, ok := reader[d]; ok && m != n {
				reader[d] = shared
			} else {
				reader[d] = n
			}
		})
	}
	for c := range s.When {
		s.When[c].Of.EachStep(func(d StepID) { reader[d] = shared })
	}
	roots := make([][]StepID, len(s.Input.Any))
	for _, d := range g.deps[race] {
		if n := reader[d]; n != shared {
			roots[n] = append(roots[n], d)
		}
	}
	guards, cases := make([]StepID, len(roots)), 0
	for n := range roots {
		guards[n] = g.guardOf(roots[n])
		if guards[n] != NoStep {
			cases++
		}
	}
	if cases <= s.Enough() {
		return nil
	}
	return guards
}

// guardOf returns the guard of the branch that ends in the given steps, or NoStep. A step belongs
// to the branch when all of its dependents do.
func (g *Graph) guardOf(ends []StepID) StepID {
	inside := map[StepID]int{} // how many dependents of a step are in the branch
	private := func(d StepID) bool { return inside[d] == len(g.dependents[d]) && g.races[d] != NoStep }
	guard := NoStep
	for todo := slices.Clone(ends); len(todo) > 0; {
		d := todo[len(todo)-1]
		todo = todo[:len(todo)-1]
		inside[d]++
		if !private(d) {
			continue
		}
		if g.Step(d).Kind == StepSignal {
			if guard != NoStep {
				return NoStep
			}
			guard = d
		}
		todo = append(todo, g.deps[d]...)
	}
	if guard != NoStep && slices.ContainsFunc(g.deps[guard], private) {
		return NoStep
	}
	return guard
}
