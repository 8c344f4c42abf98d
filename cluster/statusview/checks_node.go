package statusview

import (
	"fmt"
	"time"

	"github.com/fanfold/fanfold/cluster/internal/humanize"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// secondCluster reports a member that would start a second cluster after the loss of its disk, and a node
// that seems to be a second cluster.
func secondCluster(s *apiv1.ClusterStatusResponse) []Check {
	c := Check{About: "bootstrap of " + s.GetNodeId()}
	switch g := s.GetSafeguards(); {
	case g.GetBlocked() != "":
		c.Result = Fail
		c.Title = "Node " + s.GetNodeId() + " is blocked by another cluster"
		c.Says = "it does not serve, because another cluster answers for its peers"
		c.Next = g.GetBlocked() + "; see docs/backup.md#a-restored-node-is-blocked"
	case g.GetClaimedBy() != "":
		c.Result = Fail
		c.Title = "Node " + s.GetNodeId() + " has started a second cluster"
		c.Says = "it has started a cluster of its own, but cluster " + g.GetClaimedBy() + " calls it as a member"
		c.Next = "if it has lost its disk, stop it, move its data directory aside, and start it with --join; " +
			"see docs/troubleshooting.md#two-clusters"
	case g.GetBootstrapsAlone() && len(s.GetNodes()) > 1:
		c.Result = Warn
		c.Title = "Node " + s.GetNodeId() + " would not rejoin after losing its disk"
		c.Says = "it has no other node in --peers or --join, so with an empty directory it starts a second cluster"
		c.Next = "restart it with all members in --peers"
	default:
		return nil
	}
	return []Check{c}
}

// stateHashes reports what a node's comparisons of state hashes have found. It reports nothing for
// a node that has not compared any yet.
func stateHashes(s *apiv1.ClusterStatusResponse) []Check {
	about, title := "state of "+s.GetNodeId(), "The state of node "+s.GetNodeId()+" differs"
	switch {
	case s.GetDivergedIndex() != 0:
		return []Check{{about, Fail, title, fmt.Sprintf("differs from the majority's at log index %d", s.GetDivergedIndex()),
			"stop the node, move its data directory aside (keep it for a bug report), and start it with " +
				"--peers or --join"}}
	case s.GetDisputedIndex() != 0:
		return []Check{{about, Fail, title, fmt.Sprintf("differs from another voter's at log index %d, and no majority agrees", s.GetDisputedIndex()),
			"start any voter that is down; see docs/alerts.md#fanfoldstatemismatch"}}
	case s.GetVerifiedIndex() != 0:
		return []Check{{About: about, Result: Pass, Says: fmt.Sprintf("matched the majority's in the check at log index %d", s.GetVerifiedIndex())}}
	}
	return nil
}

// A node keeps its state within stateFactor times the stored jobs, plus stateAllowance.
const stateFactor, stateAllowance = 3, 512 << 20

// nodeDisk compares a node's disk use with the jobs that it keeps. It reports nothing for a node
// that did not respond, or whose binary does not report its disk.
func nodeDisk(s *apiv1.ClusterStatusResponse) []Check {
	d := s.GetDisk()
	if d == nil {
		return nil
	}
	c := Check{About: "disk of " + s.GetNodeId(), Result: Pass, Says: "free space is unknown"}
	if d.GetReservedBytes() > 0 {
		c.Says = humanize.Bytes(d.GetFreeBytes()) + " free"
	}
	if d.GetStateBytes() > 0 {
		c.Says += fmt.Sprintf("; the state takes %s for %s of jobs", humanize.Bytes(d.GetStateBytes()), humanize.Bytes(d.GetKeptBytes()))
	}
	switch {
	case s.GetSnapshotTooLarge():
		c.Result, c.Title = Warn, "Node "+s.GetNodeId()+" has no room to catch up"
		c.Next = "the leader's state does not fit beside this node's own: enlarge the disk, or " + rejoin
	case s.GetDiskFull():
		c.Result, c.Title = Warn, "The disk of node "+s.GetNodeId()+" is nearly full"
		c.Next = "new jobs need " + humanize.Bytes(d.GetReservedBytes()) + " free: enlarge the disk, or " + freeSpace(s)
	case d.GetStateBytes() > stateFactor*d.GetKeptBytes()+stateAllowance:
		c.Result, c.Title = Warn, "Node "+s.GetNodeId()+" uses more disk space than its jobs need"
		c.Next = "normal for two minutes after a purge; otherwise see docs/operations.md#disk-space"
	}
	return []Check{c}
}

// nodeSync reports how long a node's recent writes to its log took. It reports nothing for a node
// that has written too little, or whose binary does not measure that.
func nodeSync(s *apiv1.ClusterStatusResponse) []Check {
	took := time.Duration(s.GetDisk().GetSyncMicros()) * time.Microsecond
	if took == 0 {
		return nil
	}
	c := Check{About: "fsync of " + s.GetNodeId(), Result: Pass, Says: fmt.Sprintf("median %v", took.Round(10*time.Microsecond))}
	if s.GetDisk().GetSlow() {
		c.Result, c.Title = Warn, "The disk of node "+s.GetNodeId()+" is slow"
		c.Next = "this slow disk delays writes when another node is down or this one leads: repair or replace it"
		if s.GetLeaderId() == s.GetNodeId() {
			c.Next = "it leads, so every write waits for this slow disk: run fanfold cluster transfer"
		}
	}
	return []Check{c}
}

// streams reports a node that is near its limit on streams and long polls. One kind of caller is
// rejected from seven eighths of the limit.
func streams(s *apiv1.ClusterStatusResponse) []Check {
	n := s.GetConnections()
	if n.GetOpen() <= n.GetLimit()/4*3 {
		return nil
	}
	c := Check{"streams of " + s.GetNodeId(), Warn, "Node " + s.GetNodeId() + " is near its limit on connections",
		fmt.Sprintf("%d workers and waiting clients, of at most %d; %d were rejected", n.GetOpen(), n.GetLimit(), n.GetRefused()),
		"run fewer workers with more slots, or raise the nodes' limits on open files and memory"}
	if n.GetRefused() > 0 {
		c.Result = Fail
	}
	return []Check{c}
}
