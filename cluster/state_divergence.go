package cluster

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/fanfold/fanfold/cluster/internal/datadir"
)

// A node whose state differs from an agreeing majority must not answer clients, so it turns unready
// and gives up leadership. Its log is intact, so it keeps voting and storing entries: if it exited,
// the cluster would be one failure closer to losing its quorum.

// yieldRetry is the pause between a diverged leader's attempts to transfer leadership.
const yieldRetry = time.Second

// divergedAt returns the log index at which this node differed from a majority, or 0.
func (n *Node) divergedAt() uint64 { return n.currentIdentity().Diverged }

// divergence describes this node's divergence and the remedy, or returns "".
func (n *Node) divergence() string {
	index := n.divergedAt()
	if index == 0 {
		return ""
	}
	return fmt.Sprintf("the state of node %s differs from the majority's at log index %d. To replace it, stop the node, "+
		"move %s aside (keep it for a bug report), and start the node again with --peers or --join",
		n.cfg.NodeID, index, n.cfg.DataDir)
}

func (n *Node) markDiverged(index uint64, others []string) {
	if n.divergedAt() != 0 {
		return
	}
	n.setDiverged(index)
	n.logger.Error("state hash mismatch: "+n.divergence(), "differs_from", others)
	select {
	case n.checks.diverged <- struct{}{}:
	default:
	}
}

// clearDivergence is called when the whole state matched a majority at index. That can follow a
// divergence if the leader has sent a snapshot, or if the records that differed were purged.
func (n *Node) clearDivergence(index uint64) {
	if at := n.divergedAt(); at != 0 && index > at {
		n.setDiverged(0)
		n.logger.Info("the whole state matches the majority's again", "index", index)
	}
}

func (n *Node) setDiverged(index uint64) {
	if err := n.changeIdentity(func(id *datadir.Identity) { id.Diverged = index }); err != nil {
		n.fail(ExitStateStore, fmt.Sprintf("cannot record the result of the state check: %v", err))
	}
}

// knownDiverged reports whether another member recently said that it has diverged.
func (n *Node) knownDiverged(s raft.Server) bool {
	peer, fresh := n.peers.get(string(s.ID))
	return fresh && peer.diverged
}

// guardTerm keeps a diverged node from leading. It blocks while the node is trying to give up
// leadership, so that no engine starts, and then watches for a divergence until stop is called.
func (i *instance) guardTerm(ctx context.Context) (stop func()) {
	i.yieldIfDiverged(ctx)
	return spawn(ctx, func(ctx context.Context) {
		for {
			select {
			case <-ctx.Done():
				return
			case <-i.node.checks.diverged:
				i.yieldIfDiverged(ctx)
			}
		}
	})
}

// yieldIfDiverged transfers leadership away from a diverged node, and retries until that succeeds.
// The node stays the leader only if there is no other voter, or all of them have diverged too.
func (i *instance) yieldIfDiverged(ctx context.Context) {
	n := i.node
	healthy := func(s raft.Server) bool {
		return s.Suffrage == raft.Voter && string(s.ID) != n.cfg.NodeID && !n.knownDiverged(s)
	}
	for n.divergedAt() != 0 && i.raft.State() == raft.Leader && slices.ContainsFunc(i.raft.GetConfiguration().Configuration().Servers, healthy) {
		if err := n.TransferLeadership(ctx, ""); err != nil && ctx.Err() == nil && i.raft.State() == raft.Leader {
			n.logger.Warn("this node has diverged and could not transfer leadership; retrying", "error", err)
		}
		if !sleep(ctx.Done(), yieldRetry) {
			return
		}
	}
}
