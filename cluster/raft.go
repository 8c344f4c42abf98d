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
	"github.com/fanfold/fanfold/cluster/internal/raftadapter"
	"github.com/fanfold/fanfold/cluster/internal/replica"
	"github.com/fanfold/fanfold/cluster/internal/transport"
)

// instance is one hashicorp/raft instance, from start to shutdown. A node has one at a time, and
// usually one for its lifetime. It starts a new one when an installed snapshot conflicts with the
// log.
type instance struct {
	node      *Node
	raft      *raft.Raft
	conf      *raft.Config // as of the start
	configMu  sync.Mutex   // serializes reloadConfig
	log       *raftLog
	store     *logstore.LeaderLog
	started   atomic.Bool // set once raft is set; Raft calls the store, FSM and transport earlier
	snapshots *replica.SnapshotStore
	catchUps  *replica.CatchUps
	rounds    *raftadapter.Rounds
	addresses raftadapter.AddressOverrides
	callers   sync.Map // by member ID: the API address that it last named; see noteCaller
	transport raft.Transport
	gate      transport.HeartbeatGate
	followers *raftadapter.Reachability
	overdue   uint64 // the index up to which compactAtStart has left the compaction to compactLog, or 0

	conflict chan struct{} // signaled when Raft must restart
	down     chan struct{} // closed when the shutdown has begun
}

// errRestartRaft ends an instance whose log conflicts with the installed state.
var errRestartRaft = errors.New("cluster: the log conflicts with the installed state; restarting Raft")

const shutdownTimeout = 15 * time.Second

// startInstance reconciles the log with the state and starts Raft.
func (n *Node) startInstance() (*instance, error) {
	catchUps := replica.NewCatchUps(func() uint64 { return n.logs.Size.Appended() }, n.catchUpLogLimit)
	down := make(chan struct{})
	i := &instance{
		node: n, conf: n.raftConfig(),
		snapshots: replica.NewSnapshotStore(n.replica, catchUps, down), catchUps: catchUps,
		rounds: raftadapter.NewRounds(), conflict: make(chan struct{}, 1), down: down,
	}
	n.logs.Floor = i.logFloor
	n.logs.BeforeAppend = i.awaitApply
	i.addresses.Redial = n.redialRaft
	i.followers = raftadapter.NewReachability(i.gate.Term)
	i.store = logstore.NewLeaderLog(n.logs, i.leadsOthers, i.down)
	if err := n.reconcile(); err != nil {
		return nil, err
	}
	network, err := n.openTransport()
	if err != nil {
		return nil, err
	}
	i.gate.Follows = i.follows
	i.gate.Inspect = func(rpc raft.RPC) {
		i.noteCaller(rpc) // before admitCandidate changes the ID
		i.admitCandidate(rpc)
	}
	network = i.gate.Guard(network)
	if i.transport, err = i.wrapTransport(network); err == nil {
		err = i.start()
	}
	if err != nil {
		return nil, errors.Join(err, transport.Close(network))
	}
	return i, nil
}

func (i *instance) start() error {
	n, conf := i.node, i.conf
	exists, err := n.hasRaftState(i.snapshots)
	if err != nil {
		return err
	}
	if initial := n.bootstrapConfiguration(i.transport.LocalAddr()); !exists && initial != nil {
		if err := n.bootstrapRaft(conf, i.snapshots, i.transport, *initial); err != nil {
			return err
		}
	}
	if n.logs.Size == nil && n.cfg.TrailingLogs < unlimitedTrailingLogs {
		n.logs.Size = logstore.NewSizeTracker(n.cfg.LogBytes)
		if err := i.compactAtStart(); err != nil {
			return err
		}
	}
	stable := i.gate.Stable(i.store.Stable(timedTerms{n.stable, i.adaptElectionTimeout}))
	logs := logstore.SnapshotLog{LogStore: i.store, Flushed: func() (index, term uint64) {
		w := n.replica.Machine().Flushed()
		return w.Index, w.Term
	}}
	if i.raft, err = raft.NewRaft(conf, (*raftFSM)(i), logs, stable, i.snapshots, i.transport); err != nil {
		return fmt.Errorf("cluster: start Raft: %w", err)
	}
	i.started.Store(true)
	i.log = newRaftLog(i.raft, conf, i.rounds, n.latencies.ObserveCommit, n.fail)
	return nil
}

func (n *Node) raftConfig() *raft.Config {
	c, scale := n.cfg, time.Duration(n.cfg.TimeoutMultiplier)
	conf := raft.DefaultConfig()
	conf.LocalID = raft.ServerID(c.NodeID)
	conf.Logger = raftadapter.NewLogger(n.logger)
	conf.HeartbeatTimeout = c.HeartbeatTimeout * scale
	conf.ElectionTimeout = c.ElectionTimeout * scale
	conf.LeaderLeaseTimeout = c.LeaseTimeout * scale
	conf.MaxAppendEntries = c.plan().Entries
	conf.BatchApplyCh = true
	conf.SnapshotThreshold = c.SnapshotThreshold
	conf.SnapshotInterval = c.SnapshotInterval
	conf.TrailingLogs = c.TrailingLogs
	conf.NoSnapshotRestoreOnStart = true // the state is the snapshot
	conf.ShutdownOnRemove = false
	conf.NoLegacyTelemetry = true
	return conf
}

