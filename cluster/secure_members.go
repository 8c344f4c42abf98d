package cluster

import (
	"context"
	"fmt"
	"time"

	"github.com/hashicorp/raft"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// idAt is the node that is to be at an address; "" where this node does not know.
func (n *Node) idAt(address raft.ServerAddress) string {
	if i := n.instance.Load(); i != nil {
		if id := i.met.who(address); id != "" {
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

// isMember says whether a node, which has shown a certificate, may speak Raft to this one. One that was removed keeps its certificate, and must not.
// A node that was away for long may not have heard of a newer member, which may well be the leader that is to tell it: so it asks the members that it
// knows.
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
		return nil // without a list, this one is being taken in
	}
	asked := n.otherMembers()
	heard := make(chan bool, len(asked))
	for _, address := range asked {
		go func() {
			status, err := n.askBriefly(ctx, address)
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

// isListed reports whether a node is among the members, as far as this one knows.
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
