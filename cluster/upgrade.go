package cluster

import (
	"context"
	"strings"
	"time"

	"github.com/hashicorp/raft"

	"github.com/fanfold/fanfold/cluster/internal/transport"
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
	var old, silent []string
	for _, s := range i.raft.GetConfiguration().Configuration().Servers {
		if string(s.ID) == n.cfg.NodeID {
			continue
		}
		one, err := n.fetchMemberStatus(ctx, s)
		switch {
		case err != nil:
			silent = append(silent, string(s.ID))
		case one.maxVersion < n.cfg.maxVersion:
			old = append(old, string(s.ID))
		}
	}
	if len(old) > 0 {
		return 0, refusal(fsm.CodeConflict, "%s runs an older version: upgrade it, then finish the upgrade", strings.Join(old, ", "))
	}
	if len(silent) > 0 {
		return 0, refusal(fsm.CodeConflict, "%s is unreachable and may run an older version: start it, or remove it if it is permanently gone", strings.Join(silent, ", "))
	}
	if _, err := e.FinishUpgrade(ctx); err != nil {
		return 0, err
	}
	version := n.replica.Machine().Version()
	n.logger.Info("cluster upgrade finished", "version", version)
	return version, nil
}

// bootstrapVersionTimeout is how long a new cluster's leader waits for the other peers' versions.
const bootstrapVersionTimeout = 500 * time.Millisecond

// bootstrapVersion returns the newest cluster version that all responding peers support. Different
// binaries may bootstrap a cluster together.
func (i *instance) bootstrapVersion(ctx context.Context) uint32 {
	ctx, cancel := context.WithTimeout(ctx, bootstrapVersionTimeout)
	defer cancel()
	answers := make(chan uint32)
	others := i.node.otherMembers()
	for _, address := range others {
		go func() {
			one, err := i.node.fetchPeerStatus(ctx, address)
			if err != nil {
				one.maxVersion = fsm.Version
			}
			answers <- one.maxVersion
		}()
	}
	version := uint32(fsm.Version)
	for range others {
		version = min(version, <-answers)
	}
	return version
}

// fetchMemberStatus fetches the status of a member, and checks that the right node responded.
func (n *Node) fetchMemberStatus(ctx context.Context, s raft.Server) (peerStatus, error) {
	_, api := transport.SplitAddress(s.Address)
	one, err := n.fetchPeerStatus(ctx, api)
	if err == nil && one.id != string(s.ID) {
		err = refusal(fsm.CodeConflict, "the node at %s is %s, not %s", api, one.id, s.ID)
	}
	return one, err
}
