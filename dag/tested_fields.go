package dag

import "slices"

// testedField is a field of a step's result that a condition tests, and that the result's Go type
// always writes.
type testedField struct {
	names []string
	path  []Member // one for each name
}

type testedFields map[StepID][]testedField

// LackedField returns the name of such a field that a result of the step lacks, or "", and how often
// it has read the result. It does not know about the conditions of a parent job.
func (g *Graph) LackedField(id StepID, result []byte) (name string, reads int) {
	for i, f := range g.tested[id] {
		var why gap
		value := (&As{Path: f.path}).part(result, Pointer(f.names...), &why)
		if isNull(value) && why.missing != "" {
			return why.missing, i + 1
		}
	}
	return "", len(g.tested[id])
}

// linkTestedFields computes g.tested. Precondition: the steps in all expressions are resolved.
func (g *Graph) linkTestedFields() {
	g.tested = nil
	if !g.chooses && g.Again == nil {
		return
	}
	// The steps of a branch repeat its condition, and races can lead to a step in exponentially many ways.
	seen := map[testedAt]bool{}
	note := func(all []Condition) {
		for i := range all {
			if of := &all[i].Of; of.Op == OpAs && of.As.Written && of.As.tests() {
				g.traceField(of, testedField{}, seen)
			}
		}
	}
	for i := range g.Steps {
		note(g.Steps[i].When)
	}
	if g.Again != nil {
		note(g.Again.When)
	}
}

type testedAt struct {
	step    StepID
	pointer string
}

// traceField follows a field of e back to the steps that produce it, as Expr.Sources does.
func (g *Graph) traceField(e *Expr, f testedField, seen map[testedAt]bool) {
	switch e.Op {
	case OpAs:
		g.traceField(e.Of, f, seen)
	case OpPick:
		names := pointerTokens(e.At)
		path := slices.Repeat([]Member{{Exact: true}}, len(names))
		if e.As != nil {
			path = e.As.Path
		}
		g.traceField(e.Of, testedField{slices.Concat(names, f.names), slices.Concat(path, f.path)}, seen)
	case OpFirst:
		for i := range e.Any {
			g.traceField(&e.Any[i], f, seen)
		}
	case OpObject:
		for i := range e.Fields {
			if len(f.names) > 0 && e.Fields[i].Name == f.names[0] {
				g.traceField(&e.Fields[i].Of, f.below(1), seen)
			}
		}
	case OpStep:
		g.traceStep(e.id, f, seen)
	}
}

// maxTestedFields limits the cost of decoding a graph and of checking a result. A field beyond the
// limit is still found when its condition is evaluated.
const maxTestedFields = 1000

func (g *Graph) traceStep(id StepID, f testedField, seen map[testedAt]bool) {
	at := testedAt{id, Pointer(f.names...)}
	if len(f.names) == 0 || seen[at] || len(seen) >= maxTestedFields {
		return
	}
	seen[at] = true
	switch s := g.Step(id); {
	case s.Kind == StepSome && len(f.names) > 2:
		g.traceField(&s.Input, f.below(2), seen) // below /values/0
	case s.Kind != StepTask:
	case !s.Options.Settled:
		g.addTested(id, f)
	case f.names[0] == "value":
		g.addTested(id, f.below(1))
	}
}

func (g *Graph) addTested(id StepID, f testedField) {
	if g.tested == nil {
		g.tested = testedFields{}
	}
	g.tested[id] = append(g.tested[id], f)
}

// below returns the field relative to the value that its first n names lead to.
func (f testedField) below(n int) testedField { return testedField{f.names[n:], f.path[n:]} }
