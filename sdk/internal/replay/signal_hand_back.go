package replay

import apiv1 "github.com/fanfold/fanfold/sdk/api/v1"

// setAsideVersion is the cluster version from which a signal can be handed back.
const setAsideVersion = 12

// mayHandBack reports whether the cluster can take back the value of e, the function's last entry.
func (x *Execution) mayHandBack(e *Entry) bool {
	return e.kind != kindReply && x.host().ClusterVersion() >= setAsideVersion
}

// handBack returns a signal that does not decode, and suspends the function until its wait for
// cases ends in another way. It does not return: the failed decoding may have changed the
// function's variables.
func (x *Execution) handBack(e *Entry, cases []*apiv1.JournalCase, why error) {
	if e.skippable { // the function had gone on from it before a repair
		x.passOver(e, "cannot decode it: "+why.Error())
	}
	w := &apiv1.JournalWrite{Suspend: true, Await: []uint64{e.number}, SignalWindow: x.signalWindow()}
	w.UndecodableSignal = x.host().Describe(why).Error.Message
	if e.kind == kindFirst || len(cases) > 1 { // the cluster has kept only the winner
		w.MoreCases = cases
	}
	x.write(w)
	x.halt(Outcome{Suspended: true})
}
