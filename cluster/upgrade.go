package cluster

import (
	"context"
	"slices"
	"strings"

	"github.com/fanfold/fanfold/engine"
	"github.com/fanfold/fanfold/fsm"
)

// FinishUpgrade raises the cluster version to the newest that this binary supports, and returns it.
// It fails while a member runs an older binary or is unreachable, because an older binary would
// stop at the next entry. It is idempotent, and only the leader may call it.
func (n *Node) FinishUpgrade(ctx context.Context, e *engine.Engine) (uint32, error) {
	i, err := n.leader()
	if err != nil {
		return 0, err
	}
	if err := n.lockMembership(ctx); err != nil { // no node may join between the check and the upgrade
		return 0, err
	}
	defer n.unlockMembership()
	var old, unreachable []string
	for _, s := range i.raft.GetConfiguration().Configuration().Servers {
		if string(s.ID) == n.cfg.NodeID {
			continue
		}
		peer, err := n.fetchMemberStatus(ctx, s)
		switch {
		case err != nil:
			unreachable = append(unreachable, string(s.ID))
		case peer.maxVersion < n.cfg.maxVersion:
			old = append(old, string(s.ID))
		}
	}
	slices.Sort(old)
	slices.Sort(unreachable)
	if len(old) > 0 {
		return 0, refusal(fsm.CodeConflict, byNumber(old,
			"%s runs an older version: upgrade it, then finish the upgrade",
			"%s run an older version: upgrade them, then finish the upgrade"), strings.Join(old, ", "))
	}
	if len(unreachable) > 0 {
		return 0, refusal(fsm.CodeConflict, byNumber(unreachable,
			"%s is unreachable and may run an older version: "+
				"start it with this release, or remove it if it is permanently gone",
			"%s are unreachable and may run an older version: "+
				"start them with this release, or remove those that are permanently gone"),
			strings.Join(unreachable, ", "))
	}
	if _, err := e.FinishUpgrade(ctx); err != nil {
		return 0, err
	}
	version := n.replica.Machine().Version()
	n.logger.Info("cluster upgrade finished", "version", version)
	return version, nil
}

// byNumber chooses the wording of a message about one node or several.
func byNumber(nodes []string, singular, plural string) string {
	if len(nodes) == 1 {
		return singular
	}
	return plural
}
