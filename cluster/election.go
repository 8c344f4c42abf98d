package cluster

import (
	"context"
	"errors"
	"slices"
	"syscall"
	"time"

	"github.com/hashicorp/raft"

	"github.com/fanfold/fanfold/cluster/internal/logstore"
	"github.com/fanfold/fanfold/cluster/internal/transport"
)

// This file makes a sole voter's start, and two kinds of failover, faster than Raft's own timers.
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
		lastContact := i.raft.LastContact()
		wait = timeout - time.Since(lastContact)
		if wait > 0 {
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
		if !i.raft.LastContact().Equal(lastContact) {
			wait = 0
			continue
		}
		i.checkHeartbeatsNow()
	}
}

// checkHeartbeatsNow relies on Raft checking at once when its timeout is reduced.
func (i *instance) checkHeartbeatsNow() {
	i.reloadConfig(func(c *raft.ReloadableConfig) { c.HeartbeatTimeout++; c.ElectionTimeout++ })
	i.reloadConfig(func(c *raft.ReloadableConfig) {
		c.HeartbeatTimeout--
		c.ElectionTimeout = max(c.ElectionTimeout-1, i.conf.HeartbeatTimeout)
	})
}

// electIfSoleVoter starts an election on a node that has no leader to wait for. A new node may be a
// member that has lost its disk, so it waits if a cluster could know its address: see claimedBy.
func (i *instance) electIfSoleVoter() {
	mayBeClaimed := i.node.ClusterID() == "" && !i.node.anyRaftPort
	if !mayBeClaimed && i.otherVoters() == 0 && i.electionRank("") == 0 {
		i.checkHeartbeatsNow()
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

// When only the leader's process dies, the operating system closes its connections, so followers
// need not wait for a heartbeat timeout. A follower whose connection ends probes the leader's
// address, and starts an election at once if nothing listens there. It uses TimeoutNow, as a
// leadership transfer does, so the others vote although they still know a leader. A false alarm
// costs only an election.

const (
	// electionStagger is the delay between followers, in the order of their IDs, because
	// simultaneous candidates split the vote. The next one gets its turn if the previous one lacks
	// entries or is down too.
	electionStagger = 100 * time.Millisecond
	// probeTimeout limits one probe of the leader's address. A dead host does not respond, and is
	// left to the heartbeat timeout.
	probeTimeout = 200 * time.Millisecond
	// The address is probed several times, because the operating system closes a process's sockets
	// one after another.
	probeAttempts, probeInterval = 5, 10 * time.Millisecond
)

// notePeerClosed is called for each Raft connection that another node has closed.
func (n *Node) notePeerClosed() {
	select {
	case n.peerClosed <- struct{}{}:
	default:
	}
}

// watchLeaderExit starts an election when the leader's process has exited, until ctx is done.
func (i *instance) watchLeaderExit(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-i.node.peerClosed:
		}
		leader, id := i.raft.LeaderWithID()
		if leader == "" || string(id) == i.node.cfg.NodeID || !i.refusesConnections(ctx, leader) {
			continue
		}
		rank := i.electionRank(id)
		if rank < 0 {
			continue
		}
		if !sleep(ctx.Done(), time.Duration(rank)*electionStagger) {
			return
		}
		if _, now := i.raft.LeaderWithID(); (now != "" && now != id) || i.raft.State() != raft.Follower || (rank > 0 && !i.refusesConnections(ctx, leader)) {
			continue // there is a leader, or this node is already a candidate
		}
		i.node.logger.Info("the leader's process has exited; starting an election", "leader", id)
		var answer raft.TimeoutNowResponse
		request := &raft.TimeoutNowRequest{ProtocolVersion: raft.ProtocolVersionMax}
		if err := i.transport.TimeoutNow(raft.ServerID(i.node.cfg.NodeID), i.transport.LocalAddr(), request, &answer); err != nil {
			i.node.logger.Info("could not start an election; waiting for the heartbeat timeout", "error", err)
		}
	}
}

// wsaeConnRefused is the error of a refused connection on Windows, where syscall.ECONNREFUSED is a
// number that the system never returns. Other systems do not use this one.
const wsaeConnRefused = syscall.Errno(10061)

// refusesConnections reports whether the host at an address responds, but nothing listens on the
// port.
func (i *instance) refusesConnections(ctx context.Context, address raft.ServerAddress) bool {
	raftAddress, _ := transport.SplitAddress(address)
	for range probeAttempts {
		conn, err := i.node.cfg.DialRaft(raftAddress, probeTimeout)
		if err != nil {
			return errors.Is(err, syscall.ECONNREFUSED) || errors.Is(err, wsaeConnRefused)
		}
		_ = conn.Close()
		if !sleep(ctx.Done(), probeInterval) {
			return false
		}
	}
	return false
}

// electionRank returns this node's position among the voters that could succeed leader, or -1 if it
// is not one of them.
func (i *instance) electionRank(leader raft.ServerID) int {
	var successors []string
	for _, s := range i.raft.GetConfiguration().Configuration().Servers {
		if s.Suffrage == raft.Voter && s.ID != leader {
			successors = append(successors, string(s.ID))
		}
	}
	slices.Sort(successors)
	return slices.Index(successors, i.node.cfg.NodeID)
}
