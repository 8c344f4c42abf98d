package cluster

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/hashicorp/raft"

	"github.com/fanfold/fanfold/engine"
	"github.com/fanfold/fanfold/fsm"
)

// RemoveNode removes a node from the cluster, whether or not it is running. A running node exits
// with ExitRemoved.
//
// It fails if too few of the remaining voters are available, because the change could then not be
// committed, and the cluster would stall until one of them returned.
//
// A leader that is asked to remove itself transfers leadership and returns engine.ErrNotLeader, so
// that the next leader removes it. That avoids waiting for an election, and the node that makes the
// change survives to report it.
func (n *Node) RemoveNode(ctx context.Context, id string) error {
	i, err := n.leader()
	if err != nil {
		return err
	}
	if err := n.lockMembership(ctx); err != nil {
		return err
	}
	defer n.unlockMembership()
	servers, _ := i.members()
	if _, known := member(servers, id); !known {
		return unknownNodeError(servers, id)
	}
	remaining := slices.DeleteFunc(slices.Clone(servers), func(s raft.Server) bool { return s.Suffrage != raft.Voter || string(s.ID) == id })
	if len(remaining) == 0 {
		return refusal(fsm.CodeConflict, "node %s is the last voter and cannot be removed; stop it instead, which keeps its data directory", id)
	}
	available, reasons := n.checkAvailable(ctx, i, remaining)
	if needed := len(remaining)/2 + 1; len(available) < needed {
		return refusal(fsm.CodeConflict, "removing node %s would lose the quorum: %d of %d voters would be "+
			"available, and %d are needed; %s. Fix that first, or remove that node instead of %s",
			id, len(available), len(remaining), needed, strings.Join(reasons, ", "), id)
	}
	if id == n.cfg.NodeID && n.transferBeforeRemoval(ctx, i, available) {
		return engine.ErrNotLeader
	}
	if err := n.setRemoved(ctx, id, true); err != nil { // first, so that no crash leaves the certificate valid
		return err
	}
	if err := i.log.change(ctx, func() raft.Future { return i.raft.RemoveServer(raft.ServerID(id), 0, 0) }); err != nil {
		return fmt.Errorf("remove node %s: %w", id, err)
	}
	n.logger.Info("node removed", "removed", id)
	return nil
}

// transferBeforeRemoval transfers leadership to the first of the nodes, and reports whether this
// node has stopped leading.
func (n *Node) transferBeforeRemoval(ctx context.Context, i *instance, to []raft.Server) bool {
	if i.transferTo(ctx, to[0]) != nil {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, quickStatusTimeout)
	defer cancel()
	for {
		if _, leader := i.raft.LeaderWithID(); leader != "" && string(leader) != n.cfg.NodeID {
			return true
		}
		if !sleep(ctx.Done(), stepDownPoll) {
			return i.raft.State() != raft.Leader
		}
	}
}
