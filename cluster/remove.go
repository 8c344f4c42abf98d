package cluster

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/raft"

	"github.com/fanfold/fanfold/engine"
	"github.com/fanfold/fanfold/fsm"
)

// RemoveNode takes a node out of the cluster, alive or dead. Its process, when it runs, ends with ExitRemoved.
//
// It is refused when too few of the voters that stay would answer: the change itself would not be committed then, and the cluster would
// stand still until one of them is back.
//
// A leader that is to go hands leadership over first, and answers engine.ErrNotLeader: the next one removes it. So nobody waits for an
// election, and who removes a node remains to say that it did.
func (n *Node) RemoveNode(ctx context.Context, id string) error {
	i, err := n.leader()
	if err != nil {
		return err
	}
	if err := n.changeMembers(ctx); err != nil {
		return err
	}
	defer n.changedMembers()
	servers, _ := i.members()
	if _, known := member(servers, id); !known {
		return noNode(servers, id)
	}
	rest := slices.DeleteFunc(slices.Clone(servers), func(s raft.Server) bool { return s.Suffrage != raft.Voter || string(s.ID) == id })
	if len(rest) == 0 {
		return refusal(fsm.CodeConflict, "node %s is the last voter and cannot be removed; stop it instead, which keeps its data directory", id)
	}
	able, ailments := n.examine(ctx, i, rest)
	if needed := len(rest)/2 + 1; len(able) < needed {
		return refusal(fsm.CodeConflict, "removing node %s would lose the quorum: %d of %d voters would be "+
			"available, and %d are needed; %s. Fix that first, or remove that node instead of %s", id, len(able), len(rest), needed, strings.Join(ailments, ", "), id)
	}
	if id == n.cfg.NodeID && n.stepAside(ctx, i, able) {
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

// stepAside makes one of the nodes the leader, and reports whether it is.
func (n *Node) stepAside(ctx context.Context, i *instance, to []raft.Server) bool {
	if i.log.wait(ctx, func() raft.Future { return i.raft.LeadershipTransferToServer(to[0].ID, to[0].Address) }) != nil {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, askTime)
	defer cancel()
	for {
		if _, leader := i.raft.LeaderWithID(); leader != "" && string(leader) != n.cfg.NodeID {
			return true
		}
		select {
		case <-time.After(20 * time.Millisecond):
		case <-ctx.Done():
			return i.raft.State() != raft.Leader
		}
	}
}
