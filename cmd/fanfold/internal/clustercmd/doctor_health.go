package clustercmd

import (
	"fmt"
	"time"

	"github.com/fanfold/fanfold/sdk/api/v1"
)

// CheckNodeSync reports how long a node's recent writes to its log took. It reports nothing for a
// node that has written too little, or whose binary does not measure that.
func CheckNodeSync(s *apiv1.ClusterStatusResponse) []Finding {
	took := time.Duration(s.GetDisk().GetSyncMicros()) * time.Microsecond
	if took == 0 {
		return nil
	}
	f := Finding{About: "fsync of " + s.GetNodeId(), Result: Pass, Says: fmt.Sprintf("median %v", took.Round(10*time.Microsecond))}
	switch {
	case !s.GetDisk().GetSlow():
	case s.GetLeaderId() == s.GetNodeId():
		f.Result, f.Next = Warn, "it leads, so every write waits for this slow disk: run fanfold cluster transfer"
	default:
		f.Result, f.Next = Warn, "this slow disk delays writes when another node is down or this one leads: repair or replace it"
	}
	return []Finding{f}
}

// CheckQuorum reports a cluster that has lost as many voters as it can.
func CheckQuorum(s *apiv1.ClusterStatusResponse) []Finding {
	reached, voters := 0, 0
	for _, n := range s.GetNodes() {
		if n.GetVoter() {
			voters++
		}
		if n.GetVoter() && n.GetReachable() {
			reached++
		}
	}
	if reached == voters || reached != voters/2+1 {
		return nil
	}
	return []Finding{{"quorum", Warn, fmt.Sprintf("%d of %d voters are reachable, and one more failure stops the cluster", reached, voters),
		"restart or evict no node until the others are back or removed"}}
}
