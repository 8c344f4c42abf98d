package cluster

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"connectrpc.com/connect"
	"github.com/hashicorp/raft"

	"github.com/fanfold/fanfold/cluster/internal/authprobe"
	"github.com/fanfold/fanfold/cluster/internal/datadir"
	"github.com/fanfold/fanfold/cluster/internal/logstore"
	"github.com/fanfold/fanfold/cluster/internal/replica"
	"github.com/fanfold/fanfold/cluster/internal/transport"
	"github.com/fanfold/fanfold/cluster/secret"
	"github.com/fanfold/fanfold/cluster/statusview"
	"github.com/fanfold/fanfold/dag/subcode"
	"github.com/fanfold/fanfold/fsm"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/wire"
)

// bootstrapOrJoin decides whether a node with an empty data directory bootstraps a cluster or joins
// one.
//
// A node that lost its disk looks like a new one. It must not take part under its old member entry
// even for a moment: it may have voted in this term or acknowledged an entry, and has forgotten
// both. So before Raft starts, an empty node polls the others. If it finds a cluster, it has the
// leader remove the former member with its ID, and then joins like a new node, as a non-voter until
// it has caught up. By then it holds entries of the current term, so it cannot help to elect a node
// that lacks what it once acknowledged.
//
// Peers bootstrap only when a majority of them respond, or all with Config.WaitForPeers, and none
// of them belongs to a cluster.
func (n *Node) bootstrapOrJoin(ctx context.Context) error {
	defer close(n.bootstrapDone)
	exists, err := n.hasRaftState(replica.NewSnapshotStore(n.replica, nil, nil))
	if err != nil {
		return err
	}
	if exists || n.ClusterID() != "" {
		return n.checkNoDuplicate(ctx)
	}
	if len(n.seedAddresses()) == 0 {
		return nil
	}
	defer n.absentPeers.Store(nil)
	lastError := ""
	for round := 0; ctx.Err() == nil; round++ {
		poll, err := n.pollSeeds(ctx)
		if poll.joined || errors.Is(err, ErrMisfit) {
			return err
		}
		if n.mayBootstrap(poll) {
			if len(poll.absent) > 0 {
				n.logger.Warn("bootstrapping a new, empty cluster without some peers; if they have data, stop this "+
					"node now. Without --wait-for-peers=false, it would have waited",
					"absent", poll.absent, "error", poll.silence)
			}
			return nil
		}
		n.absentPeers.Store(&poll.absent)
		if err != nil && gist(err) != lastError {
			lastError = gist(err)
			n.logger.Warn("this node has no data and cannot start yet", "error", err)
		} else if round%50 == 10 {
			n.logger.Info("this node has no data; waiting for the other nodes before starting Raft",
				"absent", poll.absent, "asked", n.seedAddresses(), "error", errors.Join(err, poll.silence))
		}
		sleep(ctx.Done(), joinRetry/3)
	}
	return nil
}

// gist returns the part of an error that stays the same while its cause does. One about clocks has
// the current time.
func gist(err error) string {
	if secret.BlamesClock(err) {
		return statusview.AbsentOtherClock
	}
	return err.Error()
}

// peerPoll is what a node without data has learned from asking every other node once.
type peerPoll struct {
	empty   int      // nodes that have no data either
	absent  []string // IDs of the peers that did not respond
	silence error    // why addresses did not respond, such as a certificate of another CA
	cluster bool     // some node belongs to a cluster
	foreign bool     // some node has another secret or clock, and may belong to a cluster
	joined  bool
}

func (n *Node) mayBootstrap(p peerPoll) bool {
	needed := len(n.cfg.Peers)/2 + 1
	if n.cfg.WaitForPeers {
		needed = len(n.cfg.Peers)
	}
	return len(n.cfg.Join) == 0 && !p.cluster && !p.foreign && p.empty+1 >= needed
}

