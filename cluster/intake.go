package cluster

import (
	"strings"

	"github.com/hashicorp/raft"

	"github.com/fanfold/fanfold/fsm"
)

// A node that cannot write its log ends. Were the disks of most nodes to fill up, nobody could take results any more, or remove jobs to make room.
// So new jobs stop coming in while there is some for that. Those who submit are told to come again, and not that it is refused: a job
// that they repeat may be on its way.

// intakeRetryMS is when a client asks again: room is made by people.
const intakeRetryMS = 2000

// lookAtIntake sees, once a second, whether this node's disk has room for new jobs, and whether most nodes have.
func (n *Node) lookAtIntake() {
	if n.watch.Stalled() != "" {
		return // who asks the disk would hang too
	}
	n.measureDisk()
	var refusal *fsm.Refusal
	if i := n.instance.Load(); i != nil {
		servers, _ := i.members()
		refusal = n.intakeOf(servers)
		n.limit.Store(n.intakeLimitOf(servers))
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
	n.tight.Store(sample != nil && sample.free < sample.reserve)
}

// intakeOf says why no new jobs may come in; nil: they may. Voters that do not answer have no room: the cluster lives by the others.
func (n *Node) intakeOf(servers []raft.Server) *fsm.Refusal {
	var full []string
	voters, roomy := 0, 0
	for _, s := range servers {
		if s.Suffrage != raft.Voter {
			continue
		}
		voters++
		tight, answers := n.tight.Load(), true
		if id := string(s.ID); id != n.cfg.NodeID {
			var one neighbour
			one, answers = n.neighbours.get(id)
			tight = one.tight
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

// refusesJobs is nil while new jobs may come in.
func (n *Node) refusesJobs() *fsm.Refusal {
	r := n.intake.Load()
	if l := n.limit.Load(); r == nil && l != nil && n.logged() > l.logged {
		r = l.refusal
	}
	if r != nil {
		n.rejected.Add(1)
	}
	return r
}
