package cluster

import (
	"github.com/hashicorp/raft"

	"github.com/fanfold/fanfold/cluster/internal/api"
	"github.com/fanfold/fanfold/cluster/internal/logstore"
	"github.com/fanfold/fanfold/cluster/internal/transport"
)

// Status is what this node knows about the cluster and itself.
type Status = api.Status

// NodeStatus is a member, as the answering node sees it.
type NodeStatus = api.NodeStatus

// Status returns this node's view of the cluster. It never waits, and needs no leader.
func (n *Node) Status() Status {
	applied, _ := n.replica.Machine().Applied()
	s := Status{
		ClusterID: n.ClusterID(), NodeID: n.cfg.NodeID, Version: n.cfg.Version,
		AppliedIndex: applied, FlushedIndex: n.replica.Machine().Flushed().Index,
		ClusterVersion: n.replica.Machine().Version(), NewestVersion: n.cfg.maxVersion, MinVersion: n.cfg.minVersion,
		Process: n.process, Advertised: string(n.self), Founders: n.bootstrapPeerList(),
		DiskFull: n.disk.Low(), BackedUpIndex: n.backedUp.Load(), BackupFollows: n.backupActive.Load(),
		GivingWay:       n.throttledNamespaces(),
		BootstrapsAlone: len(n.seedAddresses()) == 0, ClaimedBy: n.claimedBy(), Blocked: n.blocked(),
	}
	if absent := n.absentPeers.Load(); absent != nil {
		s.AbsentFounders = *absent
	}
	s.Disk = n.diskStatus()
	s.RestorePaused = n.replica.Machine().RestorePaused()
	s.Restorable = n.restorable.Report(n.now())
	s.CertificateExpires, s.SnapshotTooLarge = n.secure.Expires(), n.replica.SnapshotTooLarge.Load()
	s.Load.Streams, s.Load.MaxStreams, s.Load.RejectedStreams = n.streams.Usage()
	s.Load.ShedRequests = n.memory.Shed()
	s.Disk.SyncTime = n.timedLog.Median()
	s.Disk.Slow = s.Disk.SyncTime >= logstore.SlowSync
	if incidents := n.applyingIncidents.Load(); incidents != nil {
		s.LastIncidents = *incidents
	}
	s.DivergedIndex = n.divergedAt()
	s.VerifiedIndex, s.DisputedIndex = n.checks.results()
	s.ClockMS = n.cfg.Now().UnixMilli()
	if nowMS, wallMS, known := n.clock.Times(); known {
		s.ElapsedMS, s.WallMS = nowMS, wallMS
	}
	i := n.instance.Load()
	if i == nil {
		return s
	}
	s.Term = i.raft.CurrentTerm() // first, so that a node that is deposed now does not seem to lead the next term
	leaderAddress, leader := i.raft.LeaderWithID()
	if s.Blocked != "" {
		leaderAddress, leader = "", ""
	}
	_, s.LeaderAddress = transport.SplitAddress(leaderAddress)
	s.LeaderID = string(leader)
	s.CommitIndex = i.raft.CommitIndex()
	s.FirstLogIndex, _ = n.logs.FirstIndex()
	s.LastLogIndex, _ = n.logs.LastIndex()
	s.LogBytes = n.logs.Size.Appended()
	leads := i.raft.State() == raft.Leader
	s.Advertised = string(i.transport.LocalAddr())
	servers, index := i.members()
	s.MembersIndex = index
	maxLead, ahead := n.peers.maxLead(), n.clocksAhead()
	for _, server := range servers {
		node := NodeStatus{ID: string(server.ID), Voter: server.Suffrage == raft.Voter, Leader: server.ID == leader}
		node.RaftAddress, node.APIAddress = transport.SplitAddress(server.Address)
		self := node.ID == n.cfg.NodeID
		if self {
			node.Reachable = !leads || !n.handover.uncallable.Load()
			node.AppliedIndex, node.Behind = applied, uint64(maxLead)
			node.NewestVersion = n.cfg.maxVersion
			node.Stalled = n.ownLag()
		} else {
			peer, fresh := n.peers.get(node.ID)
			switch {
			case leads:
				node.Reachable = i.followers.Reachable(server.ID) && !n.peers.silent(node.ID) && !peer.cutOffIn(s.Term)
			case node.Leader: // its heartbeats arrive
				node.Reachable = !n.peers.silent(node.ID)
			case leader != "": // a follower that knows no leader is cut off from this one
				node.Reachable = fresh && peer.leader != ""
			default:
				node.Reachable = fresh
			}
			if fresh {
				node.AppliedIndex, node.Behind = peer.applied, uint64(max(0, maxLead-peer.lead))
				node.NewestVersion = peer.maxVersion
			}
			if fresh || node.Reachable {
				node.Stalled = n.peerLag(node.ID)
			}
		}
		node.ClockAhead = ahead[node.ID]
		s.Nodes = append(s.Nodes, node)
	}
	return s
}

func (n *Node) throttledNamespaces() []string {
	if e := n.leading.Load(); e != nil {
		return e.GivingWay()
	}
	return nil
}
