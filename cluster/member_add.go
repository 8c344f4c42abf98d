package cluster

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/raft"

	"github.com/fanfold/fanfold/cluster/internal/transport"
	"github.com/fanfold/fanfold/fsm"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

const (
	// catchUpWithin is how many entries a new node may lag behind when it becomes a voter.
	// catchUpPoll is how often the leader checks.
	catchUpWithin = 100
	catchUpPoll   = 100 * time.Millisecond
	// addTimeout is how long a new node may be unreachable before the leader gives up on it.
	addTimeout = 15 * time.Second
	// startupGrace is how long an operator's request waits for a node that is still starting.
	startupGrace = 3 * time.Second
)

// emptyNode is the cluster ID that a node with an empty data directory sends. It asks the leader to
// remove any former member with its ID, before it starts Raft and asks to join.
const emptyNode = "none"

// AddNode adds a node to the cluster, and returns the cluster's ID once the node's promotion to
// voter is committed. The call is idempotent. A node that reports an empty data directory is not
// added; instead, the member that has its ID is removed. An empty clusterID means that the caller
// is an operator rather than the node, and the leader then asks the node for its identity.
//
// Raft's AddVoter promotes at once, and with a fourth, still empty voter the loss of one node would
// stop the cluster. So the node is a non-voter until it has nearly caught up.
//
// AddNode returns engine.ErrNotLeader on a follower, and a *fsm.Refusal for a request that
// conflicts with the membership.
func (n *Node) AddNode(ctx context.Context, id, raftAddress, apiAddress, clusterID string) (string, error) {
	i, err := n.leader()
	if err != nil {
		return "", err
	}
	if cluster := n.claimedBy(); cluster != "" { // the new node most likely means that cluster
		return "", refusal(fsm.CodeNotFound, "%s", n.claimMessage(cluster))
	}
	if clusterID == "" || clusterID == emptyNode {
		n.removals.forget(id)
	}
	if clusterID == "" {
		if _, err := n.checkNewNode(i, id, raftAddress, apiAddress, clusterID); err != nil {
			return "", err
		}
		if clusterID, err = n.identifyNewNode(ctx, i, id, raftAddress, apiAddress); err != nil {
			return "", err
		}
	}
	if clusterID == emptyNode {
		return n.ClusterID(), n.readmit(ctx, i, id, func() error { return n.removeStaleMember(ctx, i, id, apiAddress) })
	}
	server := raft.Server{ID: raft.ServerID(id), Address: ServerAddress(raftAddress, apiAddress)}
	var known *raft.Server
	err = n.readmit(ctx, i, id, func() (err error) {
		if known, err = n.checkNewNode(i, id, raftAddress, apiAddress, clusterID); err != nil {
			return err
		}
		return n.addMember(ctx, i, server, known)
	})
	if err != nil {
		return "", err
	}
	if known != nil && known.Suffrage == raft.Voter {
		return n.ClusterID(), nil
	}
	err = n.promote(ctx, i, server)
	var unreachable *errUnreachable
	switch {
	case !errors.As(err, &unreachable):
		return n.ClusterID(), err
	case known == nil && n.removeNonVoter(ctx, i, server) == nil:
		return "", refusal(fsm.CodeNotFound, "%v; the node was not added", err)
	}
	return "", refusal(fsm.CodeNotFound,
		"%v; it remains as a non-voter: remove it with `fanfold cluster remove %s`", err, id)
}

// readmit makes a node's certificates valid, and runs change under the membership lock.
func (n *Node) readmit(ctx context.Context, i *instance, id string, change func() error) error {
	if err := n.lockMembership(ctx); err != nil {
		return err
	}
	defer n.unlockMembership()
	// After the barrier the configuration is committed. Without it, a change that is later rolled
	// back could be taken as complete.
	if err := i.barrier(ctx); err != nil {
		return err
	}
	if err := n.removals.check(id, i.raft.CurrentTerm()); err != nil {
		return err
	}
	if err := n.setRemoved(ctx, id, false); err != nil { // safe: the API rejects a request from the removed node itself
		return err
	}
	return change()
}