// pollSeeds asks every seed address once, and starts to join a cluster if it finds one. err says
// why that failed, or which peer prevents a bootstrap.
func (n *Node) pollSeeds(ctx context.Context) (poll peerPoll, err error) {
	var unlistedMembers []*apiv1.ClusterStatusResponse
	for _, address := range n.seedAddresses() {
		status, unreachable := n.statusOf(ctx, address)
		id := n.peerAt(address)
		peer := cmp.Or(id, address)
		switch code := connect.CodeOf(unreachable); {
		case secret.BlamesClock(unreachable):
			n.dialed.Disconnect(address) // the peer checks a certificate once for each connection
			poll.absent = append(poll.absent, peer+" "+statusview.AbsentOtherClock)
			poll.foreign = true
			err = fmt.Errorf("the clocks of %s and this node differ; correct the wrong one: %w", peer, unreachable)
		case errors.Is(unreachable, secret.ErrOther), n.cfg.hasSecret() && lacksCredential(unreachable):
			poll.absent = append(poll.absent, peer+" "+statusview.AbsentOtherSecret)
			poll.foreign = true
			err = fmt.Errorf("%s has another secret than this node: give all nodes the same secret file", peer)
		case code == connect.CodeUnauthenticated || code == connect.CodePermissionDenied:
			poll.cluster = true
			err = fmt.Errorf("%s: %w; a joining node needs a token with the join role in FANFOLD_TOKEN: create one with "+
				"`fanfold token create`", address, unreachable)
		case unreachable != nil:
			poll.silence = errors.Join(poll.silence, fmt.Errorf("%s: %w", address, unreachable))
			if id != "" {
				poll.absent = append(poll.absent, id)
			}
		case status.ClusterId != "":
			poll.cluster = true // even if it is unlisted: the node that was meant may have data
			if unlisted := n.checkListedCluster(address, status, unlistedMembers); unlisted != nil {
				unlistedMembers = append(unlistedMembers, status)
				n.dialed.Disconnect(address) // the name may resolve differently next time
				poll.absent = append(poll.absent, peer+" "+statusview.AbsentOtherCluster)
				err = unlisted
				continue
			}
			poll.joined, err = n.prepareJoin(ctx, address)
			if poll.joined || errors.Is(err, ErrMisfit) {
				return poll, err
			}
			err = fmt.Errorf("node %s has the data of cluster %s, but joining it failed: %w", status.NodeId, status.ClusterId, err)
		default:
			if differs := n.checkBootstrapPeer(address, status); differs != nil {
				n.dialed.Disconnect(address) // the name may resolve differently next time
				err = differs
				if n.cfg.hasSecret() {
					poll.absent = append(poll.absent, peer+" "+statusview.AbsentOtherList)
					err = fmt.Errorf("the nodes differ in --hosts, which stands for --peers: %w", differs)
				}
			} else {
				poll.empty++
			}
		}
	}
	return poll, err
}

// lacksCredential reports whether another node has not accepted this node's certificate.
func lacksCredential(err error) bool {
	return wire.ErrorInfo(err).GetSubcode() == subcode.TokenRequired
}

// prepareJoin has the leader of an existing cluster commit the removal of any former member with
// this node's ID. The member list in a node's status is no proof of that, because a change in it
// may still be rolled back.
func (n *Node) prepareJoin(ctx context.Context, through string) (joined bool, err error) {
	// The log may deliver years of jobs before the first token, so ask before it starts.
	if !n.cfg.hasSecret() && n.askForTokens(ctx, through) == authprobe.Exist {
		n.noteTokens(true)
	}
	raftAddress := cmp.Or(n.cfg.RaftAdvertise, n.cfg.APIAdvertise)
	clusterID, err := n.callAddNode(ctx, through, raftAddress, n.cfg.APIAdvertise, emptyNode)
	if err != nil {
		return false, err
	}
	return true, n.changeIdentity(func(id *datadir.Identity) { id.Cluster, id.Joining = clusterID, true })
}

