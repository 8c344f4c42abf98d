package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"connectrpc.com/connect"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// meet decides how a node with an empty data directory begins: it founds a cluster, or joins one.
//
// A node that lost its disk looks like a new one. It must not take part under its old entry in the
// configuration, not even for a moment: it may have voted in this term, or told a leader that it has
// an entry, and has forgotten both. So before Raft starts, a fresh node asks around. Where it finds a
// cluster, it has the leader remove what is left of a former node of its name, and then joins as a new
// node does: without a vote, until it has what the others have. By then it holds entries of the present
// term, and can no longer be talked into electing somebody who lacks what it once acknowledged.
//
// Founding peers found only when a majority of them is there, or all with Config.WaitForPeers, and none of them knows a cluster.
func (n *Node) meet(ctx context.Context) error {
	defer close(n.met)
	exists, err := n.begun(newSnapshotStore(n.replica, nil, nil))
	if err != nil {
		return err
	}
	if exists || n.ClusterID() != "" {
		return n.checkAlone(ctx)
	}
	if len(n.others()) == 0 {
		return nil
	}
	defer n.absentPeers.Store(nil)
	told := ""
	for round := 0; ctx.Err() == nil; round++ {
		poll, err := n.askForCluster(ctx)
		if poll.joined || errors.Is(err, ErrMisfit) {
			return err
		}
		if n.mayBootstrap(poll) {
			if len(poll.absent) > 0 {
				n.logger.Warn("bootstrapping a new, empty cluster without some peers; if they have data, stop this "+
					"node now. --wait-for-peers prevents this", "absent", poll.absent)
			}
			return nil
		}
		n.absentPeers.Store(&poll.absent)
		if err != nil && err.Error() != told {
			told = err.Error()
			n.logger.Warn("this node has no data and cannot start yet", "error", err)
		} else if round%50 == 10 {
			n.logger.Info("this node has no data; waiting for the other nodes before starting Raft", "absent", poll.absent, "asked", n.others(), "error", err)
		}
		select {
		case <-ctx.Done():
		case <-time.After(joinRetry / 3):
		}
	}
	return nil
}

// peerPoll is what a node without data has learned from asking every other node once.
type peerPoll struct {
	empty   int      // nodes that have no data either
	absent  []string // IDs of the peers that did not respond
	cluster bool     // some node belongs to a cluster
	joined  bool
}

func (n *Node) mayBootstrap(p peerPoll) bool {
	needed := len(n.cfg.Peers)/2 + 1
	if n.cfg.WaitForPeers {
		needed = len(n.cfg.Peers)
	}
	return len(n.cfg.Join) == 0 && !p.cluster && p.empty+1 >= needed
}

// askForCluster asks every other node once, and joins a cluster that it finds. err says why that
// failed, or with whom no cluster can be bootstrapped.
func (n *Node) askForCluster(ctx context.Context) (poll peerPoll, err error) {
	for _, address := range n.others() {
		status, unreachable := n.statusOf(ctx, address)
		id := n.peerAt(address)
		switch code := connect.CodeOf(unreachable); {
		case code == connect.CodeUnauthenticated || code == connect.CodePermissionDenied:
			poll.cluster = true
			err = fmt.Errorf("%s: %w; a joining node needs a token with the join role in FANFOLD_TOKEN: create one with "+
				"`fanfold token create`", address, unreachable)
		case unreachable != nil:
			if id != "" {
				poll.absent = append(poll.absent, id)
			}
		case status.ClusterId != "":
			poll.cluster = true
			if poll.joined, err = n.enter(ctx, address); poll.joined || errors.Is(err, ErrMisfit) {
				return poll, err
			}
			err = fmt.Errorf("node %s has the data of cluster %s, but joining it failed: %w", status.NodeId, status.ClusterId, err)
		default:
			if differs := n.checkFounder(address, status); differs != nil {
				n.dialed.Disconnect(address) // the name may resolve differently next time
				err = differs
			} else {
				poll.empty++
			}
		}
	}
	return poll, err
}

// peerAt returns the ID of the peer that has an API address, or "".
func (n *Node) peerAt(address string) string {
	if at := slices.IndexFunc(n.cfg.Peers, func(p Peer) bool { return p.APIAddress == address }); at >= 0 {
		return n.cfg.Peers[at].ID
	}
	return ""
}

// checkFounder compares what two founding nodes were told. All of them write the list of members as the log's first entry, each by itself:
// with two lists there would be two logs, and two majorities.
func (n *Node) checkFounder(address string, theirs *apiv1.ClusterStatusResponse) error {
	if id := n.peerAt(address); id != "" && id != theirs.NodeId {
		return fmt.Errorf("--peers lists %s at %s, but that node is %s: give all nodes the same, correct list", id, address, theirs.NodeId)
	}
	if ours := n.waitsFor(); ours != "" && theirs.Founders != "" && theirs.Founders != ours {
		return fmt.Errorf("node %s was started with --peers %s, and this one with --peers %s: give all nodes the same list", theirs.NodeId, theirs.Founders, ours)
	}
	return nil
}

// enter prepares joining a cluster that was found: its leader makes sure, for good, that nothing of a
// former node of this name is left. (The list of members that some node shows is no proof: a change in
// it may yet be rolled back.)
func (n *Node) enter(ctx context.Context, through string) (joined bool, err error) {
	raftAddress := cmp.Or(n.cfg.RaftAdvertise, n.cfg.APIAdvertise)
	answer, err := n.callAddNode(ctx, through, raftAddress, n.cfg.APIAdvertise, emptyNode)
	if err != nil {
		return false, err
	}
	return true, n.changeIdentity(func(id *identity) { id.Cluster, id.Joining = answer, true })
}

// waitsFor is the list of peers by which this node will found a cluster, as the flag has it, in the order of their names; "" when it does not.
func (n *Node) waitsFor() string {
	if n.ClusterID() != "" {
		return ""
	}
	var all []string
	for _, p := range n.cfg.Peers {
		all = append(all, fmt.Sprintf("%s=%s/%s", p.ID, p.RaftAddress, p.APIAddress))
	}
	slices.Sort(all)
	return strings.Join(all, ",")
}

// others are the API addresses of the nodes to ask.
func (n *Node) others() (addresses []string) {
	if len(n.cfg.Join) > 0 {
		return n.cfg.Join
	}
	for _, p := range n.cfg.Peers {
		if p.ID != n.cfg.NodeID {
			addresses = append(addresses, p.APIAddress)
		}
	}
	return addresses
}
