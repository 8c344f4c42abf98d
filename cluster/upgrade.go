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

// FinishUpgrade raises the cluster's version to the newest that this node's program knows, and returns it. It is refused while a member
// runs an older program, or does not say which: that one would stop at the next entry. Repeating the call is safe. Leader only.
func (n *Node) FinishUpgrade(ctx context.Context, e *engine.Engine) (uint32, error) {
	i, err := n.leader()
	if err != nil {
		return 0, err
	}
	if err := n.changeMembers(ctx); err != nil { // so that nobody joins between the question and the answer
		return 0, err
	}
	defer n.changedMembers()
	var old, silent []string
	for _, s := range i.raft.GetConfiguration().Configuration().Servers {
		if string(s.ID) == n.cfg.NodeID {
			continue
		}
		one, err := n.askMember(ctx, s)
		switch {
		case err != nil:
			silent = append(silent, string(s.ID))
		case one.newest < n.cfg.knows:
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
	version := n.replica.machine().Version()
	n.logger.Info("cluster upgrade finished", "version", version)
	return version, nil
}

// foundersTime is how long the leader of a new cluster waits for what the other founders know.
const foundersTime = 500 * time.Millisecond

// foundersKnow returns the newest version that all founders of a new cluster know which answer: two programs may found one together.
func (i *instance) foundersKnow(ctx context.Context) uint32 {
	ctx, cancel := context.WithTimeout(ctx, foundersTime)
	defer cancel()
	answers := make(chan uint32)
	others := i.node.otherMembers()
	for _, address := range others {
		go func() {
			one, err := i.node.ask(ctx, address)
			if err != nil {
				one.newest = fsm.Version
			}
			answers <- one.newest
		}()
	}
	version := uint32(fsm.Version)
	for range others {
		version = min(version, <-answers)
	}
	return version
}

// askMember asks a member of Raft's configuration, and makes sure that it is the one.
func (n *Node) askMember(ctx context.Context, s raft.Server) (neighbour, error) {
	_, api := transport.SplitAddress(s.Address)
	one, err := n.ask(ctx, api)
	if err == nil && one.id != string(s.ID) {
		err = refusal(fsm.CodeConflict, "the node at %s is %s, not %s", api, one.id, s.ID)
	}
	return one, err
}
