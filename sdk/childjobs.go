package sdk

import (
	"reflect"

	"github.com/fanfold/fanfold/dag"
)

// EachJobOption is an option of EachJob and EachJobSettled: MaxParallel, Tolerate, TolerateShare,
// Detached, JobTimeout, or an option that every step accepts.
type EachJobOption interface{ eachJobOption(*settings) }

func (o StepOnly) eachJobOption(s *settings)    { o(s) }
func (o SpreadOnly) eachJobOption(s *settings)  { o(s) }
func (o JobStepOnly) eachJobOption(s *settings) { o(s) }
func (o EachOnly) eachJobOption(s *settings)    { o(s) }
func (o JobOption) eachJobOption(s *settings)   { o.jobStepOption(s) }

// EachJob fans out to child workflows: it runs one child job for each item of a list, as ThenJob
// does for one value, and returns their results in item order.
//
//	receipts := sdk.EachJob(orders, Buy, sdk.MaxParallel(5), sdk.Tolerate(2))
//
// At most 1,000 children run at a time, or fewer with MaxParallel. The list may have 100,000 items.
//
// If a child fails, the parent fails and the other children are canceled; a retry of the parent
// resumes those that did not succeed. With Tolerate or TolerateShare, that many children may fail
// or be canceled. They are left out of the result, and a retry does not run them again. Tolerating
// children requires cluster version 5.
func EachJob[In, Out any](in Ref[[]In], w *Workflow[In, Out], opts ...EachJobOption) Ref[[]Out] {
	return Ref[[]Out]{at: addChild(in.at, caller(1), &w.def, dag.StepJobs, applyEachJob(&w.def, opts, false))}
}

// EachJobSettled is EachJob that catches every child's failure, as ThenJobSettled does: each item
// of the result holds either a Value or an Error. Requires cluster version 5.
func EachJobSettled[In, Out any](in Ref[[]In], w *Workflow[In, Out], opts ...EachJobOption) Ref[[]Settled[Out]] {
	return Ref[[]Settled[Out]]{at: addChild(in.at, caller(1), &w.def, dag.StepJobs, applyEachJob(&w.def, opts, true))}
}

//go:noinline
func applyEachJob(w *workflowDef, opts []EachJobOption, settled bool) func(*settings) {
	return func(s *settings) {
		for _, o := range opts {
			o.eachJobOption(s)
		}
		s.options.Settled = settled
		if err := checkList(reflect.SliceOf(w.in)); err != nil {
			s.errs = append(s.errs, err)
		}
		if settled && s.options.Tolerant() {
			s.fail("EachJobSettled does not take Tolerate: it already returns every failure as a value")
		}
		if s.options.RunAll || s.options.Partial() {
			s.fail("RunAll, Need and NeedShare apply to Each, not to child jobs")
		}
	}
}
