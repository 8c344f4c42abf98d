package sdk

import "github.com/fanfold/fanfold/dag"

// Again is continue-as-new: when all steps have finished and cond is true, the job restarts with next
// as its input. Use it for loops and long-lived entities. in must be the workflow's input.
//
//	next := sdk.Then(sdk.Zip(cart, sdk.AwaitSignal(cart, Changed)), Apply)
//	sdk.Again(cart, sdk.Pick(next, func(c *Cart) *bool { return &c.Open }), next)
//
// The job keeps its ID, its keys and its unconsumed signals. Everything else from the previous run is
// deleted. The job's result is that of its last run, its timeout applies to each run, and tasks get a
// new idempotency [Key] in each.
//
// A run that consumed a signal is followed by the next one immediately. Other runs start at least
// 100 ms apart.
func Again[In any](in Ref[In], cond Ref[bool], next Ref[In]) {
	addAgain(caller(1), in.at, cond.at, next.at)
}

func addAgain(at string, in, cond, next anchor) {
	b, err := in.live(at)
	if err != nil {
		return // the next use of in reports the error
	}
	for _, r := range []anchor{cond, next} {
		if owner, err := r.live(at); err != nil || owner != b {
			b.fail(at, "Again: a Ref belongs to another workflow")
			return
		}
	}
	switch {
	case in.expr.Op != dag.OpInput:
		b.fail(at, "Again: the first argument is not the workflow's input")
	case b.again != nil:
		b.fail(at, "Again is called twice: combine the conditions in a task")
	case len(b.when) > 0:
		b.fail(at, "Again cannot be used inside a branch")
	}
	b.again = &dag.Again{When: []dag.Condition{isTrue(cond)}, Input: next.expr}
}
