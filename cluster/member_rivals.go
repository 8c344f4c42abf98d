package cluster

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/fanfold/fanfold/cluster/internal/foreigncluster"
	"github.com/fanfold/fanfold/engine"
)

// Every restore creates a cluster. If one member is restored while the others run, or each on its
// own machine, several clusters have the same jobs and tokens at the addresses of one. So a node
// that has always been alone is blocked while an address in Config.Peers or Config.Join answers as
// another cluster. Unreadiness would be too little, because direct clients and workers ignore it:
// a blocked node runs no engine, and names no leader, so that they look elsewhere.

// rivalCheckInterval is the pause between two checks of a node that is alone.
const rivalCheckInterval = 2 * time.Second

var errBlocked = fmt.Errorf("%w: another cluster has answered", engine.ErrNotLeader)

// expectsFirstPeer reports whether this node has always been its cluster's only member, although it
// was given the addresses of others.
func (i *instance) expectsFirstPeer() bool {
	n := i.node
	return len(n.seedAddresses()) > 0 && i.isSoleMember() && !n.currentIdentity().HadPeers
}

// whileUnblocked calls serve once this leader is not blocked. If it is blocked later, it cancels
// serve and returns errBlocked.
func (i *instance) whileUnblocked(ctx context.Context, serve func(context.Context) error) error {
	for i.checkRivals(ctx) {
		if !sleep(ctx.Done(), rivalCheckInterval) {
			break
		}
	}
	if ctx.Err() != nil { // an interrupted check proves nothing
		return ctx.Err()
	}
	serving, block := context.WithCancel(ctx)
	defer block()
	defer spawn(serving, func(ctx context.Context) {
		for i.expectsFirstPeer() && sleep(ctx.Done(), rivalCheckInterval) {
			if i.checkRivals(ctx) {
				block()
			}
		}
	})()
	err := serve(serving)
	if i.node.blocked() != "" {
		return errBlocked
	}
	return err
}

// checkRivals decides and records whether this node is blocked.
func (i *instance) checkRivals(ctx context.Context) (blocked bool) {
	n := i.node
	previous := n.strangers.rivals
	var found []foreigncluster.Rival
	if i.expectsFirstPeer() {
		found = foreigncluster.Find(ctx, n.forwarding, n.seedAddresses(), n.ClusterID(), previous)
	}
	n.strangers.rivals = found
	if len(found) == 0 {
		if n.strangers.blocked.Swap(nil) != nil {
			n.logger.Info("no other cluster answers any more; this node resumes")
		}
		return false
	}
	for _, rival := range found {
		n.dialed.Disconnect(rival.Address) // the name may resolve differently next time
	}
	why := n.rivalMessage(found)
	n.strangers.blocked.Store(&why)
	if n.strangers.mayWarn() || len(found) > len(previous) {
		n.logger.Error(why)
	}
	return true
}

// blocked returns why this node is blocked, or "".
func (n *Node) blocked() string {
	if why := n.strangers.blocked.Load(); why != nil {
		return *why
	}
	return ""
}

func (n *Node) rivalMessage(found []foreigncluster.Rival) string {
	var others []string
	for _, rival := range found {
		others = append(others, rival.String())
	}
	return fmt.Sprintf("node %s is blocked, because several clusters could run the same jobs: it is the only member "+
		"of cluster %s, but in its --peers or --join, %s. Any of them may be the right one, so first back up each to "+
		"its own file with `fanfold backup FILE --address ADDRESS`. If one has run jobs since a restore, the others "+
		"would run them again: `fanfold doctor` with all addresses compares them. Leave the right one running, "+
		"because a blocked node resumes when the others stop answering. Stop the wrong nodes, move their data "+
		"directories aside, and start them again. If the clusters are unrelated, correct --peers or --join",
		n.cfg.NodeID, n.ClusterID(), strings.Join(others, ", and "))
}
