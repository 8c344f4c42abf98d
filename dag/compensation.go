package dag

import "slices"

// MaxFinally is the maximum number of finally steps in a graph.
const MaxFinally = 100

// Child reports whether the step runs child jobs.
func (s *Step) Child() bool { return s.Kind == StepJob || s.Kind == StepJobs || s.Kind == StepExpand }

// Compensable reports whether the step may need compensation: it has an Undo task, it is a
// durable function, or it runs child jobs that are not detached and may need it.
func (s *Step) Compensable() bool {
	return s.Undo != nil || s.Function() || (!s.Options.Detached && (s.Kind == StepExpand || s.compensableChild))
}

// Compensable reports whether a job of this graph may need a compensation job, for its own steps,
// its child jobs or its finally steps.
func (g *Graph) Compensable() bool { return g.compensable }

// FinallySteps returns the finally steps in ascending order. The caller must not change the slice.
func (g *Graph) FinallySteps() []StepID { return g.finally }

// Internal reports whether the graph has steps that only the cluster itself may submit.
func (g *Graph) Internal() bool { return g.internal }

// linkCompensation derives what Compensable, FinallySteps and Internal return.
func (g *Graph) linkCompensation() {
	for i := range g.Steps {
		s := &g.Steps[i]
		if s.Finally {
			g.finally = append(g.finally, StepID(i))
		}
		g.compensable = g.compensable || s.Finally || s.Compensable()
		g.internal = g.internal || s.Kind == StepCompensate
	}
}

// validateFinally checks the finally steps. Nothing may depend on one, because after a failure it
// runs in another job.
func validateFinally(g *Graph, index map[string]StepID, p *problems) {
	if !slices.ContainsFunc(g.Steps, func(s Step) bool { return s.Finally }) {
		return
	}
	count := 0
	for i, deps := range dependencies(g) {
		s := &g.Steps[i]
		for _, d := range deps {
			if g.Steps[d].Finally {
				p.addf(s, "depends on the finally step %q, which runs after all other steps", g.Steps[d].Name)
			}
		}
		if !s.Finally {
			continue
		}
		count++
		if s.Kind != StepTask || s.Undo != nil || s.Until != nil || s.Options.DelayMS != 0 {
			p.addf(s, "a finally step must be a single task without undo, until and delay_ms")
		}
	}
	g.walkFinal(func(e *Expr) {
		if id, ok := index[e.Step]; ok && e.Op == OpStep && g.Steps[id].Finally {
			p.addf(outputPlace, "reads the finally step %q, whose result is discarded", e.Step)
		}
	})
	switch {
	case count == len(g.Steps):
		p.addf(nil, "the workflow has only finally steps: add a step for them to follow")
	case count > MaxFinally:
		p.addf(nil, "the workflow has %d finally steps, the limit is %d", count, MaxFinally)
	}
}
