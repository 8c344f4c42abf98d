package main

import (
	"fmt"

	"github.com/fanfold/fanfold/sdk/api/v1"
)

// examineStateChecks reports what a node's comparisons of state hashes have found. It reports
// nothing for a node that has not compared any yet.
func examineStateChecks(s *apiv1.ClusterStatusResponse) []finding {
	about := "state of " + s.GetNodeId()
	switch {
	case s.GetDivergedIndex() != 0:
		return []finding{{about, bad, fmt.Sprintf("differs from the majority's at log index %d", s.GetDivergedIndex()),
			"stop the node, move its data directory aside (keep it for a bug report), and start it with the same command"}}
	case s.GetDisputedIndex() != 0:
		return []finding{{about, bad, fmt.Sprintf("differs from another voter's at log index %d, and no majority agrees", s.GetDisputedIndex()),
			"start any voter that is down; see docs/alerts.md#fanfoldstatemismatch"}}
	case s.GetVerifiedIndex() != 0:
		return []finding{{about, fine, fmt.Sprintf("matched the majority's in the check at log index %d", s.GetVerifiedIndex()), ""}}
	}
	return nil
}
