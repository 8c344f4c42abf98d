package cluster

import (
	"cmp"
	"math"
	"slices"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/raft"

	"github.com/fanfold/fanfold/cluster/api"
	"github.com/fanfold/fanfold/fsm"
)

// Nodes measure their disks and ask each other once a second, and a small disk fills in less. So the
// leader also counts the bytes that it appends, and rejects new jobs as soon as they could have used
// up the headroom that was last reported.

// diskBytesPerLogByte is what an entry can take on disk: once in the log and once in the state.
const diskBytesPerLogByte = 2

// reserveOf is the free space below which a node has no room for new jobs. It is for the log, the
// memtables, compactions and the results of running jobs, so a small disk needs a larger share.
func reserveOf(disk vfs.DiskUsage) uint64 {
	return max(min(1<<30, disk.TotalBytes/10), min(512<<20, disk.TotalBytes/4))
}

// diskSample is one measurement of a node's disk.
type diskSample struct {
	free, reserve uint64
	logged        uint64 // bytes that this node had appended to its log at that time
}

// fullAt is the count of appended bytes at which the disk may have reached its reserve.
func (d *diskSample) fullAt() uint64 {
	if d == nil {
		return math.MaxUint64
	}
	return d.logged + (d.free-min(d.reserve, d.free))/diskBytesPerLogByte
}

// logged counts the bytes appended since this process started.
func (n *Node) logged() uint64 {
	if n.instance.Load() == nil { // the counter is created with the first instance
		return 0
	}
	return n.logs.Size.Appended()
}

// intakeLimit rejects new jobs once the count of appended bytes is past logged.
type intakeLimit struct {
	logged  uint64
	refusal *fsm.Refusal
}

// intakeLimitOf finds the point at which fewer than a majority of the voters are sure to have room.
func (n *Node) intakeLimitOf(servers []raft.Server) *intakeLimit {
	type voter struct {
		id     string
		fullAt uint64
	}
	var answering []voter
	voters := 0
	for _, s := range servers {
		if s.Suffrage != raft.Voter {
			continue
		}
		voters++
		if id := string(s.ID); id == n.cfg.NodeID {
			answering = append(answering, voter{id, n.disk.Load().fullAt()})
		} else if one, answers := n.peers.get(id); answers {
			answering = append(answering, voter{id, one.disk.fullAt()})
		}
	}
	if len(answering) == 0 {
		return nil
	}
	slices.SortStableFunc(answering, func(a, b voter) int { return cmp.Compare(b.fullAt, a.fullAt) })
	losing := answering[min(voters/2, len(answering)-1):]
	var ids []string
	for _, v := range losing {
		ids = append(ids, v.id)
	}
	slices.Sort(ids)
	return &intakeLimit{logged: losing[0].fullAt, refusal: lowOnSpace(ids)}
}

// diskStatus reports the last measurement, less what may have been written since.
func (n *Node) diskStatus() api.DiskStatus {
	s := api.DiskStatus{Rejected: n.rejected.Load()}
	s.StateBytes, s.KeptBytes = n.replica.Machine().Usage()
	if r := n.intake.Load(); r != nil {
		s.Rejecting = r.Message
	}
	if d := n.disk.Load(); d != nil {
		since := diskBytesPerLogByte * (max(n.logged(), d.logged) - d.logged)
		s.FreeBytes, s.ReservedBytes = d.free-min(since, d.free), d.reserve
	}
	return s
}
