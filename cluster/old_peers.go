package cluster

import (
	"context"
	"fmt"
	"net/http"
	"strconv"

	"github.com/fanfold/fanfold/cluster/internal/api"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/versioncheck"
	"github.com/fanfold/fanfold/sdk/api/wire"
)

// Below engine.MinVersion, a leader of this release runs no jobs, while one of an earlier release
// does. A rolling upgrade of such a cluster would look healthy until a new node was elected, and
// then be an outage. So a new node stops as soon as it finds itself in one: the others keep
// serving, and its old binary can come back.

// minVersionOf returns the oldest cluster version at which the sender of a status runs jobs.
func minVersionOf(header http.Header) uint32 {
	version, err := strconv.ParseUint(header.Get(api.MinVersionHeader), 10, 32)
	if err != nil { // release 0.9 or earlier
		return 1
	}
	return uint32(version)
}

// exitBesideOldPeer stops this node if the sender of a status runs an earlier release, in a cluster
// whose version is too old for this one. An unreachable peer is unknown, so every status is
// checked.
func (n *Node) exitBesideOldPeer(ctx context.Context, peer peerReport, header http.Header) {
	if !versioncheck.Stated(peer.ClusterStatusResponse) {
		return
	}
	required := n.cfg.minVersion
	version := max(peer.GetClusterVersion(), n.replica.Machine().Version())
	if minVersionOf(header) >= required || version >= required {
		return
	}
	// Both nodes may only be replaying the log, unless the peer cannot read that version at all.
	if peer.GetNewestVersion() >= required && !n.leaderConfirmsOldVersion(ctx, peer) {
		return
	}
	n.fail(ExitVersion, fmt.Sprintf("node %s runs an earlier release and the cluster is at version %d, but a rolling "+
		"upgrade to this release starts from version %d. Go back to release 0.9, upgrade all nodes to it and run "+
		"`fanfold cluster upgrade finish`; or stop all nodes, start them with this release, and run that command",
		peer.GetNodeId(), version, required))
}

// leaderConfirmsOldVersion reports whether this node or the peer is a leader that has applied its
// whole log, and is still below the minimum version.
func (n *Node) leaderConfirmsOldVersion(ctx context.Context, peer peerReport) bool {
	if e, leads := n.Leading(); leads {
		return e.CheckUpgraded() != nil
	}
	if peer.GetLeaderId() != peer.GetNodeId() {
		return false
	}
	ctx = wire.WithHeader(ctx, api.VerifyLeaderHeader, "1")
	status, err := n.client(peer.address).ClusterStatus(ctx, &apiv1.ClusterStatusRequest{Brief: true})
	return err == nil && status.GetClusterVersion() < n.cfg.minVersion
}
