package cluster

import (
	"context"
	"fmt"
	"time"

	"github.com/fanfold/fanfold/engine"
	"github.com/fanfold/fanfold/fsm"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// isMember returns nil if a node that presented a certificate may make Raft calls to this one. A
// removed node keeps its certificate, and must be rejected. A node that was down for long may not
// know a newer member, which may even be the leader, so it asks the members that it knows.
func (n *Node) isMember(ctx context.Context, id string) error {
	i := n.instance.Load()
	for i == nil { // Raft is still starting on this node
		if !sleep(ctx.Done(), 10*time.Millisecond) {
			return fmt.Errorf("node %s is not yet known as a member: %w", id, ctx.Err())
		}
		i = n.instance.Load()
	}
	if n.isListed(id) {
		return nil
	}
	asked := n.otherMembers()
	if len(i.raft.GetConfiguration().Configuration().Servers) == 0 { // it is still joining
		if asked = n.seedAddresses(); len(asked) == 0 {
			return nil // it was restarted without --join, and only the leader's call can let it continue
		}
	}
	heard := make(chan bool, len(asked))
	for _, address := range asked {
		go func() {
			status, err := n.quickStatusOf(ctx, address)
			heard <- err == nil && status.GetClusterId() == n.ClusterID() && lists(status, id)
		}()
	}
	for range asked {
		if <-heard {
			return nil
		}
	}
	return fmt.Errorf("node %s is not a member of this cluster, according to this node and the nodes that it can reach", id)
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

func lists(status *apiv1.ClusterStatusResponse, id string) bool {
	for _, node := range status.GetNodes() {
		if node.GetId() == id {
			return true
		}
	}
	return false
}

// setRemoved records whether the certificates of a node are revoked once it is not a member. The
// record is replicated, so that it also holds on nodes that join later. Leader only.
func (n *Node) setRemoved(ctx context.Context, id string, removed bool) error {
	m := n.Machine()
	if m.NodeRemoved(id) == removed || removed && (n.secure == nil || m.Version() < fsm.VersionRemovedNodes) {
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
