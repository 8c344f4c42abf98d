package cluster

import (
	"context"
	"time"

	"github.com/hashicorp/raft"

	"github.com/fanfold/fanfold/cluster/internal/logstore"
)

// This file makes failover faster than Raft's own timers, in two cases.
//
// When the leader's host dies, no connection is closed. Raft's followers check for heartbeats at
// random intervals of one to two timeouts, and no node is elected until a majority has checked.
// That takes up to three timeouts, and two more if the last follower lacks entries. Here each
// follower checks as soon as the timeout expires, and repeats its pre-vote to voters whose timeout
// has not expired yet. Raft still makes every decision, including the pre-vote, so an isolated node
// disturbs no other.

const (
	// heartbeatsPerTimeout is the maximum number of heartbeats that Raft sends in one timeout.
	heartbeatsPerTimeout = 10
	// maxPreVoteAttempts is how often a voter is asked in one pre-vote, one heartbeat interval
	// apart.
	maxPreVoteAttempts = 8
	// electionWrites is how many writes of a term or vote an election must have time for: two by
	// the candidate, two by a voter, and a margin.
	electionWrites = 6
)

// watchHeartbeats makes Raft check for the leader's heartbeats as soon as they are overdue, until
// ctx is done.
func (i *instance) watchHeartbeats(ctx context.Context) {
	timeout := i.conf.HeartbeatTimeout
	for wait := timeout; sleep(ctx.Done(), wait); {
		heard := i.raft.LastContact()
		if wait = timeout - time.Since(heard); wait > 0 {
			continue
		}
		wait = timeout
		_, leader := i.raft.LeaderWithID()
		if leader == "" || i.raft.State() != raft.Follower {
			continue
		}
		// Stagger the followers, because simultaneous candidates split the vote. The first waits
		// too, in case this process was the one that paused.
		if !sleep(ctx.Done(), time.Duration(2+3*i.electionRank(leader))*timeout/heartbeatsPerTimeout/2) {
			return
		}
		if !i.raft.LastContact().Equal(heard) {
			wait = 0
			continue
		}
		// Raft checks at once when its timeout is reduced.
		i.reloadConfig(func(c *raft.ReloadableConfig) { c.HeartbeatTimeout++; c.ElectionTimeout++ })
		i.reloadConfig(func(c *raft.ReloadableConfig) {
			c.HeartbeatTimeout--
			c.ElectionTimeout = max(c.ElectionTimeout-1, timeout)
		})
	}
}

// stillCandidate waits one heartbeat interval, and reports whether this node is still collecting
// pre-votes for term.
func (i *instance) stillCandidate(term uint64) bool {
	return sleep(i.down, i.conf.HeartbeatTimeout/heartbeatsPerTimeout) && i.started.Load() && i.raft.State() == raft.Candidate && i.raft.CurrentTerm() < term
}

// adaptElectionTimeout scales the election timeout to the time that the disk took to write a term.
// If votes took longer to write than a candidate waits for them, no node would ever be elected.
func (i *instance) adaptElectionTimeout(took time.Duration) {
	if i.started.Load() {
		i.reloadConfig(func(c *raft.ReloadableConfig) {
			c.ElectionTimeout = max(i.conf.ElectionTimeout, c.HeartbeatTimeout, electionWrites*took)
		})
	}
}

// timedTerms is a stable store that reports how long each write of a term takes.
type timedTerms struct {
	raft.StableStore
	took func(time.Duration)
}

func (s timedTerms) SetUint64(key []byte, value uint64) error {
	began := time.Now()
	err := s.StableStore.SetUint64(key, value)
	if string(key) == logstore.TermKey {
		s.took(time.Since(began))
	}
	return err
}

// sleep waits for d. It reports false if done is closed first.
func sleep(done <-chan struct{}, d time.Duration) bool {
	select {
	case <-done:
		return false
	case <-time.After(d):
		return true
	}
}
