package cluster

import (
	"context"
	"sync"

	"github.com/hashicorp/raft"

	"github.com/fanfold/fanfold/cluster/api"
	"github.com/fanfold/fanfold/cluster/internal/transport"
	"github.com/fanfold/fanfold/fsm"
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
		ClusterVersion: n.replica.Machine().Version(), NewestVersion: n.cfg.maxVersion,
		Process: n.process, Advertised: string(n.self), Founders: n.bootstrapPeerList(), DiskFull: n.diskLow.Load(), BackedUpIndex: n.backedUp.Load(), BackupFollows: n.backupActive.Load(), GivingWay: n.throttledNamespaces(),
	}
	if absent := n.absentPeers.Load(); absent != nil {
		s.AbsentFounders = *absent
	}
	s.Disk = n.diskStatus()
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
	leaderAddress, leader := i.raft.LeaderWithID()
	_, s.LeaderAddress = transport.SplitAddress(leaderAddress)
	s.LeaderID = string(leader)
	s.Term, s.CommitIndex = i.raft.CurrentTerm(), i.raft.CommitIndex()
	s.FirstLogIndex, _ = n.logs.FirstIndex()
	s.LastLogIndex, _ = n.logs.LastIndex()
	s.LogBytes = n.logs.Size.Appended()
	leads := i.raft.State() == raft.Leader
	s.Advertised = string(i.transport.LocalAddr())
	servers, index := i.members()
	s.MembersIndex = index
	first, ahead := n.peers.maxLead(), n.clocksAhead()
	for _, server := range servers {
		node := NodeStatus{ID: string(server.ID), Voter: server.Suffrage == raft.Voter, Leader: server.ID == leader}
		node.RaftAddress, node.APIAddress = transport.SplitAddress(server.Address)
		self := node.ID == n.cfg.NodeID
		if self {
			node.Reachable, node.AppliedIndex, node.Behind, node.NewestVersion = true, applied, uint64(first), n.cfg.maxVersion
		} else {
			one, answers := n.peers.get(node.ID)
			node.Reachable = node.Leader || answers && !leads || leads && i.followers.Reachable(server.ID)
			if answers {
				node.AppliedIndex, node.Behind, node.NewestVersion = one.applied, uint64(max(0, first-one.lead)), one.maxVersion
			}
		}
		node.ClockAhead = ahead[node.ID]
		s.Nodes = append(s.Nodes, node)
	}
	return s
}

// keptHashes is how many state hashes a node remembers.
const keptHashes = 64

// recentHashes holds this replica's newest state hashes, by log index.
type recentHashes struct {
	mu      sync.Mutex
	known   map[uint64]string
	order   []uint64
	changed chan struct{} // closed when the next hash is added
}

func (h *recentHashes) add(r fsm.HashResult) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.known == nil {
		h.known = map[uint64]string{}
	}
	if _, again := h.known[r.Index]; !again {
		h.order = append(h.order, r.Index)
	}
	h.known[r.Index] = r.Hash
	if len(h.order) > keptHashes {
		delete(h.known, h.order[0])
		h.order = h.order[1:]
	}
	if h.changed != nil {
		close(h.changed)
		h.changed = nil
	}
}

// get returns the hash at index, or a channel that is closed when there is a new one.
func (h *recentHashes) get(index uint64) (hash string, known bool, changed <-chan struct{}) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.changed == nil {
		h.changed = make(chan struct{})
	}
	hash, known = h.known[index]
	return hash, known, h.changed
}

// NodeHash returns the hash of this node's state that a HashState command requested at index. It
// waits until the hash is computed or ctx is done. The last 64 hashes are kept.
func (n *Node) NodeHash(ctx context.Context, index uint64) (hash string, known bool) {
	for {
		hash, known, changed := n.hashes.get(index)
		if known {
			return hash, true
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return "", false
		}
	}
}

func (n *Node) throttledNamespaces() []string {
	if e := n.leading.Load(); e != nil {
		return e.GivingWay()
	}
	return nil
}

// noteBackup records a request of a continuous backup, and the index that it confirms unless 0.
func (n *Node) noteBackup(index uint64) {
	if n.backupActive.Store(true); index > 0 {
		n.backedUp.Store(index)
	}
}
