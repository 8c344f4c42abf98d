package cluster

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/fanfold/fanfold/cluster/internal/logstore"
	"github.com/fanfold/fanfold/cluster/internal/transport"
)

// instance is one hashicorp/raft instance, from start to shutdown. A node has one at a time, and as a
// rule one for its life; it starts over when a snapshot replaced a state that the log contradicts.
type instance struct {
	node      *Node
	raft      *raft.Raft
	conf      *raft.Config // that it began with
	tuning    sync.Mutex   // held while its configuration is changed
	log       *raftLog
	store     *logstore.LeaderLog
	started   atomic.Bool // raft is set: Raft calls store, the FSM and transport before
	snapshots *snapshotStore
	lagging   *catchUps
	rounds    *rounds
	met       whereabouts
	transport raft.Transport
	gate      transport.HeartbeatGate
	peers     *reachability

	conflict chan struct{} // a value: start over
	down     chan struct{} // closed when the shutdown has begun
}

// errStartOver ends an instance whose log contradicts the installed state.
var errStartOver = errors.New("cluster: the log conflicts with the installed state; restarting Raft")

const shutdownTimeout = 15 * time.Second

// startInstance brings the log in line with the state and starts Raft.
func (n *Node) startInstance() (*instance, error) {
	lagging := newCatchUps(func() uint64 { return n.logs.Size.Appended() }, n.heldLog)
	down := make(chan struct{})
	i := &instance{node: n, conf: n.raftConfig(), snapshots: newSnapshotStore(n.replica, lagging, down), lagging: lagging, rounds: newRounds(), conflict: make(chan struct{}, 1), down: down}
	n.logs.Floor, i.met.redial = i.floor, n.redialRaft
	i.store = logstore.NewLeaderLog(n.logs, i.leadsOthers, i.down)
	if err := n.reconcile(); err != nil {
		return nil, err
	}
	network, err := n.openTransport()
	if err != nil {
		return nil, err
	}
	i.gate.Follows = i.follows
	network = i.gate.Guard(network)
	if i.transport, err = i.oneCallPerPeer(network); err == nil {
		err = i.start()
	}
	if err != nil {
		return nil, errors.Join(err, transport.Close(network))
	}
	return i, nil
}

func (i *instance) start() error {
	n, conf := i.node, i.conf
	exists, err := n.begun(i.snapshots)
	if err != nil {
		return err
	}
	if who := n.whoAmI(); !exists && who.Cluster != "" && !who.Joining {
		return &ExitError{Code: ExitCorruption, Reason: fmt.Sprintf(
			"node %s was a member of cluster %s, but its log and votes in %s are missing; empty the data directory, "+
				"remove the node from the cluster and add it under a new ID", who.Node, who.Cluster, n.cfg.DataDir)}
	}
	if founders := n.founders(i.transport.LocalAddr()); !exists && founders != nil {
		if err := n.found(conf, i.snapshots, i.transport, *founders); err != nil {
			return err
		}
	}
	if n.logs.Size == nil && n.cfg.TrailingLogs < keepAll {
		n.logs.Size = logstore.NewSizeTracker(n.cfg.LogBytes)
	}
	stable := i.gate.Stable(i.store.Stable(timedTerms{n.stable, i.votedIn}))
	if i.raft, err = raft.NewRaft(conf, (*raftFSM)(i), i.store, stable, i.snapshots, i.transport); err != nil {
		return fmt.Errorf("cluster: start Raft: %w", err)
	}
	i.peers = observePeers(i.raft)
	i.started.Store(true)
	i.log = newRaftLog(i.raft, conf, i.rounds, n.fail)
	return nil
}

func (n *Node) raftConfig() *raft.Config {
	c, scale := n.cfg, time.Duration(n.cfg.TimeoutMultiplier)
	conf := raft.DefaultConfig()
	conf.LocalID = raft.ServerID(c.NodeID)
	conf.Logger = newRaftLogger(n.logger)
	conf.HeartbeatTimeout = c.HeartbeatTimeout * scale
	conf.ElectionTimeout = c.ElectionTimeout * scale
	conf.LeaderLeaseTimeout = c.LeaseTimeout * scale
	conf.MaxAppendEntries = 64
	conf.BatchApplyCh = true
	conf.SnapshotThreshold = c.SnapshotThreshold
	conf.SnapshotInterval = c.SnapshotInterval
	conf.TrailingLogs = c.TrailingLogs
	conf.NoSnapshotRestoreOnStart = true // the state is the snapshot
	conf.ShutdownOnRemove = false
	conf.NoLegacyTelemetry = true
	return conf
}

