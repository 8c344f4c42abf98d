package cluster

import (
	"context"
	"time"

	"github.com/hashicorp/raft"

	"github.com/fanfold/fanfold/cluster/internal/logstore"
)

// A leader whose machine dies closes nothing. Raft's followers look for its heartbeats at random moments, one to two timeouts apart, and
// nobody is elected before most of them have looked: up to three timeouts, and two more when the last one lacks entries. Here each
// looks when the timeout is over, and asks again who was not that far. All that decides stays Raft's, the pre-vote too: a node that is
// cut off by itself disturbs nobody.

const (
	// beats is how many heartbeats Raft sends in one timeout, at most.
	beats = 10
	// canvasses is how often a voter is asked in one pre-vote, a heartbeat apart.
	canvasses = 8
	// electionWrites is how many writes of a term or vote an election is given time for: two of the candidate, two of a voter, and reserve.
	electionWrites = 6
)

// missLeader has Raft look for the leader's heartbeats as soon as they are overdue, until ctx is done.
func (i *instance) missLeader(ctx context.Context) {
	timeout := i.conf.HeartbeatTimeout
	for wait := timeout; rest(ctx.Done(), wait); {
		heard := i.raft.LastContact()
		if wait = timeout - time.Since(heard); wait > 0 {
			continue
		}
		wait = timeout
		_, leader := i.raft.LeaderWithID()
		if leader == "" || i.raft.State() != raft.Follower {
			continue
		}
		// In turn, for two who stand at once split the votes. The first waits too: it may be this process that has stood still.
		if !rest(ctx.Done(), time.Duration(2+3*i.turnAfter(leader))*timeout/beats/2) {
			return
		}
		if !i.raft.LastContact().Equal(heard) {
			wait = 0
			continue
		}
		// Raft looks at once when its timeout has become shorter.
		i.tune(func(c *raft.ReloadableConfig) { c.HeartbeatTimeout++; c.ElectionTimeout++ })
		i.tune(func(c *raft.ReloadableConfig) {
			c.HeartbeatTimeout--
			c.ElectionTimeout = max(c.ElectionTimeout-1, timeout)
		})
	}
}

// standsOn waits for a heartbeat's time, and reports whether this node still asks for pre-votes for a term.
func (i *instance) standsOn(term uint64) bool {
	return rest(i.down, i.conf.HeartbeatTimeout/beats) && i.started.Load() && i.raft.State() == raft.Candidate && i.raft.CurrentTerm() < term
}

// votedIn is told how long the disk took for a term. On disks that take longer for the votes than a candidate waits for them, nobody
// would ever be elected.
func (i *instance) votedIn(took time.Duration) {
	if i.started.Load() {
		i.tune(func(c *raft.ReloadableConfig) {
			c.ElectionTimeout = max(i.conf.ElectionTimeout, c.HeartbeatTimeout, electionWrites*took)
		})
	}
}

// timedTerms tells how long it takes to write a term.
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

// rest waits, and reports false when done has come first.
func rest(done <-chan struct{}, d time.Duration) bool {
	select {
	case <-done:
		return false
	case <-time.After(d):
		return true
	}
}
