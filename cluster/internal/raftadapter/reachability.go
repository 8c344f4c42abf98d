package raftadapter

import (
	"sync"

	"github.com/hashicorp/raft"
)

// Reachability tracks which followers did not answer the leader's last heartbeat.
//
// Raft's own observations of heartbeats name no term, and come from goroutines that outlive theirs.
// A call of an earlier term that times out would mark a follower as lost for all of the current
// one.
type Reachability struct {
	term func() uint64

	mu   sync.Mutex
	lost map[raft.ServerID]uint64 // the term of the heartbeat that failed
}

// NewReachability returns a tracker to which all followers are reachable. term returns the node's
// current term.
func NewReachability(term func() uint64) *Reachability {
	return &Reachability{term: term, lost: map[raft.ServerID]uint64{}}
}

// Record notes the outcome of a heartbeat that was sent in a term.
func (p *Reachability) Record(id raft.ServerID, term uint64, answered bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case term < p.lost[id]:
	case answered:
		delete(p.lost, id)
	default:
		p.lost[id] = term
	}
}

// Reachable reports false if the last heartbeat of the current term to a follower failed.
func (p *Reachability) Reachable(id raft.ServerID) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	term, lost := p.lost[id]
	return !lost || term != p.term()
}
