package cluster

import (
	"context"

	"github.com/fanfold/fanfold/engine"
	"github.com/fanfold/fanfold/fsm"
)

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
