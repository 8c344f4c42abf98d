// Package raftadapter adds to hashicorp/raft what a node needs and the library lacks: a safe
// leadership check for reads (Rounds), the reachability of followers (Reachability), calls to
// members whose configured addresses are stale (AddressOverrides), and logging to slog (NewLogger).
//
// All its types are safe for concurrent use, because Raft calls them from its own goroutines.
package raftadapter

import (
	"sync"
	"sync/atomic"

	"github.com/hashicorp/raft"
)

// Rounds tells a leader which followers have answered a message sent after a given moment. It is
// the leadership check of Raft's read index protocol.
//
// Raft's own VerifyLeader accepts any response that arrives after the call, even to a heartbeat
// sent before it. The follower may have sent that response before it learned of a new leader:
// during a leadership transfer, while this process was suspended with old responses in its sockets,
// or while the host slept, which no clock of the process need show. In contrast, a response to a
// message sent after the call proves by its term alone that no other node led before the call. This
// needs no clock and no extra messages, because VerifyLeader triggers heartbeats at once.
type Rounds struct {
	now atomic.Uint64 // the round to which messages sent now belong

	mu    sync.Mutex // guards what follows
	acks  map[raft.ServerID]Ack
	moved chan struct{} // closed when an ack of a newer round arrives
}

// Ack says that a follower knew of no term later than Term when it answered a message of Round.
type Ack struct{ Term, Round uint64 }

// NewRounds returns a tracker that has seen no acks.
func NewRounds() *Rounds {
	return &Rounds{acks: map[raft.ServerID]Ack{}, moved: make(chan struct{})}
}

// Begin starts a new round and returns its number.
func (r *Rounds) Begin() uint64 { return r.now.Add(1) }

// Current returns the current round. Call it before sending a message.
func (r *Rounds) Current() uint64 { return r.now.Load() }

// Record notes that a follower answered a message of the given term and round with the same term.
func (r *Rounds) Record(by raft.ServerID, a Ack) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if was := r.acks[by]; was.Term > a.Term || (was.Term == a.Term && was.Round >= a.Round) {
		return
	}
	r.acks[by] = a
	close(r.moved)
	r.moved = make(chan struct{})
}

// Confirm reports whether a majority of the voters, including self, have answered in the given
// round or a later one of the same term. If not, moved is closed when the result may have changed.
func (r *Rounds) Confirm(self raft.ServerID, servers []raft.Server, since Ack) (confirmed bool, moved <-chan struct{}) {
	r.mu.Lock()
	defer r.mu.Unlock()
	voters, votes := 0, 0
	for _, s := range servers {
		if s.Suffrage != raft.Voter {
			continue
		}
		voters++
		if a := r.acks[s.ID]; s.ID == self || (a.Term == since.Term && a.Round >= since.Round) {
			votes++
		}
	}
	return 2*votes > voters, r.moved
}
