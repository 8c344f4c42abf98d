package cluster

import (
	"context"
	"fmt"
	"time"

	"github.com/hashicorp/raft"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// idAt returns the ID of the node expected at a Raft address, or "" if unknown.
func (n *Node) idAt(address raft.ServerAddress) string {
	if i := n.instance.Load(); i != nil {
		if id := i.addresses.IDAt(address); id != "" {
			return id
		}
		for _, s := range i.raft.GetConfiguration().Configuration().Servers {
			if s.Address == address {
				return string(s.ID)
			}
		}
	}
	return ""
}

// isMember returns nil if a node that presented a certificate may make Raft calls to this one. A
// removed node keeps its certificate, and must be rejected. A node that was down for long may not
// know a newer member, which may even be the leader, so it asks the members that it knows.
func (n *Node) isMember(ctx context.Context, id string) error {
	i := n.instance.Load()
	for i == nil { // Raft is starting here
		select {
		case <-ctx.Done():
			return fmt.Errorf("node %s is not yet known as a member: %w", id, ctx.Err())
		case <-time.After(10 * time.Millisecond):
			i = n.instance.Load()
		}
	}
	if len(i.raft.GetConfiguration().Configuration().Servers) == 0 || n.isListed(id) {
		return nil // a node without a configuration is still joining
	}
	asked := n.otherMembers()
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
