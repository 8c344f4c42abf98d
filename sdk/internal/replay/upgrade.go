package replay

import (
	"bytes"
	"fmt"
)

// versionUndoUncertain is the cluster version that has that option of a step.
const versionUndoUncertain = 9

// holdUntilVersion holds the job if the cluster lacks a feature. Workers are usually deployed before
// an upgrade is finished, and a rejection would stay in the journal as the operation's outcome.
func (x *Execution) holdUntilVersion(version uint32, feature string) {
	if x.dry == nil && x.host().ClusterVersion() < version {
		err := fmt.Errorf("%s needs cluster version %d: run `fanfold cluster upgrade finish`", feature, version)
		x.halt(Outcome{Err: &HeldError{x.reached.Load() + 1, err}})
	}
}

// holdIfGraphIsNewer is holdUntilVersion for the graph of a call, with those of its child jobs.
func (x *Execution) holdIfGraphIsNewer(graph []byte) {
	if bytes.Contains(graph, []byte(`"undo_uncertain":`)) {
		x.holdUntilVersion(versionUndoUncertain, "sdk.UndoUncertain")
	}
}