// bootstrapPeerList returns the peers with which this node will bootstrap, sorted and in the syntax
// of --peers. It returns "" if the node belongs to a cluster or has no peers.
func (n *Node) bootstrapPeerList() string {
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

// seedAddresses returns the API addresses in Config.Join, or else those of the other Peers.
func (n *Node) seedAddresses() (addresses []string) {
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

// bootstrapConfiguration returns the initial configuration of a new node, or nil if the node joins
// an existing cluster. All peers write the same first entry, so it does not matter which leads
// first.
func (n *Node) bootstrapConfiguration(self raft.ServerAddress) *raft.Configuration {
	if len(n.cfg.Join) > 0 || n.ClusterID() != "" {
		return nil
	}
	if len(n.cfg.Peers) == 0 {
		return &raft.Configuration{Servers: []raft.Server{{ID: raft.ServerID(n.cfg.NodeID), Address: self}}}
	}
	conf := &raft.Configuration{}
	for _, p := range n.cfg.Peers {
		conf.Servers = append(conf.Servers, raft.Server{ID: raft.ServerID(p.ID), Address: ServerAddress(p.RaftAddress, p.APIAddress)})
	}
	return conf
}

// hasRaftState reports whether this node has taken part in a cluster.
//
// Bootstrapping is two writes: the first term, and the configuration as the first log entry. A node
// that stopped between them, because of a full disk or a power failure, has a term but no
// configuration, and would wait for a leader forever. It has not communicated yet, because any node
// that votes, leads or receives an entry has a term above the first. So it may bootstrap again.
func (n *Node) hasRaftState(snapshots raft.SnapshotStore) (bool, error) {
	exists, err := raft.HasExistingState(n.logs, n.stable, snapshots)
	if err != nil || !exists {
		return exists, err
	}
	last, err := n.logs.LastIndex()
	if err != nil || last > 0 {
		return true, err
	}
	if index, _ := n.replica.Machine().Applied(); index > 0 {
		return true, nil
	}
	term, err := n.stable.GetUint64([]byte(logstore.TermKey))
	return term > firstTerm, err
}

const firstTerm = 1

// bootstrapRaft writes the first term and the initial configuration. Every peer writes the same.
func (n *Node) bootstrapRaft(conf *raft.Config, snapshots raft.SnapshotStore, transport raft.Transport, members raft.Configuration) error {
	if err := raft.BootstrapCluster(conf, n.logs, &termlessStore{n.stable}, snapshots, transport, members); err != nil {
		return fmt.Errorf("cluster: bootstrap: %w", err)
	}
	return nil
}

// termlessStore hides the term left by an interrupted bootstrap, because Raft refuses to bootstrap
// when a term exists.
type termlessStore struct{ raft.StableStore }

func (*termlessStore) GetUint64([]byte) (uint64, error) { return 0, nil }

// initClusterID gives a new cluster its ID, 128 random bits in the replicated state. It is the
// first command of the log.
func (i *instance) initClusterID(ctx context.Context) error {
	n := i.node
	if n.replica.Machine().ClusterID() != "" {
		return nil
	}
	if n.claimedBy() != "" { // a second cluster would accept jobs, and require no token
		<-ctx.Done()
		return ctx.Err()
	}
	var id [transport.ClusterIDLen / 2]byte
	rand.Read(id[:])
	// The timestamp is 0, because cluster time starts with the engine's first entry.
	entry, err := fsm.EncodeEntry(0, fsm.FoundCluster(id, i.bootstrapVersion(ctx)))
	if err != nil {
		return err
	}
	done := make(chan error, 1)
	i.log.Propose(entry, func(_ *fsm.Result, err error) { done <- err })
	select {
	case err = <-done:
	case <-ctx.Done():
		return ctx.Err()
	}
	if err == nil {
		n.logger.Info("bootstrapped a new cluster", "cluster", hex.EncodeToString(id[:]))
		n.learnClusterID()
	}
	return err
}

// bootstrapVersionTimeout is how long a new cluster's leader waits for the other peers' versions.
const bootstrapVersionTimeout = 500 * time.Millisecond

// bootstrapVersion returns the newest cluster version that all responding peers support. Different
// binaries may bootstrap a cluster together, but never at a version at which this one runs no jobs.
func (i *instance) bootstrapVersion(ctx context.Context) uint32 {
	ctx, cancel := context.WithTimeout(ctx, bootstrapVersionTimeout)
	defer cancel()
	answers := make(chan uint32)
	others := i.node.otherMembers()
	for _, address := range others {
		go func() {
			peer, err := i.node.fetchPeerStatus(ctx, address)
			if err != nil {
				peer.maxVersion = fsm.Version
			}
			answers <- peer.maxVersion
		}()
	}
	version := min(fsm.Version, i.node.cfg.maxVersion)
	for range others {
		version = min(version, <-answers)
	}
	return max(version, i.node.cfg.minVersion)
}
