package cluster

import (
	"context"
	"errors"
	"slices"
	"syscall"
	"time"

	"github.com/hashicorp/raft"

	"github.com/fanfold/fanfold/cluster/internal/transport"
)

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
		turn := i.electionRank(id)
		if turn < 0 {
			continue
		}
		if !sleep(ctx.Done(), time.Duration(turn)*electionStagger) {
			return
		}
		if _, now := i.raft.LeaderWithID(); now != "" && now != id || i.raft.State() != raft.Follower || turn > 0 && !i.refusesConnections(ctx, leader) {
			continue // there is a leader, or this node is already a candidate
		}
		i.node.logger.Info("the leader's process has exited; starting an election", "leader", id)
		var answer raft.TimeoutNowResponse
		if err := i.transport.TimeoutNow(raft.ServerID(i.node.cfg.NodeID), i.transport.LocalAddr(), &raft.TimeoutNowRequest{RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax}}, &answer); err != nil {
			i.node.logger.Info("could not start an election; waiting for the heartbeat timeout", "error", err)
		}
	}
}

// refusesConnections reports whether the host at an address responds, but nothing listens on the
// port.
func (i *instance) refusesConnections(ctx context.Context, address raft.ServerAddress) bool {
	raftAddress, _ := transport.SplitAddress(address)
	for range probeAttempts {
		conn, err := i.node.cfg.DialRaft(raftAddress, probeTimeout)
		if err != nil {
			return errors.Is(err, syscall.ECONNREFUSED)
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
	var may []string
	for _, s := range i.raft.GetConfiguration().Configuration().Servers {
		if s.Suffrage == raft.Voter && s.ID != leader {
			may = append(may, string(s.ID))
		}
	}
	slices.Sort(may)
	return slices.Index(may, i.node.cfg.NodeID)
}
