package data

import "github.com/fanfold/fanfold/sdk"

// Chain is a workflow of several map-reduce jobs, each of which reads the table of the one before.
// It is immutable and safe for concurrent use.
type Chain[In any, K comparable, Out any] struct {
	*sdk.Workflow[Source[In], Table[K, Out]]
	steps jobSteps
}

// Then declares a workflow that runs r, and then next over the rows of its table. Its name joins
// theirs, as in totals.then.top-five. The source's parameters and its limit of bad records apply to
// each job, and the last table lists the bad records of both.
//
// Each job keeps the options of its steps, as with sdk.Then, and an export has those of the last job.
func (r *Reduction[In, K, V, Out]) Then[K2 comparable, V2, Out2 any](
	next *Reduction[Row[K, Out], K2, V2, Out2],
) *Chain[In, K2, Out2] {
	return newChain[In, K2, Out2](r.steps().then(next.steps()))
}

// Then adds a job to the chain, like [Reduction.Then].
func (c *Chain[In, K, Out]) Then[K2 comparable, V2, Out2 any](
	next *Reduction[Row[K, Out], K2, V2, Out2],
) *Chain[In, K2, Out2] {
	return newChain[In, K2, Out2](c.steps.then(next.steps()))
}

// Written is [Reduction.Written] for the chain's last table.
func (c *Chain[In, K, Out]) Written(layout Layout) *sdk.Workflow[Route[In], []File] {
	return routed[In](c.steps, "."+string(layout), newOutput[K, Out](layout))
}

// WrittenRows is [Reduction.WrittenRows] for the chain's last table.
func (c *Chain[In, K, Out]) WrittenRows(layout Layout) *sdk.Workflow[Route[In], []File] {
	return routedRows[In](c.steps, newOutput[K, Out](layout))
}

// ReplacedRows is [Reduction.ReplacedRows] for the chain's last table.
func (c *Chain[In, K, Out]) ReplacedRows(layout Layout, by ...string) *sdk.Workflow[Replacement[In], []File] {
	return replacing[In](c.steps, newOutput[K, Out](layout), by)
}

func newChain[In any, K comparable, Out any](steps jobSteps) *Chain[In, K, Out] {
	workflow := sdk.NewWorkflow(steps.name, func(in sdk.Ref[Source[In]]) sdk.Ref[Table[K, Out]] {
		_, last := steps.add(recast[sourceSpec](in))
		return recast[Table[K, Out]](last)
	})
	return &Chain[In, K, Out]{Workflow: workflow, steps: steps}
}

// jobSteps is a Reduction or a Chain without its type parameters.
type jobSteps struct {
	name string
	// add adds the steps to a workflow, and returns the tables of the first and the last job.
	add     func(sdk.Ref[sourceSpec]) (first, last sdk.Ref[Stored])
	options []sdk.WorkflowOption // of the last job
	isChain bool
}

func (r *Reduction[In, K, V, Out]) steps() jobSteps {
	add := func(in sdk.Ref[sourceSpec]) (first, last sdk.Ref[Stored]) {
		table := recast[Stored](sdk.Then(recast[Source[In]](in), r.Workflow))
		return table, table
	}
	return jobSteps{name: r.Name(), add: add, options: r.options}
}

//go:noinline
func (s jobSteps) then(next jobSteps) jobSteps {
	add := func(in sdk.Ref[sourceSpec]) (first, last sdk.Ref[Stored]) {
		first, last = s.add(in)
		params := func(s *sourceSpec) *[]Argument { return &s.Params }
		bad := func(s *sourceSpec) *BadRecords { return &s.Bad }
		_, last = next.add(sourceOf(recast[*Stored](last),
			sdk.Into(sdk.Pick(in, params), params), sdk.Into(sdk.Pick(in, bad), bad)))
		return first, last
	}
	return jobSteps{name: s.name + ".then." + next.name, add: add, options: next.options, isChain: true}
}

// exportOptions returns the options of a workflow that exports the result. No earlier release had
// chains, so they need no former tasks.
func (s jobSteps) exportOptions(former []sdk.Registrable) []sdk.WorkflowOption {
	if s.isChain {
		return nil
	}
	return append(withRetry(s.options), withFormerTasks(former...))
}

// must panics on an error in a declaration.
func (s jobSteps) must(err error) {
	if err != nil {
		panic("data: " + s.name + ": " + err.Error())
	}
}