// tune changes what can be changed of Raft's configuration while it runs.
func (i *instance) tune(change func(*raft.ReloadableConfig)) {
	i.tuning.Lock()
	defer i.tuning.Unlock()
	c := i.raft.ReloadableConfig()
	change(&c)
	if err := i.raft.ReloadConfig(c); err != nil {
		i.node.logger.Warn("cannot change the Raft configuration", "error", err)
	}
}

// run serves until ctx is done or the instance must start over, and shuts Raft down.
func (i *instance) run(ctx context.Context) error {
	terms, stop := context.WithCancel(ctx)
	defer stop()
	led := make(chan struct{})
	go func() { i.lead(terms); close(led) }()
	go i.succeed(terms)
	go i.missLeader(terms)
	if i.node.logs.Size != nil {
		go i.cutLog(terms)
	}
	var err error
	select {
	case <-ctx.Done():
	case <-i.conflict:
		err = errStartOver
	}
	stop()
	<-led
	if err == nil {
		i.handOver()
		i.node.sendOn() // takes a second, in which the cluster still has all its nodes
		i.handOver()    // it may have been elected meanwhile
	}
	return errors.Join(err, i.shutdown())
}

// handOver makes another node the leader before this one goes: the cluster then does not wait for a
// heartbeat to be missed.
func (i *instance) handOver() {
	if !i.leadsOthers() {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second)
	defer cancel()
	if err := i.log.wait(ctx, i.raft.LeadershipTransfer); err != nil && ctx.Err() == nil {
		i.node.logger.Warn("leadership transfer failed; the other nodes will elect a leader after the heartbeat timeout", "error", err)
	}
}

// leadsOthers may be called while Raft starts.
func (i *instance) leadsOthers() bool {
	return i.started.Load() && i.raft.State() == raft.Leader && i.otherVoters() > 0
}

// follows implements transport.HeartbeatGate.Follows.
func (i *instance) follows(term uint64) bool {
	return i.started.Load() && i.raft.State() == raft.Follower && i.raft.CurrentTerm() == term
}

func (i *instance) otherVoters() (count int) {
	for _, s := range i.raft.GetConfiguration().Configuration().Servers {
		if s.Suffrage == raft.Voter && s.ID != raft.ServerID(i.node.cfg.NodeID) {
			count++
		}
	}
	return count
}

// shutdown ends Raft and its transport. Raft waits for its goroutines, and one of them may hang on
// a disk: after shutdownTimeout the node gives up, without closing the files under it.
func (i *instance) shutdown() error {
	future := i.raft.Shutdown()
	close(i.down)
	err := transport.Close(i.transport) // calls on their way end now, not at their timeouts
	done := make(chan error, 1)
	go func() { done <- errors.Join(future.Error(), i.store.WaitAll()) }() // the log's files are closed next
	select {
	case waited := <-done:
		i.log.close()
		return errors.Join(err, waited)
	case <-time.After(shutdownTimeout):
		return fmt.Errorf("%w in %v", errShutdownHangs, shutdownTimeout)
	}
}

var errShutdownHangs = errors.New("cluster: Raft did not shut down")

// floor is the first log index that must be kept.
func (i *instance) floor() uint64 {
	floor := i.node.replica.machine().Flushed().Index
	if !i.started.Load() || i.raft.State() != raft.Leader {
		i.lagging.end()
	}
	if needed, ok := i.lagging.lowest(); ok {
		floor = min(floor, needed)
	}
	return floor
}

// raftFSM is what Raft calls: the replica, and the installing of snapshots, which concerns the log
// as well.
type raftFSM instance

func (f *raftFSM) Apply(log *raft.Log) any { return f.ApplyBatch([]*raft.Log{log})[0] }

// ApplyBatch applies entries that are on this node's disk. When that has failed, it answers with the error, and the node ends.
func (f *raftFSM) ApplyBatch(logs []*raft.Log) []any {
	if err := f.store.Wait(logs[len(logs)-1].Index); err != nil {
		return slices.Repeat([]any{err}, len(logs))
	}
	return f.node.replica.ApplyBatch(logs)
}

func (f *raftFSM) Snapshot() (raft.FSMSnapshot, error)      { return f.node.replica.Snapshot() }
func (f *raftFSM) Restore(source io.ReadCloser) (err error) { return (*instance)(f).restore(source) }
