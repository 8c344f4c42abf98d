package statusview

import (
	"slices"

	"google.golang.org/protobuf/proto"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// Reasons returns an explanation as one list: the task's own reasons, and then those of its chain.
// Each of the latter starts with its workflow and step, and its Job is the job that it is about.
func Reasons(e *apiv1.ExplainTaskResponse) []*apiv1.Reason {
	all := slices.Clone(e.GetReasons())
	for _, b := range e.GetChain() {
		for _, r := range ChainReasons(e, b) {
			r = proto.CloneOf(r)
			r.Text, r.Job = BlockerName(e, b)+": "+r.GetText(), b.GetId()
			if b.GetId() == e.GetId() {
				r.Job = ""
			}
			all = append(all, r)
		}
	}
	return all
}

// BlockerName names a link of an explanation's chain.
func BlockerName(e *apiv1.ExplainTaskResponse, b *apiv1.Blocker) string {
	switch {
	case b.GetId() == e.GetId():
		return "step " + b.GetStep()
	case b.GetWorkflow() == b.GetStep():
		return b.GetWorkflow()
	}
	return b.GetWorkflow() + ", step " + b.GetStep()
}

// ChainReasons returns the reasons of a link that are worth showing: all of them for the cause, and
// otherwise the one that leads to the next link.
func ChainReasons(e *apiv1.ExplainTaskResponse, b *apiv1.Blocker) []*apiv1.Reason {
	chain, reasons := e.GetChain(), b.GetReasons()
	if at := slices.Index(chain, b); at < len(chain)-1 {
		if i := slices.IndexFunc(reasons, func(r *apiv1.Reason) bool { return r.GetJob() == chain[at+1].GetId() }); i >= 0 {
			return reasons[i : i+1]
		}
	}
	return reasons
}
