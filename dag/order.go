package dag

import (
	"container/heap"
	"fmt"
	"slices"
	"strings"

	"github.com/fanfold/fanfold/dag/portable"
)

// sortSteps sorts the steps 0..len(needs)-1 topologically, with ties in ascending order, so that
// the result depends only on the graph. If there is no such order, it returns a cycle instead, in
// which each step needs the next and the last needs the first.
func sortSteps(needs [][]StepID) (order, cycle []StepID) {
	left := make([]int, len(needs))
	wanted := make([][]StepID, len(needs))
	var ready idHeap
	for i, deps := range needs {
		left[i] = len(deps)
		for _, d := range deps {
			wanted[d] = append(wanted[d], StepID(i))
		}
		if len(deps) == 0 {
			ready = append(ready, StepID(i)) // ascending, so already a heap
		}
	}
	for len(ready) > 0 {
		next := heap.Pop(&ready).(StepID)
		order = append(order, next)
		for _, w := range wanted[next] {
			left[w]--
			if left[w] == 0 {
				heap.Push(&ready, w)
			}
		}
	}
	if len(order) == len(needs) {
		return order, nil
	}
	return nil, findCycle(needs, left)
}

// findCycle follows dependencies from the first step that is still waiting. Every waiting step
// depends on another waiting step, so the walk must return to a step that it has visited.
func findCycle(needs [][]StepID, left []int) []StepID {
	at := StepID(slices.IndexFunc(left, func(n int) bool { return n > 0 }))
	seen := map[StepID]int{}
	var path []StepID
	for {
		if from, ok := seen[at]; ok {
			return path[from:]
		}
		seen[at] = len(path)
		path = append(path, at)
		next := slices.IndexFunc(needs[at], func(d StepID) bool { return left[d] > 0 })
		at = needs[at][next]
	}
}

// maxCycleNames limits the number of names in an error about a cycle.
const maxCycleNames = 20

func cycleText(g *Graph, cycle []StepID) string {
	var b strings.Builder
	fmt.Fprintf(&b, "the steps wait for each other in a cycle, so none can start: ")
	for _, id := range cycle[:min(len(cycle), maxCycleNames)] {
		b.WriteString(g.Steps[id].Name + " -> ")
	}
	if len(cycle) > maxCycleNames {
		fmt.Fprintf(&b, "(%d more) -> ", len(cycle)-maxCycleNames)
	}
	b.WriteString(g.Steps[cycle[0]].Name + ": take out one of these dependencies")
	return b.String()
}

// dependencies lists, for each step, the steps that its expressions and After refer to, in
// ascending order and without duplicates. It omits unknown names, which validate reports. A
// duplicate name refers to the first step with that name.
func dependencies(g *Graph) [][]StepID {
	index := indexSteps(g)
	all := make([][]StepID, len(g.Steps))
	for i := range g.Steps {
		s := &g.Steps[i]
		var deps []StepID
		add := func(name string) {
			if id, ok := index[name]; ok {
				deps = append(deps, id)
			}
		}
		s.walk(func(e *Expr) {
			if e.Op == OpStep {
				add(e.Step)
			}
		})
		for _, name := range s.After {
			add(name)
		}
		slices.Sort(deps)
		all[i] = slices.Compact(deps)
	}
	return all
}

// walk visits all expressions of a step.
func (s *Step) walk(visit func(*Expr)) {
	s.Input.walk(visit)
	for i := range s.When {
		s.When[i].Of.walk(visit)
	}
	if s.Until != nil {
		s.Until.walk(visit)
	}
}

// Reads reports whether any expression of the step uses the operator.
func (s *Step) Reads(op Op) (yes bool) {
	s.walk(func(e *Expr) { yes = yes || e.Op == op })
	return yes
}

func indexSteps(g *Graph) map[string]StepID {
	index := make(map[string]StepID, len(g.Steps))
	for i := range g.Steps {
		if _, twice := index[g.Steps[i].Name]; !twice {
			index[g.Steps[i].Name] = StepID(i)
		}
	}
	return index
}

// checkOrder reports a cycle, or else every step that comes before one it needs.
func checkOrder(g *Graph, p *problems) {
	all := dependencies(g)
	if _, cycle := sortSteps(all); cycle != nil {
		p.addf(nil, "%s", cycleText(g, cycle))
		return
	}
	for i, deps := range all {
		if n := len(deps); n > 0 && int(deps[n-1]) > i {
			p.addf(&g.Steps[i], "comes before the step %q that it needs: list the steps in order, as Builder.Build does", g.Steps[deps[n-1]].Name)
		}
	}
}

