package cluster

import (
	"context"
	"slices"
	"strings"

	"github.com/hashicorp/raft"

	"github.com/fanfold/fanfold/fsm"
)

// TransferLeadership makes another voter the leader. If to is "", it picks an available one. The
// cluster accepts no writes during a transfer, so a target that could not take over is rejected
// beforehand.
func (n *Node) TransferLeadership(ctx context.Context, to string) error {
	i, err := n.leader()
	if err != nil || to == n.cfg.NodeID {
		return err
	}
	servers, _ := i.members()
	heirs := slices.DeleteFunc(slices.Clone(servers), func(s raft.Server) bool { return s.Suffrage != raft.Voter || string(s.ID) == n.cfg.NodeID })
	if s, known := member(servers, to); known {
		if s.Suffrage != raft.Voter {
			return refusal(fsm.CodeConflict, "node %s is a non-voter until it has caught up, and cannot lead yet: try again later", to)
		}
		heirs = []raft.Server{s}
	} else if to != "" {
		return unknownNodeError(servers, to)
	}
	if len(heirs) == 0 {
		return refusal(fsm.CodeConflict, "node %s is the only voter, so leadership cannot be transferred", n.cfg.NodeID)
	}
	if heirs = slices.DeleteFunc(heirs, n.knownDiverged); len(heirs) == 0 {
		return refusal(fsm.CodeConflict, "node %s remains the leader: a node whose state has diverged cannot lead, and `fanfold doctor` says how to replace it", n.cfg.NodeID)
	}
	able, ailments := n.checkAvailable(ctx, i, heirs)
	if len(able) == 0 {
		return refusal(fsm.CodeConflict, "node %s remains the leader: %s; fix that first, or choose another node", n.cfg.NodeID, strings.Join(ailments, ", "))
	}
	err = i.log.wait(ctx, func() raft.Future { return i.raft.LeadershipTransferToServer(able[0].ID, able[0].Address) })
	if err != nil && ctx.Err() == nil && i.raft.State() == raft.Leader {
		return refusal(fsm.CodeConflict, "node %s remains the leader: node %s did not take over (%v); try again", n.cfg.NodeID, able[0].ID, err)
	}
	return err
}
