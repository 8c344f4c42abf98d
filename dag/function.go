package dag

import "slices"

// Function reports whether the step's task is a durable function.
func (s *Step) Function() bool { return s.Options.Durable }

// FunctionSteps returns the steps that are durable functions, in ascending order. The caller must
// not change the slice.
func (g *Graph) FunctionSteps() []StepID { return g.functions }

// WithFunction returns the encoded graph in which step i is a durable function. The result is
// invalid if the step cannot be one.
func (g *Graph) WithFunction(i StepID) []byte {
	changed := &Graph{Name: g.Name, Steps: slices.Clone(g.Steps), Output: g.Output, Again: g.Again}
	changed.Steps[i].Options.Durable = true
	return Encode(changed)
}

// mayBeFunction reports whether the option Durable is allowed. A function registers its own
// compensations, and nothing would run them for a finally step.
func (s *Step) mayBeFunction() bool { return s.Kind == StepTask && s.Undo == nil && !s.Finally }

func (c *checker) function(s *Step) {
	if s.Function() && !s.mayBeFunction() {
		c.addf("a durable function must be a single task without undo and finally: for a list, run it in a child job for each item")
	}
	if s.Function() && s.Options.AtMostOnce {
		c.addf("a durable function is replayed, so it cannot run at most once: give that option to a task that it calls")
	}
	if s.Undo != nil && s.Undo.Options.Durable {
		c.addf("a compensation cannot be a durable function")
	}
}

// linkFunctions derives what a graph's functions imply: they may start child jobs and receive any
// signal.
func (g *Graph) linkFunctions() {
	for i := range g.Steps {
		if g.Steps[i].Function() {
			g.functions = append(g.functions, StepID(i))
			g.parental, g.listens = true, true
		}
	}
}
