package raftadapter

import (
	"sync"

	"github.com/hashicorp/raft"
)

// Reachability tracks which followers did not answer the leader's last heartbeat.
type Reachability struct {
	mu   sync.Mutex
	lost map[raft.ServerID]bool
}

// ObservePeers starts tracking the followers of a Raft instance. Raft calls the filter in its own
// goroutines, and no channel is involved, so nothing can block Raft.
func ObservePeers(r *raft.Raft) *Reachability {
	p := &Reachability{lost: map[raft.ServerID]bool{}}
	r.RegisterObserver(raft.NewObserver(nil, false, func(o *raft.Observation) bool {
		p.mu.Lock()
		defer p.mu.Unlock()
		switch seen := o.Data.(type) {
		case raft.FailedHeartbeatObservation:
			p.lost[seen.PeerID] = true
		case raft.ResumedHeartbeatObservation:
			delete(p.lost, seen.PeerID)
		case raft.PeerObservation:
			delete(p.lost, seen.Peer.ID)
		}
		return false
	}))
	return p
}

// Reachable reports false if the last heartbeat to a follower failed.
func (p *Reachability) Reachable(id raft.ServerID) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return !p.lost[id]
}
