package cluster

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/fanfold/fanfold/engine"
	"github.com/fanfold/fanfold/fsm"
)

// isMember returns nil if a node that presented a certificate may make Raft calls to this one. A
// removed node keeps its certificate, and must be rejected. A node that was down for long may not
// know a newer member, which may even be the leader, so it asks the members that it knows.
func (n *Node) isMember(ctx context.Context, id string) error {
	i, err := n.awaitInstance(ctx)
	if err != nil {
		return fmt.Errorf("node %s is not yet known as a member: %w", id, err)
	}
	if n.isListed(id) {
		return nil
	}
	found := n.surveyPeers(ctx, i)
	listsIt := func(r peerReport) bool { return r.entryOf(id) != nil }
	if found.leader != nil && listsIt(*found.leader) {
		return nil
	}
	if found.leader == nil && !i.leads() && (slices.ContainsFunc(found.ours, listsIt) || n.mayBeNewMember(i, id)) {
		return nil
	}
	return fmt.Errorf("node %s is not a member of this cluster, according to "+
		"this node and the nodes that it can reach", id)
}

// mayBeNewMember reports whether to accept a node for which nobody can vouch. The members that this node
// knows may all have been replaced or have failed, and only the caller could then bring it up to date.
// A node certificate that is not revoked could join the cluster anyway.
func (n *Node) mayBeNewMember(i *instance, id string) bool {
	if _, leader := i.raft.LeaderWithID(); leader != "" {
		return string(leader) == id
	}
	if len(i.raft.GetConfiguration().Configuration().Servers) == 0 {
		return len(n.seedAddresses()) == 0 // it knows no revocations yet, so it waits for its seeds if it has any
	}
	return !n.isRevoked(id)
}

// awaitInstance waits while Raft starts. Its transport accepts connections a moment earlier.
func (n *Node) awaitInstance(ctx context.Context) (*instance, error) {
	for {
		if i := n.instance.Load(); i != nil {
			return i, nil
		}
		if !sleep(ctx.Done(), 10*time.Millisecond) {
			return nil, ctx.Err()
		}
	}
}

// isListed reports whether a node is in this node's latest configuration.
func (n *Node) isListed(id string) bool {
	i := n.instance.Load()
	if i == nil {
		return false
	}
	_, known := member(i.raft.GetConfiguration().Configuration().Servers, id)
	return known
}

// setRemoved records whether the certificates of a node are revoked once it is not a member. The
// record is replicated, so that it also holds on nodes that join later. Leader only.
func (n *Node) setRemoved(ctx context.Context, id string, removed bool) error {
	m := n.Machine()
	if m.NodeRemoved(id) == removed || (removed && (n.secure == nil || m.Version() < fsm.VersionRemovedNodes)) {
		return nil
	}
	e, leading := n.Leading()
	if !leading {
		return engine.ErrNotLeader
	}
	// ctx carries the audit event, which belongs to the membership change that follows.
	plain, cancel := context.WithCancel(context.Background())
	defer cancel()
	defer context.AfterFunc(ctx, cancel)()
	return e.SetNodeRemoved(plain, id, removed)
}

// isRevoked reports whether the certificates of a node are rejected.
func (n *Node) isRevoked(id string) bool { return n.Machine().NodeRemoved(id) && !n.isListed(id) }
