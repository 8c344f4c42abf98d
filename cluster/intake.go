package cluster

import (
	"strings"

	"github.com/hashicorp/raft"

	"github.com/fanfold/fanfold/fsm"
)

// A node that cannot write its log stops. If the disks of a majority filled up, the cluster could
// neither record results nor purge jobs to free space. So it rejects new jobs while there is still
// room for both. The rejection is retryable rather than final, because a repeated submission may
// already be in the log.

// intakeRetryMS is the retry delay suggested to clients. It is long because freeing space takes an
// operator.
const intakeRetryMS = 2000

// checkIntake measures this node's disk, and decides whether a majority has room for new jobs. It
// runs once a second.
func (n *Node) checkIntake() {
	if n.watch.Stalled() != "" {
		return // querying a stalled disk would hang too
	}
	n.measureDisk()
	var refusal *fsm.Refusal
	if i := n.instance.Load(); i != nil {
		servers, _ := i.members()
		refusal = n.intakeRefusal(servers)
		n.intakeLimit.Store(n.intakeLimitOf(servers))
	}
	if before := n.intake.Swap(refusal); (before == nil) != (refusal == nil) {
		if refusal != nil {
			n.logger.Warn(refusal.Message)
		} else {
			n.logger.Info("a majority of the nodes have disk space again; accepting new jobs")
		}
	}
}

func (n *Node) measureDisk() {
	var sample *diskSample
	logged := n.logged()
	if disk, err := n.cfg.FS.GetDiskUsage(n.cfg.DataDir); err == nil {
		sample = &diskSample{free: disk.AvailBytes, reserve: reserveOf(disk), logged: logged}
	}
	n.disk.Store(sample)
	n.diskLow.Store(sample != nil && sample.free < sample.reserve)
}

// intakeRefusal returns the reason to reject new jobs, or nil. Unreachable voters do not count as
// having room, because the quorum depends on the others.
func (n *Node) intakeRefusal(servers []raft.Server) *fsm.Refusal {
	var full []string
	voters, roomy := 0, 0
	for _, s := range servers {
		if s.Suffrage != raft.Voter {
			continue
		}
		voters++
		tight, answers := n.diskLow.Load(), true
		if id := string(s.ID); id != n.cfg.NodeID {
			var one peerStatus
			one, answers = n.peers.get(id)
			tight = one.diskLow
		}
		switch {
		case answers && tight:
			full = append(full, string(s.ID))
		case answers:
			roomy++
		}
	}
	if len(full) == 0 || roomy > voters/2 {
		return nil
	}
	return lowOnSpace(full)
}

func lowOnSpace(full []string) *fsm.Refusal {
	r := fsm.Refusal{Code: fsm.CodeOverloaded, RetryAfterMS: intakeRetryMS}
	r.Message = "new jobs are rejected because too many nodes are low on disk space (" + strings.Join(full, ", ") + "): make room on their disks; existing jobs keep running"
	return &r
}

// rejectNewJobs returns the reason to reject a submission and counts it, or returns nil.
func (n *Node) rejectNewJobs() *fsm.Refusal {
	r := n.intake.Load()
	if l := n.intakeLimit.Load(); r == nil && l != nil && n.logged() > l.logged {
		r = l.refusal
	}
	if r != nil {
		n.rejected.Add(1)
	}
	return r
}
