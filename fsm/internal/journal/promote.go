package journal

import (
	"slices"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
	"github.com/fanfold/fanfold/fsm/internal/txn"
	"github.com/fanfold/fanfold/fsm/internal/workflow"
)

// A client may submit a graph that names a durable function as an ordinary task, without the option
// durable. Task defaults add the option only in the function's own job, and only if a worker has
// announced them. Without the option, neither the job nor its ancestors would run the function's
// compensations. So the function's first write promotes the step: it adds the option in all of
// their graphs.

// newGraph is the graph that a job is about to get.
type newGraph struct {
	j       *job.Job
	encoded []byte
}

// promote declares the step as a function in all graphs that contain it, or refuses and changes
// nothing.
func (f function) promote(h *job.Journal) *refusal.Refusal {
	if h.ID != 0 {
		return nil
	}
	t := f.t
	var all []newGraph
	step := *f.j.Plan.Steps[f.ref.Step].Step
	if !step.Function() {
		step.Options.Durable = true
		all = append(all, newGraph{f.j, f.j.Plan.Graph.WithFunction(dag.StepID(f.ref.Step))})
	}
	for child := f.j; ; {
		parent := workflow.AttachedParent(t, child)
		if parent == nil || parent.Plan.Steps[child.Opts.ParentStep].Step.Compensable() {
			break
		}
		outer := *parent.Plan.Steps[child.Opts.ParentStep].Step
		nested, err := dag.Decode(outer.Graph)
		if err != nil {
			return invalid("the task is a durable function, and job %s could not compensate it: %v", parent.ID, err)
		}
		// The child's own step has task defaults, which must not spread to later children.
		outer.Graph = withStep(nested, step.Name, func(s *dag.Step) { s.Options.Durable, s.Graph = step.Options.Durable, step.Graph })
		all = append(all, newGraph{parent, withStep(parent.Plan.Graph, outer.Name, func(s *dag.Step) { s.Graph = outer.Graph })})
		child, step = parent, outer
	}
	for _, g := range all {
		t.Spend(len(g.encoded) / txn.PickBytesPerCost)
		if _, err := t.Graph(job.GraphHashOf(g.encoded), g.encoded); err != nil {
			return invalid("the task is a durable function: %v", err)
		}
	}
	for _, g := range all {
		t.ReplaceGraph(g.j, g.encoded)
	}
	return nil
}

// withStep returns the encoding of a copy of g in which the named step is changed.
func withStep(g *dag.Graph, name string, change func(*dag.Step)) []byte {
	changed := &dag.Graph{Name: g.Name, Steps: slices.Clone(g.Steps), Output: g.Output, Again: g.Again}
	if i, ok := g.Lookup(name); ok {
		change(&changed.Steps[i])
	}
	return dag.Encode(changed)
}
