package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/fanfold/fanfold/cluster/internal/transport"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// placePoll is how often a node that has no leader asks the others for its place among them.
const placePoll = time.Second

// keepPlace looks after this node's entry in the list of members. Raft tells a node neither that it was removed nor that it is looked for
// under another address than its own: nobody talks to it any more, and that is all. So a node without a leader asks the others.
func (n *Node) keepPlace(ctx context.Context) error {
	greeted := len(n.cfg.Join) == 0 // those that it was told to join are of its cluster
	ticker := time.NewTicker(placePoll)
	defer ticker.Stop()
	for {
		if i := n.instance.Load(); i != nil && (!greeted || i.astray()) {
			if _, leader := i.raft.LeaderWithID(); leader == "" {
				n.lookAround(ctx, i)
			}
			met, err := n.findPlace(ctx, i)
			greeted = greeted || met
			var ended *ExitError
			if errors.Is(err, ErrMisfit) || errors.As(err, &ended) {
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
		n.rest(ctx)
	}
}

// rest waits as long as no connection can fail.
func (n *Node) rest(ctx context.Context) {
	if n.cfg.Calm == nil {
		return
	}
	if calm := n.cfg.Calm(); calm != nil {
		select {
		case <-calm:
		case <-ctx.Done():
		}
	}
}

// astray reports whether this node has no leader, or is a member under another address than its own.
func (i *instance) astray() bool {
	if _, leader := i.raft.LeaderWithID(); leader == "" {
		return true
	}
	servers, _ := i.members()
	self, known := member(servers, i.node.cfg.NodeID)
	return !known || self.Address != i.transport.LocalAddr()
}

// findPlace asks the others, one after another, what they have under this node's id, and mends it; met: one of its cluster has answered.
func (n *Node) findPlace(ctx context.Context, i *instance) (met bool, err error) {
	if i.raft.State() == raft.Leader && i.astray() {
		raftAddress, apiAddress := transport.SplitAddress(i.transport.LocalAddr())
		_, err := n.AddNode(ctx, n.cfg.NodeID, raftAddress, apiAddress, n.ClusterID())
		return false, err
	}
	newest, _ := n.replica.machine().Configuration()
	for _, address := range n.acquaintances(i) {
		status, err := n.askBriefly(ctx, address)
		switch {
		case err != nil || status.ClusterId == "":
			continue
		case status.ClusterId != n.ClusterID() && slices.Contains(n.cfg.Join, address):
			return true, &errJoin{fmt.Sprintf("its data directory %s belongs to cluster %s, and %s to cluster %s", n.cfg.DataDir, n.ClusterID(), address, status.ClusterId)}
		case status.ClusterId != n.ClusterID():
			continue
		}
		met = true
		if status.MembersIndex == 0 || status.MembersIndex < newest {
			continue // what it knows may be rolled back, or is older than what this node knows
		}
		at := slices.IndexFunc(status.Nodes, func(m *apiv1.Node) bool { return m.Id == n.cfg.NodeID })
		if at < 0 {
			if err := n.changeIdentity(func(id *identity) { id.Removed = true }); err != nil {
				return met, err
			}
			return met, n.removed()
		}
		if ServerAddress(status.Nodes[at].RaftAddress, status.Nodes[at].ApiAddress) != i.transport.LocalAddr() {
			return met, n.announce(ctx, i, address)
		}
		return met, nil
	}
	return met, nil
}

func (n *Node) removed() error {
	return &ExitError{Code: ExitRemoved, Reason: fmt.Sprintf("node %s was removed from cluster %s; to rejoin, "+
		"empty its data directory %s and start it with --join and a member's address", n.cfg.NodeID, n.ClusterID(), n.cfg.DataDir)}
}

// acquaintances are the API addresses of all other nodes that this one has heard of.
func (n *Node) acquaintances(i *instance) []string {
	all := slices.Clone(n.cfg.Join)
	servers, _ := i.members()
	for _, s := range servers {
		if _, address := transport.SplitAddress(s.Address); string(s.ID) != n.cfg.NodeID {
			all = append(all, address)
		}
	}
	for _, p := range n.cfg.Peers {
		if p.ID != n.cfg.NodeID {
			all = append(all, p.APIAddress)
		}
	}
	slices.Sort(all)
	return slices.Compact(all)
}

// checkAlone refuses to start beside another process that has this node's identity: a copy of its data directory, started elsewhere. The copy has
// the node's votes, so that both together could make two leaders of one term. It asks where the cluster looks for this node, and where this
// node says that it is.
func (n *Node) checkAlone(ctx context.Context) error {
	addresses := []string{n.cfg.APIAdvertise}
	if _, committed := n.replica.machine().Configuration(); len(committed) > 0 {
		if s, known := member(raft.DecodeConfiguration(committed).Servers, n.cfg.NodeID); known {
			_, address := transport.SplitAddress(s.Address)
			addresses = append(addresses, address)
		}
	}
	for _, address := range slices.Compact(addresses) {
		other, err := n.askBriefly(ctx, address)
		if err == nil && other.NodeId == n.cfg.NodeID && other.ClusterId == n.ClusterID() && other.Process != "" && other.Process != n.process {
			return fmt.Errorf("%w: node %s is already running at %s, and %s is a copy of its data directory: stop the "+
				"other process, or give this node its own ID and an empty directory",
				ErrMisfit, n.cfg.NodeID, address, n.cfg.DataDir)
		}
	}
	return nil
}
