package cluster

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/fanfold/fanfold/cluster/internal/foreigncluster"
)

// This file handles nodes of other clusters. A member only warns of them: it has its cluster's data,
// whatever runs at a neighbor's address. For a node that never had peers, see member_rivals.go.
//
// One exception is a node that was started without Config.Peers and Config.Join. It cannot tell its
// first start from the loss of its disk, and bootstraps a cluster in both cases. The calls of its former
// cluster are the only sign of that mistake, so it is unready while they last.

const (
	// claimTTL is how long a call from another cluster counts. Its leader or its candidates call again
	// within seconds.
	claimTTL = 10 * time.Second
	// strangerWarnInterval is the least time between two warnings about other clusters.
	strangerWarnInterval = time.Minute
	// bootstrapIndex is the log index of a cluster's first configuration. A restore writes a later one.
	bootstrapIndex = 1
)

// strangers records the contacts with other clusters.
type strangers struct {
	rivals  []foreigncluster.Rival // only checkRivals uses them, in one goroutine at a time
	blocked atomic.Pointer[string] // the message about them; nil: there are none

	mu        sync.Mutex
	claimant  string // the cluster that last called this node as a member
	claimedAt time.Time
	warnedAt  time.Time
}

func (s *strangers) mayWarn() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if time.Since(s.warnedAt) < strangerWarnInterval {
		return false
	}
	s.warnedAt = time.Now()
	return true
}

// admitsCluster implements transport.StreamLayer.AdmitsCluster.
//
// A bootstrap peer learns its cluster's ID from the leader's calls. But a node that bootstraps alone
// must not follow a leader: it would vote under a member entry whose log it has lost.
func (n *Node) admitsCluster(ctx context.Context, theirs string) bool {
	i, err := n.awaitInstance(ctx)
	if err != nil {
		return false
	}
	if !i.bootstrappedAlone() {
		ours := n.ClusterID()
		return ours == "" || ours == theirs
	}
	n.strangers.mu.Lock()
	n.strangers.claimant = theirs
	n.strangers.claimedAt = time.Now()
	n.strangers.mu.Unlock()
	if n.strangers.mayWarn() {
		n.logger.Error("this node is not ready: " + n.claimMessage(theirs))
	}
	return false
}

// isSoleMember reports whether this node's latest configuration has only itself.
func (i *instance) isSoleMember() bool {
	servers := i.raft.GetConfiguration().Configuration().Servers
	return len(servers) == 1 && servers[0].ID == raft.ServerID(i.node.cfg.NodeID)
}

// bootstrappedAlone reports whether this node has started a cluster for lack of any other node's
// address, and its members have not changed since.
func (i *instance) bootstrappedAlone() bool {
	index, _ := i.node.Machine().Configuration()
	// Listing only itself protects a node from strangers once it has a cluster. Before that, it is as likely
	// to have lost its disk as one without a list.
	deliberate := len(i.node.cfg.Peers) == 1 && i.node.ClusterID() != ""
	return index <= bootstrapIndex && !deliberate && i.isSoleMember()
}

// claimedBy returns the ID of the cluster that calls this node as a member although it has bootstrapped
// its own, or "". A node that has never served stays claimed: the calls also end when an operator removes
// it, while clients still have its address.
func (n *Node) claimedBy() string {
	hasServed := n.clusterIDSaved.Load()
	n.strangers.mu.Lock()
	defer n.strangers.mu.Unlock()
	if hasServed && time.Since(n.strangers.claimedAt) > claimTTL {
		return ""
	}
	return n.strangers.claimant
}

func (n *Node) claimMessage(cluster string) string {
	return fmt.Sprintf("cluster %s calls node %s as a member, but the node has started a cluster of its own. If it "+
		"has lost its disk, stop it, move %s aside, and start it with --join and a member's address. Otherwise, "+
		"remove its address from that cluster, and restart it", cluster, n.cfg.NodeID, n.cfg.DataDir)
}

// warnOfStranger reports a node of another cluster at an address where one of this cluster is expected.
func (n *Node) warnOfStranger(r peerReport) {
	if n.ClusterID() != "" && n.strangers.mayWarn() {
		n.logger.Warn("a node of another cluster responds at the address of a member, or one in --join or --peers; "+
			"if each machine was restored separately, restore once and copy the directories; "+
			"see docs/troubleshooting.md#two-clusters", "address", r.address, "id", r.NodeId, "cluster", r.ClusterId)
	}
}
