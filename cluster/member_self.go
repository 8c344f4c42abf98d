package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/fanfold/fanfold/cluster/internal/datadir"
	"github.com/fanfold/fanfold/cluster/internal/transport"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// membershipPollInterval is how often a node without a leader asks the others about its membership.
const membershipPollInterval = time.Second

// maintainMembership keeps this node's member entry correct, until ctx is done. Raft does not tell
// a node that it was removed, or that it is configured with a different address: the node just
// stops hearing from the others. So a node without a leader asks them.
func (n *Node) maintainMembership(ctx context.Context) error {
	verified := len(n.cfg.Join) == 0 // a node with Config.Join checks once that it can reach its own cluster
	ticker := time.NewTicker(membershipPollInterval)
	defer ticker.Stop()
	for {
		if i := n.instance.Load(); i != nil && (!verified || i.needsMembershipCheck()) {
			if _, leader := i.raft.LeaderWithID(); leader == "" {
				n.discoverAddresses(ctx, i)
			}
			reached, err := n.checkMembership(ctx, i)
			verified = verified || reached
			var exitErr *ExitError
			if errors.Is(err, ErrMisfit) || errors.As(err, &exitErr) {
				return err
			}
			if err != nil && ctx.Err() == nil {
				n.logger.Warn("this node's address differs from the one in the cluster's configuration", "error", err)
			}
		}
		select {
		case <-ctx.Done():
			return nil
		case <-ticker.C:
		}
		n.waitWhileCalm(ctx)
	}
}

// needsMembershipCheck reports whether this node has no leader, or is not a member at its current
// address.
func (i *instance) needsMembershipCheck() bool {
	if _, leader := i.raft.LeaderWithID(); leader == "" {
		return true
	}
	servers, _ := i.members()
	self, known := member(servers, i.node.cfg.NodeID)
	return !known || self.Address != i.transport.LocalAddr()
}

// checkMembership asks the other nodes in turn for this node's member entry. It corrects a stale
// address, and returns an ExitError if the node was removed. reached reports whether a node of the
// same cluster responded.
func (n *Node) checkMembership(ctx context.Context, i *instance) (reached bool, err error) {
	if i.raft.State() == raft.Leader && i.needsMembershipCheck() {
		raftAddress, apiAddress := transport.SplitAddress(i.transport.LocalAddr())
		_, err := n.AddNode(ctx, n.cfg.NodeID, raftAddress, apiAddress, n.ClusterID())
		return false, err
	}
	newest, _ := n.replica.Machine().Configuration()
	for _, address := range n.knownAPIAddresses(i) {
		status, err := n.quickStatusOf(ctx, address)
		switch {
		case err != nil || status.ClusterId == "":
			continue
		case status.ClusterId != n.ClusterID() && slices.Contains(n.cfg.Join, address):
			return true, &errJoin{fmt.Sprintf("its data directory %s belongs to cluster %s, and %s to cluster %s",
				n.cfg.DataDir, n.ClusterID(), address, status.ClusterId)}
		case status.ClusterId != n.ClusterID():
			continue
		}
		reached = true
		if status.MembersIndex == 0 || status.MembersIndex < newest {
			continue // its configuration is uncommitted, or older than this node's
		}
		at := slices.IndexFunc(status.Nodes, func(m *apiv1.Node) bool { return m.Id == n.cfg.NodeID })
		if at < 0 {
			if err := n.changeIdentity(func(id *datadir.Identity) { id.Removed = true }); err != nil {
				return reached, err
			}
			return reached, n.removedError()
		}
		if ServerAddress(status.Nodes[at].RaftAddress, status.Nodes[at].ApiAddress) != i.transport.LocalAddr() {
			return reached, n.registerAddress(ctx, i, address)
		}
		return reached, nil
	}
	return reached, nil
}

func (n *Node) removedError() error {
	how := "with --join and a member's address"
	if len(n.seedAddresses()) > 0 {
		how = "with the same --peers or --join"
	}
	if n.cfg.Certificates != "" {
		how += ", and then run `fanfold cluster add`, because its certificate was revoked"
	}
	return &ExitError{Code: ExitRemoved, Reason: fmt.Sprintf("node %s was removed from cluster %s; to rejoin, empty its data "+
		"directory %s (on Kubernetes, delete its volume claim) and start it %s", n.cfg.NodeID, n.ClusterID(), n.cfg.DataDir, how)}
}

// checkNoDuplicate fails if another process runs with this node's identity, from a copy of its data
// directory. The copy has the same votes, so the two together could elect two leaders in one term.
// It probes this node's advertised address and its address in the cluster's configuration.
func (n *Node) checkNoDuplicate(ctx context.Context) error {
	addresses := []string{n.cfg.APIAdvertise}
	if _, committed := n.replica.Machine().Configuration(); len(committed) > 0 {
		if s, known := member(raft.DecodeConfiguration(committed).Servers, n.cfg.NodeID); known {
			_, address := transport.SplitAddress(s.Address)
			addresses = append(addresses, address)
		}
	}
	for _, address := range slices.Compact(addresses) {
		other, err := n.quickStatusOf(ctx, address)
		if err != nil && ctx.Err() == nil && address == n.cfg.APIAdvertise && address != n.cfg.APIAddress {
			n.logger.Warn("this node cannot reach itself at its advertised address; if it has moved, correct its entry in "+
				"--peers, or --api-advertise and --raft-advertise", "advertised", address, "listening", n.api.Addr().String(), "error", err)
		}
		if err == nil && other.NodeId == n.cfg.NodeID && other.ClusterId == n.ClusterID() && other.Process != "" && other.Process != n.process {
			return fmt.Errorf("%w: node %s is already running at %s, and %s is a copy of its data directory: stop the "+
				"other process, or give this node its own ID and an empty directory",
				ErrMisfit, n.cfg.NodeID, address, n.cfg.DataDir)
		}
	}
	return nil
}
