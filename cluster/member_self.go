package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/fanfold/fanfold/cluster/internal/datadir"
	"github.com/fanfold/fanfold/cluster/internal/transport"
)

// membershipPollInterval is how often a node without a leader asks the others about its membership.
const membershipPollInterval = time.Second

// maintainMembership makes this node a voter and keeps its member entry correct, until ctx is done.
// Raft does not tell a node that it was removed, or that it is configured with a different address:
// the node just stops hearing from the others. So a node without a leader asks them.
func (n *Node) maintainMembership(ctx context.Context) error {
	select {
	case <-n.bootstrapDone:
	case <-ctx.Done():
		return nil
	}
	if err := n.recheckRemoval(); err != nil {
		return err
	}
	verified := len(n.cfg.Join) == 0 // a node with Config.Join checks once which cluster is there
	for {
		i, err := n.awaitInstance(ctx)
		if err != nil {
			return nil
		}
		n.notePeers(i)
		if !verified || i.needsMembershipCheck() {
			found := n.surveyPeers(ctx, i)
			verified = verified || len(found.ours)+len(found.foreign) > 0
			if err := n.checkMembership(ctx, i, found); err != nil {
				return err
			}
		}
		if n.currentIdentity().Joining {
			sleep(ctx.Done(), joinRetry)
		} else {
			sleep(ctx.Done(), membershipPollInterval)
			n.waitWhileReliable(ctx)
		}
		if ctx.Err() != nil {
			return nil
		}
	}
}

// notePeers records that this node's cluster has other members, for expectsFirstPeer.
func (n *Node) notePeers(i *instance) {
	if n.ClusterID() == "" || i.isSoleMember() {
		return
	}
	if err := n.changeIdentity(func(id *datadir.Identity) { id.HadPeers = true }); err != nil {
		n.logger.Debug("cannot record that the cluster has other members; will retry", "error", err)
	}
}

// needsMembershipCheck reports whether this node is joining, has no leader, or is not a member at its
// current address.
func (i *instance) needsMembershipCheck() bool {
	if _, leader := i.raft.LeaderWithID(); leader == "" || i.node.currentIdentity().Joining {
		return true
	}
	servers, _ := i.members()
	self, known := member(servers, i.node.cfg.NodeID)
	return !known || self.Address != i.transport.LocalAddr()
}

// checkMembership acts on what the other nodes have said. It returns an error if the node must stop.
func (n *Node) checkMembership(ctx context.Context, i *instance, found survey) error {
	for _, r := range found.foreign {
		n.warnOfStranger(r)
	}
	if _, leader := i.raft.LeaderWithID(); leader == "" {
		n.overrideAddresses(i, found.ours)
	}
	if n.currentIdentity().Joining {
		if i.leads() { // it was promoted, and the response was lost
			return n.changeIdentity(func(id *datadir.Identity) { id.Joining = false })
		}
		return n.askToJoin(ctx, i, found)
	}
	if n.confirmsRemoval(found.leader) {
		return n.acceptRemoval(found.leader.NodeId)
	}
	err := n.correctAddress(ctx, i, found)
	if errors.Is(err, ErrMisfit) {
		return err
	}
	if err != nil && ctx.Err() == nil {
		n.logger.Warn("this node's address differs from the one in the cluster's configuration", "error", err)
	}
	return nil
}

// correctAddress has the leader update this node's member entry if that has another address.
func (n *Node) correctAddress(ctx context.Context, i *instance, found survey) error {
	if i.leads() && i.needsMembershipCheck() {
		raftAddress, apiAddress := transport.SplitAddress(i.transport.LocalAddr())
		_, err := n.AddNode(ctx, n.cfg.NodeID, raftAddress, apiAddress, n.ClusterID())
		return err
	}
	through, ok := found.pathToLeader()
	if !ok {
		return nil
	}
	entry := through.entryOf(n.cfg.NodeID)
	if entry == nil || ServerAddress(entry.RaftAddress, entry.ApiAddress) == i.transport.LocalAddr() {
		return nil
	}
	return n.registerAddress(ctx, i, through.address)
}

// confirmsRemoval reports whether the committed configuration of a leader, which may be nil, lacks this
// node. No other node's word counts: it may have been down since before this node joined.
func (n *Node) confirmsRemoval(leader *peerReport) bool {
	own, _ := n.replica.Machine().Configuration()
	committed := leader != nil && leader.MembersIndex != 0 && leader.MembersIndex >= own
	return committed && n.ClusterID() != "" && leader.entryOf(n.cfg.NodeID) == nil
}

// acceptRemoval records a leader's word that this node was removed, and returns the ExitError.
func (n *Node) acceptRemoval(leader string) error {
	err := n.changeIdentity(func(id *datadir.Identity) {
		id.Removed = true
		id.RemovedBy = leader
	})
	if err != nil {
		return err
	}
	return n.removedError()
}

// recheckRemoval forgets a removal that no leader has confirmed. If it was a mistake, the cluster may need
// this node's vote and data. If not, the node is like any that was removed while it was down.
func (n *Node) recheckRemoval() error {
	if !n.currentIdentity().Removed {
		return nil
	}
	n.logger.Warn("an earlier release recorded this node as removed, which may have been a mistake; " +
		"it takes part until a leader confirms the removal")
	return n.changeIdentity(func(id *datadir.Identity) { id.Removed = false })
}

func (n *Node) removedError() error {
	how := "with --join and a member's address"
	if len(n.seedAddresses()) > 0 {
		how = "with the same --peers or --join"
	}
	if n.cfg.hasSecret() {
		how = "with a list of hosts that includes it, and then run `fanfold cluster add`"
	}
	if n.cfg.Certificates != "" {
		how += ", and then run `fanfold cluster add`, because its certificate was revoked"
	}
	return &ExitError{Code: ExitRemoved, Reason: fmt.Sprintf("node %s was removed from cluster %s; "+
		"to rejoin, move its data directory %s aside (on Kubernetes, delete its volume claim) and start it %s",
		n.cfg.NodeID, n.ClusterID(), n.cfg.DataDir, how)}
}

// checkNoDuplicate fails if another process runs with this node's identity, from a copy of its data
// directory. The copy has the same votes, so the two together could elect two leaders in one term.
// It probes this node's advertised address and its address in the cluster's configuration.
func (n *Node) checkNoDuplicate(ctx context.Context) error {
	addresses := []string{n.cfg.APIAdvertise}
	if _, committed := n.replica.Machine().Configuration(); len(committed) > 0 {
		if s, known := member(raft.DecodeConfiguration(committed).Servers, n.cfg.NodeID); known {
			_, address := transport.SplitAddress(s.Address)
			addresses = append(addresses, address)
		}
	}
	for _, address := range slices.Compact(addresses) {
		other, err := n.quickStatusOf(ctx, address)
		if err != nil && ctx.Err() == nil && address == n.cfg.APIAdvertise && address != n.cfg.APIAddress {
			n.logger.Warn("this node cannot reach itself at its advertised address; if it has moved, correct its entry in "+
				"--peers, or --api-advertise and --raft-advertise", "advertised", address, "listening", n.api.Addr().String(), "error", err)
		}
		if err == nil && other.NodeId == n.cfg.NodeID && other.ClusterId == n.ClusterID() && other.Process != "" && other.Process != n.process {
			return fmt.Errorf("%w: node %s is already running at %s, and %s is a copy of its data directory: stop the "+
				"other process, or give this node its own ID and an empty directory",
				ErrMisfit, n.cfg.NodeID, address, n.cfg.DataDir)
		}
	}
	return nil
}
