package cluster

import (
	"fmt"
	"slices"
	"strings"

	"github.com/hashicorp/raft"

	"github.com/fanfold/fanfold/cluster/internal/transport"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// peerAt returns the ID of the peer that has an API address, or "".
func (n *Node) peerAt(address string) string {
	if at := slices.IndexFunc(n.cfg.Peers, func(p Peer) bool { return p.APIAddress == address }); at >= 0 {
		return n.cfg.Peers[at].ID
	}
	return ""
}

// checkBootstrapPeer checks that another peer was started with the same peer list. Each peer writes
// the list as its own first log entry, so two lists would give two logs and two majorities.
func (n *Node) checkBootstrapPeer(address string, theirs *apiv1.ClusterStatusResponse) error {
	if id := n.peerAt(address); id != "" && id != theirs.NodeId {
		return fmt.Errorf("--peers lists %s at %s, but that node is %s: give all nodes the same, correct list",
			id, address, theirs.NodeId)
	}
	if ours := n.bootstrapPeerList(); ours != "" && theirs.Founders != "" && theirs.Founders != ours {
		return fmt.Errorf("node %s was started with --peers %s, and this one with --peers %s: "+
			"give all nodes the same list", theirs.NodeId, theirs.Founders, ours)
	}
	return nil
}

// checkListedCluster checks that the peer list names the cluster that has responded at an address.
// Otherwise one wrong DNS entry would make the nodes of a new cluster voters of another that has the
// same secret, or none. Config.Join names no nodes, so any cluster fits it.
//
// The node that responds may be listed by its ID or, after a rename, by its address. A list may also
// spell both differently, or predate a replacement. It is then believed if a second entry leads to
// another member, which one slip does not cause. reached has the nodes that have responded so far.
func (n *Node) checkListedCluster(
	address string, theirs *apiv1.ClusterStatusResponse, reached []*apiv1.ClusterStatusResponse,
) error {
	_, advertised := transport.SplitAddress(raft.ServerAddress(theirs.Advertised))
	isListed := slices.ContainsFunc(n.cfg.Peers, func(p Peer) bool {
		return p.ID == theirs.NodeId || strings.EqualFold(p.APIAddress, advertised)
	})
	isSeconded := slices.ContainsFunc(reached, func(other *apiv1.ClusterStatusResponse) bool {
		return other.ClusterId == theirs.ClusterId && other.NodeId != theirs.NodeId
	})
	if len(n.cfg.Join) > 0 || isListed || isSeconded {
		return nil
	}
	var members, listed []string
	for _, m := range theirs.Nodes {
		members = append(members, m.Id)
	}
	for _, p := range n.cfg.Peers {
		listed = append(listed, p.ID)
	}
	return fmt.Errorf("%s leads to node %s of cluster %s, whose members are %s, but this node's list has %s: "+
		"correct that name in DNS or, to join that cluster, list its members in --hosts or --peers",
		address, theirs.NodeId, theirs.ClusterId, strings.Join(members, ","), strings.Join(listed, ","))
}