// addMember adds a node as a non-voter. For an existing voter it only updates the address.
func (n *Node) addMember(ctx context.Context, i *instance, server raft.Server, known *raft.Server) error {
	voter := known != nil && known.Suffrage == raft.Voter
	if voter && known.Address == server.Address {
		return nil
	}
	if err := n.verifyAddress(ctx, string(server.ID), known, server.Address); err != nil {
		return err
	}
	// For a known non-voter too, so that it catches up to an entry of the current term.
	err := i.log.wait(ctx, func() raft.Future { return i.raft.AddNonvoter(server.ID, server.Address, 0, 0) })
	if err != nil {
		return fmt.Errorf("add node %s: %w", server.ID, err)
	}
	if voter {
		n.logger.Info("node address changed", "moved", server.ID, "from", known.Address, "to", server.Address)
	}
	return nil
}

// removeStaleMember removes the member entry of a node that has lost its disk. An entry with a
// different address belongs to another node, and is an error.
func (n *Node) removeStaleMember(ctx context.Context, i *instance, id, apiAddress string) error {
	servers, _ := i.members()
	s, known := member(servers, id)
	if !known {
		return nil
	}
	if _, api := transport.SplitAddress(s.Address); api != apiAddress {
		return refusal(fsm.CodeConflict, "node %s already exists at %s: choose another ID, or remove that node first if it is permanently gone", id, api)
	}
	here, err := n.quickStatusOf(ctx, apiAddress)
	if err != nil {
		return refusal(fsm.CodeNotFound, "node %s is unreachable from node %s at its advertised address %s: %v", id, n.cfg.NodeID, apiAddress, err)
	}
	if here.NodeId != id || here.ClusterId != "" {
		return refusal(fsm.CodeConflict, "node %s already exists and is running at %s with its data: choose another ID and other addresses", id, apiAddress)
	}
	if err := i.log.wait(ctx, func() raft.Future { return i.raft.RemoveServer(s.ID, 0, 0) }); err != nil {
		return fmt.Errorf("forget node %s: %w", id, err)
	}
	n.logger.Info("member has no data; rejoining it", "member", id)
	return nil
}

// checkNewNode rejects an invalid or conflicting ID or address. known is the node's existing member
// entry, if any.
func (n *Node) checkNewNode(i *instance, id, raftAddress, apiAddress, clusterID string) (known *raft.Server, err error) {
	if !nodeIDPattern.MatchString(id) {
		return nil, refusal(fsm.CodeInvalid, "invalid node ID %q: use 1 to 64 letters, digits, dots, dashes or underscores", id)
	}
	for _, a := range []string{raftAddress, apiAddress} {
		if err := checkAddress(a); err != nil {
			return nil, refusal(fsm.CodeInvalid, "node %s: %v", id, err)
		}
	}
	if clusterID != "" && clusterID != n.ClusterID() {
		return nil, n.foreignClusterError(id, clusterID)
	}
	servers, _ := i.members()
	for _, s := range servers {
		theirRaft, theirAPI := transport.SplitAddress(s.Address)
		switch {
		case string(s.ID) == id:
			known = &s
		case theirRaft == raftAddress || theirAPI == apiAddress:
			return nil, refusal(fsm.CodeConflict, "node %s already has the address %s: choose another, or remove that node first if it is permanently gone",
				s.ID, s.Address)
		}
	}
	return known, nil
}

func (n *Node) foreignClusterError(id, clusterID string) error {
	return refusal(fsm.CodeConflict, "node %s belongs to cluster %s, but this is cluster %s: move its data directory "+
		"aside, and restart it with --join %s", id, clusterID, n.ClusterID(), n.cfg.APIAdvertise)
}