// link computes the graph's derived fields. Precondition: the graph is valid and topologically
// sorted.
func (g *Graph) link() {
	g.index = indexSteps(g)
	g.deps = dependencies(g)
	g.dependents = make([][]StepID, len(g.Steps))
	resolve := func(e *Expr) {
		if e.Op == OpStep {
			e.id = g.index[e.Step]
		}
	}
	decides := func(of *Expr) {
		if of := of.untyped(); of.Op == OpStep && !slices.Contains(g.deciders, of.id) {
			g.deciders = append(g.deciders, of.id)
		}
	}
	for i := range g.Steps {
		s := &g.Steps[i]
		s.walk(resolve)
		g.parental = g.parental || s.Kind == StepJob || s.Kind == StepJobs || s.Kind == StepExpand
		g.undoable = g.undoable || s.Undo != nil
		g.listens = g.listens || s.Kind == StepSignal
		g.chooses = g.chooses || len(s.When) > 0 || s.Kind == StepSome
		for c := range s.When {
			decides(&s.When[c].Of)
		}
		if s.Until != nil {
			decides(s.Until)
		}
		if s.Kind == StepExpand {
			decides(&s.Input)
		}
		for _, d := range g.deps[i] {
			g.dependents[d] = append(g.dependents[d], StepID(i))
		}
	}
	g.walkFinal(resolve)
	if g.Again != nil {
		for i := range g.Again.When {
			decides(&g.Again.When[i].Of)
		}
	}
	g.linkFunctions()
	g.linkRaces()
	g.linkCompensation()
	g.linkSelects()
	g.linkTestedFields()
}

// idHeap is a min-heap of step IDs.
type idHeap []StepID

func (h idHeap) Len() int           { return len(h) }
func (h idHeap) Less(i, j int) bool { return h[i] < h[j] }
func (h idHeap) Swap(i, j int)      { h[i], h[j] = h[j], h[i] }
func (h *idHeap) Push(x any)        { *h = append(*h, x.(StepID)) }
func (h *idHeap) Pop() any {
	last := len(*h) - 1
	x := (*h)[last]
	*h = (*h)[:last]
	return x
}

// Len returns the number of steps.
func (g *Graph) Len() int { return len(g.Steps) }

// Step returns the step with the given ID, which the caller must not modify. It panics if the ID is
// out of range.
func (g *Graph) Step(id StepID) *Step { return &g.Steps[id] }

// Lookup finds a step by its name.
func (g *Graph) Lookup(name string) (StepID, bool) {
	id, ok := g.index[name]
	return id, ok
}

// Dependencies are the steps that must be done before this one, ascending, each once. The caller
// must not change the slice.
func (g *Graph) Dependencies(id StepID) []StepID { return g.deps[id] }

// Dependents are the steps that wait for this one, ascending, each once. The caller must not change
// the slice.
func (g *Graph) Dependents(id StepID) []StepID { return g.dependents[id] }

// Streams reports whether a step is a fold that can consume a map's results as they arrive, while
// the map is still running. The fold must read the map directly and have no delay, date or
// condition, and the map must not be able to finish early.
func (g *Graph) Streams(id StepID) bool {
	s := &g.Steps[id]
	if s.Kind != StepFold || s.Options.DelayMS != 0 || s.Until != nil || len(s.When) > 0 || s.Input.Op != OpStep {
		return false
	}
	of := &g.Steps[s.Input.id]
	return of.Kind == StepMap && !of.Options.Partial()
}

// Release calls ready, in ascending order, for each step that becomes runnable now that the given
// step has finished.
//
// Checking every dependency of every waiting step would traverse the whole graph on each
// completion. Instead, the caller keeps a count of unfinished dependencies for each step, which
// starts at len(Dependencies(id)). waiting must decrement that count and return it. A completion
// then costs the step's out-degree, and a job visits each edge once.
//
// The caller must release each step only once. Release panics if a count becomes negative.
func (g *Graph) Release(done StepID, waiting func(StepID) (left int), ready func(StepID)) {
	for _, d := range g.dependents[done] {
		switch left := waiting(d); {
		case left == 0:
			ready(d)
		case left < 0:
			panic(portable.Sprintf("dag: step %q was released by %q more often than it has dependencies", g.Steps[d].Name, g.Steps[done].Name))
		}
	}
}

// ResultOf returns the expression for the result of one of the graph's steps.
func (g *Graph) ResultOf(id StepID) *Expr {
	return &Expr{Op: OpStep, Step: g.Steps[id].Name, id: id}
}