// reloadConfig changes the reloadable part of Raft's configuration.
func (i *instance) reloadConfig(change func(*raft.ReloadableConfig)) {
	i.configMu.Lock()
	defer i.configMu.Unlock()
	c := i.raft.ReloadableConfig()
	change(&c)
	if err := i.raft.ReloadConfig(c); err != nil {
		i.node.logger.Warn("cannot change the Raft configuration", "error", err)
	}
}

// run serves until ctx is done or Raft must restart, and then shuts Raft down.
func (i *instance) run(ctx context.Context) error {
	terms, stop := context.WithCancel(ctx)
	defer stop()
	led := make(chan struct{})
	go func() { i.lead(terms); close(led) }()
	i.electIfSoleVoter()
	go i.watchLeaderExit(terms)
	go i.watchHeartbeats(terms)
	if i.node.logs.Size != nil {
		go i.compactLog(terms)
	}
	var err error
	select {
	case <-ctx.Done():
	case <-i.conflict:
		err = errRestartRaft
	}
	stop()
	<-led
	if err == nil {
		term := i.raft.CurrentTerm()
		tried := i.leadsOthers()
		i.transferOnShutdown()
		i.node.drainAPI() // takes a second, during which this node is still a working member
		// This node may have been elected meanwhile. But a second attempt in one term would block
		// Raft's goroutines forever if the first still waits for its target.
		if !tried || i.raft.CurrentTerm() != term {
			i.transferOnShutdown()
		}
	}
	return errors.Join(err, i.shutdown())
}

// transferOnShutdown transfers leadership before this node stops, so that the cluster does not have
// to wait for a heartbeat timeout.
func (i *instance) transferOnShutdown() {
	if !i.leadsOthers() {
		return
	}
	// Raft picks the follower with the longest log, even one that is down. A barrier puts those
	// that run ahead. If it fails, the transfer is still worth trying.
	barrier, endBarrier := context.WithTimeout(context.Background(), 500*time.Millisecond)
	defer endBarrier()
	_ = i.barrier(barrier)
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second)
	defer cancel()
	if err := i.log.wait(ctx, i.beginLastTransfer); err != nil && ctx.Err() == nil && i.leads() {
		i.node.logger.Warn("leadership transfer failed; the other nodes will elect a leader after the heartbeat timeout", "error", err)
	}
}

// beginLastTransfer starts the transfer of a leader that has no time to probe its followers. Raft
// knows best which has the longest log, but nothing of their handicaps, so it chooses only if they
// have none.
func (i *instance) beginLastTransfer() raft.Future {
	n := i.node
	servers, _ := i.members()
	running := slices.DeleteFunc(n.votersBesideSelf(servers), func(s raft.Server) bool {
		return !i.followers.Reachable(s.ID)
	})
	if !slices.ContainsFunc(running, func(s raft.Server) bool { return n.handicapOf(s) != handicap{} }) {
		return i.raft.LeadershipTransfer()
	}
	target := n.bestSuccessor(running)
	return i.raft.LeadershipTransferToServer(target.ID, target.Address)
}

// leads reports whether this node is Raft's leader. It may be called while Raft starts.
func (i *instance) leads() bool { return i.started.Load() && i.raft.State() == raft.Leader }

// leadsOthers reports whether this node leads a cluster with other voters.
func (i *instance) leadsOthers() bool { return i.leads() && i.otherVoters() > 0 }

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

// shutdown stops Raft and its transport. Raft waits for its goroutines, one of which may hang on
// the disk, so after shutdownTimeout the node gives up without closing the files under it.
func (i *instance) shutdown() error {
	future := i.raft.Shutdown()
	close(i.down)
	err := transport.Close(i.transport) // ends calls in flight without waiting for their timeouts
	done := make(chan error, 1)
	go func() { done <- errors.Join(future.Error(), i.store.WaitAll()) }() // the log's files are closed next
	select {
	case waited := <-done:
		i.log.close()
		i.snapshots.TakeReceived().Discard()
		return errors.Join(err, waited)
	case <-time.After(shutdownTimeout):
		return fmt.Errorf("%w in %v", errShutdownHangs, shutdownTimeout)
	}
}

var errShutdownHangs = errors.New("cluster: Raft did not shut down")

// raftFSM is the raft.FSM of an instance. It delegates to the replica, except for Restore, which
// also concerns the log.
type raftFSM instance

func (f *raftFSM) Apply(log *raft.Log) any { return f.ApplyBatch([]*raft.Log{log})[0] }

// ApplyBatch applies entries once they are on this node's disk. If that write failed, it responds
// with the error, and the node stops. A leader that has stepped down because it diverged keeps its
// results to itself.
func (f *raftFSM) ApplyBatch(logs []*raft.Log) []any {
	if err := f.store.Wait(logs[len(logs)-1].Index); err != nil {
		return slices.Repeat([]any{err}, len(logs))
	}
	responses := f.node.replica.ApplyBatch(logs)
	f.node.reachTime(f.node.replica.Machine().StoredNowMS())
	if !(*instance)(f).leads() && f.node.divergedAt() != 0 {
		return slices.Repeat([]any{errDiverged}, len(logs))
	}
	return responses
}

var errDiverged = errors.New("cluster: this node has diverged")

func (f *raftFSM) Snapshot() (raft.FSMSnapshot, error) { return f.node.replica.Snapshot() }
func (f *raftFSM) Restore(io.ReadCloser) error         { return (*instance)(f).restore() }

// barrier waits until every entry in this leader's log is committed and applied.
func (i *instance) barrier(ctx context.Context) error {
	return i.log.wait(ctx, func() raft.Future { return i.raft.Barrier(0) })
}
