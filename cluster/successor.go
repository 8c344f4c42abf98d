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

// A process that ends has its connections closed by the system. So the followers of a killed leader need not wait for heartbeats that do not
// come: one whose connection ends looks whether anybody listens at the leader's address any more, and if not, stands for election at once. Raft
// lets it, as after a transfer of leadership, though the others still believe in the old leader. To be wrong costs an election and nothing else.

const (
	// successorPause is between the followers, in the order of their names: two who stand at once split the votes. The next one has
	// its turn when the one before lacks entries, or is gone too.
	successorPause = 100 * time.Millisecond
	// lookTime bounds a look at the leader's address. A machine that is gone does not answer: that is for heartbeats to notice.
	lookTime = 200 * time.Millisecond
	// looks are how often it is looked, with a pause between: the system closes the files of a process one after another.
	looks, lookPause = 5, 10 * time.Millisecond
)

// parted is told of each connection that another node has ended.
func (n *Node) parted() {
	select {
	case n.partings <- struct{}{}:
	default:
	}
}

// succeed stands for election when the leader's process has ended, until ctx is done.
func (i *instance) succeed(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-i.node.partings:
		}
		leader, id := i.raft.LeaderWithID()
		if leader == "" || string(id) == i.node.cfg.NodeID || !i.gone(ctx, leader) {
			continue
		}
		turn := i.turnAfter(id)
		if turn < 0 {
			continue
		}
		if !rest(ctx.Done(), time.Duration(turn)*successorPause) {
			return
		}
		if _, now := i.raft.LeaderWithID(); now != "" && now != id || i.raft.State() != raft.Follower || turn > 0 && !i.gone(ctx, leader) {
			continue // somebody leads, or this node stands already
		}
		i.node.logger.Info("the leader's process has exited; starting an election", "leader", id)
		var answer raft.TimeoutNowResponse
		if err := i.transport.TimeoutNow(raft.ServerID(i.node.cfg.NodeID), i.transport.LocalAddr(), &raft.TimeoutNowRequest{RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax}}, &answer); err != nil {
			i.node.logger.Info("could not start an election; waiting for the heartbeat timeout", "error", err)
		}
	}
}

// gone reports whether nobody listens at a node's address, on a machine that answers.
func (i *instance) gone(ctx context.Context, address raft.ServerAddress) bool {
	raftAddress, _ := transport.SplitAddress(address)
	for range looks {
		conn, err := i.node.cfg.DialRaft(raftAddress, lookTime)
		if err != nil {
			return errors.Is(err, syscall.ECONNREFUSED)
		}
		_ = conn.Close()
		if !rest(ctx.Done(), lookPause) {
			return false
		}
	}
	return false
}

// turnAfter is this node's place among those that may follow a leader; -1: it may not.
func (i *instance) turnAfter(leader raft.ServerID) int {
	var may []string
	for _, s := range i.raft.GetConfiguration().Configuration().Servers {
		if s.Suffrage == raft.Voter && s.ID != leader {
			may = append(may, string(s.ID))
		}
	}
	slices.Sort(may)
	return slices.Index(may, i.node.cfg.NodeID)
}
