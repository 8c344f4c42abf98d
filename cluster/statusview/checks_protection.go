package statusview

import (
	"cmp"
	"fmt"
	"time"

	"github.com/fanfold/fanfold/cluster/internal/humanize"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// FailuresTolerated returns how many more voters can fail before the cluster stops. It counts the
// members itself, so it also works on the status of an older node.
func FailuresTolerated(s *apiv1.ClusterStatusResponse) uint32 {
	if s.GetLeaderId() == "" { // nodes that have lost their disks are reachable too
		return 0
	}
	available, _, voters := countVoters(s)
	return uint32(max(0, available-(voters/2+1)))
}

func countVoters(s *apiv1.ClusterStatusResponse) (available, lagging, voters int) {
	for _, n := range s.GetNodes() {
		if !n.GetVoter() {
			continue
		}
		voters++
		switch {
		case !n.GetReachable():
		case lags(n):
			lagging++
		default:
			available++
		}
	}
	return available, lagging, voters
}

// Protection describes the failures that the cluster tolerates, and the time until which it can be
// restored. A check has no Result if there is nothing to judge, or if another check reports it.
func Protection(s *apiv1.ClusterStatusResponse) (failures, backup Check) {
	return failuresTolerated(s), restorableUntil(s)
}

// protection returns the checks of Protection that have a result.
func protection(s *apiv1.ClusterStatusResponse) (all []Check) {
	for _, c := range []Check{failuresTolerated(s), restorableUntil(s)} {
		if c.Result != "" {
			all = append(all, c)
		}
	}
	return all
}

func failuresTolerated(s *apiv1.ClusterStatusResponse) Check {
	available, lagging, voters := countVoters(s)
	tolerated := FailuresTolerated(s)
	// A follower may be the one that is cut off, so its bad news is not the cluster's.
	caveat := ""
	if s.GetLeaderId() != s.GetNodeId() && (available < voters || s.GetLeaderId() == "") {
		caveat = " as far as " + s.GetNodeId() + " can tell"
	}
	behind := ""
	if lagging > 0 { // they still vote, so fewer available voters than a majority need not be an outage
		behind = fmt.Sprintf(" (%d more running, but lagging)", lagging)
	}
	c := Check{
		About: "quorum", Result: Pass,
		Says: fmt.Sprintf("%s tolerated: %d of %d voters are available%s%s",
			humanize.Plural(uint64(tolerated), "failure"), available, voters, behind, caveat),
	}
	switch {
	case s.GetLeaderId() == "":
		c.Result = ""
		c.Says = "0 failures tolerated" + caveat + ": it knows no leader"
	case available+lagging <= voters/2:
		c.Result = ""
	case voters == 1:
		c.Says = "0 failures tolerated: the cluster has a single voter"
	case tolerated == 0:
		c.Result = Warn
		c.Title = "The cluster has no voter to spare"
		c.Says += ", and one more failure stops the cluster"
		c.Next = "restart or evict no node until the others are back or removed"
		if available == voters {
			c.Next = "add a third node: start it with an empty data directory and --join"
		}
	}
	return c
}

// maxBackupLag is how far a continuous backup may be behind.
const maxBackupLag = time.Minute

func restorableUntil(s *apiv1.ClusterStatusResponse) Check {
	const advice = "read the output of fanfold backup --follow; if you have stopped it permanently, " +
		"this warning ends after two days; see docs/alerts.md#fanfoldbackupbehind"
	c := Check{About: "continuous backup"}
	switch p := s.GetProtection(); {
	case p == nil:
		c.Says = "unknown: this node runs an older release"
	case p.GetBackupBrokenMs() != 0:
		c.Result = Warn
		c.Title = "The continuous backup does not protect the cluster"
		c.Says = "unprotected: its destination is missing or damaged, or its full backup is unfinished or under 10 s old"
		c.Next = advice
	case p.GetRestorableUntilMs() == 0:
		c.Says = "unknown: none has reported"
	default:
		until := time.UnixMilli(p.GetRestorableUntilMs()).UTC()
		lag := time.UnixMilli(cmp.Or(s.GetWallMs(), s.GetNowMs())).Sub(until)
		c.Result = Pass
		c.Says = fmt.Sprintf("restorable until %s (%s ago)", until.Format(time.RFC3339), humanize.Duration(lag))
		if lag > maxBackupLag {
			c.Result = Warn
			c.Title = "The continuous backup is behind"
			c.Next = advice
		}
	}
	return c
}