// identifyNewNode asks a node that an operator wants to add for its identity, and returns its
// cluster ID. A node that has no data and was started with --join joins by itself, so
// identifyNewNode waits for that.
func (n *Node) identifyNewNode(ctx context.Context, i *instance, id, raftAddress, apiAddress string) (clusterID string, err error) {
	servers, _ := i.members()
	known, used := member(servers, id)
	if used && known.Suffrage == raft.Voter && known.Address == ServerAddress(raftAddress, apiAddress) {
		return n.ClusterID(), nil // already a member, even if it is down
	}
	ticker := time.NewTicker(catchUpPoll)
	defer ticker.Stop()
	for began := time.Now(); ; {
		status, err := n.statusOf(ctx, apiAddress)
		if err == nil && status.NodeId == id && status.ClusterId == "" {
			if err := n.setRemoved(ctx, id, false); err != nil { // otherwise it could not ask to join
				return "", err
			}
		}
		switch {
		case err == nil && status.NodeId != id:
			n.dialed.Disconnect(apiAddress)
			return "", refusal(fsm.CodeConflict, "the node at %s is %s, not %s", apiAddress, status.NodeId, id)
		case err == nil && status.ClusterId != "" && status.ClusterId != n.ClusterID():
			return "", n.foreignClusterError(id, status.ClusterId)
		case err == nil && status.Advertised != "" && status.Advertised != string(ServerAddress(raftAddress, apiAddress)):
			return "", refusal(fsm.CodeInvalid, "node %s advertises %s, not %s/%s: add it as %s=%s",
				id, status.Advertised, raftAddress, apiAddress, id, status.Advertised)
		case err == nil && status.ClusterId != "":
			return status.ClusterId, nil
		case err != nil && used && known.Address != ServerAddress(raftAddress, apiAddress):
			return "", refusal(fsm.CodeConflict, "node %s already exists at %s: choose another ID, or remove that node first", id, known.Address)
		case ctx.Err() == nil && (time.Since(began) > addTimeout || (err != nil && time.Since(began) > startupGrace)):
			return "", n.notJoiningError(id, apiAddress, status)
		}
		select {
		case <-ctx.Done():
			return "", ctx.Err()
		case <-ticker.C:
		}
	}
}

// notJoiningError is the error for a node that is unreachable, or has not asked to join.
func (n *Node) notJoiningError(id, apiAddress string, status *apiv1.ClusterStatusResponse) error {
	how := fmt.Sprintf("`fanfold server --id %s --data DIR --join %s`", id, n.cfg.APIAdvertise)
	if status == nil {
		return refusal(fsm.CodeNotFound, "no node is reachable at %s, so nothing was changed: start it with %s, and it joins automatically", apiAddress, how)
	}
	return refusal(fsm.CodeConflict, "node %s has no data and is not trying to join this cluster, so nothing was changed: start it with %s", id, how)
}

// verifyAddress checks that the node, and no other, responds at its advertised address before Raft
// sends to it. A remote node that advertises a loopback address would make the leader talk to
// itself. A second process with a member's ID runs on a copy of its data directory and has its
// votes, so the two together could elect two leaders.
func (n *Node) verifyAddress(ctx context.Context, id string, known *raft.Server, address raft.ServerAddress) error {
	_, apiAddress := transport.SplitAddress(address)
	here, err := n.quickStatusOf(ctx, apiAddress)
	if err != nil {
		return refusal(fsm.CodeNotFound, "node %s is unreachable from node %s at its advertised address %s: %v", id, n.cfg.NodeID, apiAddress, err)
	}
	if here.NodeId != id {
		n.dialed.Disconnect(apiAddress)
		return refusal(fsm.CodeConflict, "node %s advertises %s, but from node %s that address reaches node %s: set "+
			"--api-advertise and --raft-advertise to addresses that all nodes can reach",
			id, apiAddress, n.cfg.NodeID, here.NodeId)
	}
	if known == nil || known.Address == address {
		return nil
	}
	_, old := transport.SplitAddress(known.Address)
	there, err := n.quickStatusOf(ctx, old)
	if err != nil || there.NodeId != id || there.ClusterId != n.ClusterID() || there.Process == here.Process {
		return nil // it has moved
	}
	return refusal(fsm.CodeConflict, "node %s is running at %s, and the process at %s uses a copy of its data "+
		"directory: stop the copy; each node needs its own ID and an empty data directory", id, old, apiAddress)
}
