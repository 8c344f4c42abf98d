package cluster

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
	"golang.org/x/sync/errgroup"

	"github.com/fanfold/fanfold/cluster/api"
	"github.com/fanfold/fanfold/cluster/dashboard"
	"github.com/fanfold/fanfold/cluster/internal/diskguard"
	"github.com/fanfold/fanfold/cluster/internal/history"
	"github.com/fanfold/fanfold/cluster/internal/logstore"
	"github.com/fanfold/fanfold/cluster/internal/transport"
	"github.com/fanfold/fanfold/cluster/metrics"
	"github.com/fanfold/fanfold/engine"
	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/sdk/api/wire"
)

// Node is one member of a cluster: a replica of the state, Raft, the API, and, while it leads, the
// engine. Open, Run, Close; the other methods are safe from any goroutine in between.
type Node struct {
	cfg        Config
	logger     *slog.Logger
	replica    *replica
	history    history.Recorder
	logs       *logstore.GuardedLog
	stable     *logstore.GuardedStable
	watch      *diskguard.Watchdog
	api        net.Listener
	server     *http.Server
	http       *http.Client
	secure     *transport.TLS // nil: without TLS
	dialed     transport.Dialed
	hashes     hashes
	checks     *stateChecks
	neighbours neighbours
	progress   progress
	tight      atomic.Bool                 // its disk has no room for new jobs
	intake     atomic.Pointer[fsm.Refusal] // why the cluster takes none, as this node sees it
	limit      atomic.Pointer[intakeLimit] // see headroom.go
	disk       atomic.Pointer[diskSample]  // nil: its size is unknown
	rejected   atomic.Uint64               // requests, for lack of disk space
	current    atomic.Bool                 // since its start this node has had all that the leader had
	followed   atomic.Bool                 // see Status
	backedUp   atomic.Uint64               // see Status
	sendOn     func()                      // ends the API: clients go to other nodes
	clock      *engine.Clock
	full       chan struct{}  // capacity 1: the state has changes to write
	closers    []func() error // in the order of opening
	instance   atomic.Pointer[instance]
	leading    atomic.Pointer[engine.Engine] // of this term, when this node is ready to answer
	zonesRead  atomic.Bool                   // see zoneKeeper

	process string // drawn at the start: two processes with one identity differ in it

	raftListener net.Listener // opened by Open, for the first instance
	self         raft.ServerAddress

	identityMu    sync.Mutex
	identity      identity
	named         atomic.Bool   // the state's cluster id is in node.json
	membersChange chan struct{} // held during a change of members

	absentPeers atomic.Pointer[[]string] // IDs that the bootstrap waits for; nil: none

	partings chan struct{} // capacity 1: see parted

	met     chan struct{} // closed when it is decided whether the node founds or joins
	running atomic.Bool
	failed  atomic.Pointer[ExitError]
	stop    context.CancelCauseFunc
	stopped context.Context
	ended   chan struct{} // closed when Run has returned
	close   sync.Once
	closing error
}

var _ api.Host = (*Node)(nil)

// Open checks the configuration and the data directory, and opens what the node needs. It starts
// nothing; it returns every problem with the configuration at once.
func Open(cfg Config) (*Node, error) {
	cfg, err := cfg.withDefaults()
	if err != nil {
		return nil, err
	}
	n := &Node{cfg: cfg, logger: cfg.Logger.With("node", cfg.NodeID), membersChange: make(chan struct{}, 1), met: make(chan struct{}), full: make(chan struct{}, 1), partings: make(chan struct{}, 1), ended: make(chan struct{}), process: rand.Text()}
	n.checks = newStateChecks()
	n.trackDials()
	n.stopped, n.stop = context.WithCancelCause(context.Background())
	n.clock = engine.NewClock(engine.ClockConfig{Wall: cfg.Now, Others: n.otherClocks, Logger: n.logger})
	n.watch = diskguard.NewWatchdog(cfg.StallTimeout, n.logger, n.fail)
	if err := n.open(); err != nil {
		return nil, errors.Join(refuseDamaged(cfg.DataDir, err), n.closeAll())
	}
	return n, nil
}

func (n *Node) open() error {
	lock, err := lockDataDir(n.cfg.FS, n.cfg.DataDir)
	if err != nil {
		return err
	}
	n.closers = append(n.closers, lock.Close)
	if n.cfg.LogBytes == logstore.DefaultSizeLimit {
		n.cfg.LogBytes = logstore.SizeLimit(n.cfg.FS, n.cfg.DataDir)
	}
	n.measureDisk()
	known, err := n.openIdentity()
	if err != nil {
		return err
	}
	if n.secure, err = transport.OpenTLS(n.cfg.Certificates, n.cfg.NodeID, n.logger); err != nil {
		return err
	}
	if err := n.openListeners(); err != nil {
		return err
	}
	if err := n.openLogs(); err != nil {
		return err
	}
	if err := n.openState(); err != nil {
		return err
	}
	if index, _ := n.replica.machine().Applied(); index > 0 && !known {
		return &ExitError{Code: ExitCorruption, Reason: fmt.Sprintf("%s contains a state, but %s is missing", n.cfg.DataDir, identityFile)}
	}
	if err := n.changeIdentity(func(id *identity) { id.Node = n.cfg.NodeID }); err != nil {
		return err
	}
	n.openHistory()
	n.http = newHTTPClient(n.cfg, n.secure)
	n.http.Transport = &wire.Bearer{Token: n.ownToken, By: n.http.Transport}
	n.closers = append(n.closers, func() error { n.http.CloseIdleConnections(); return nil })
	n.server = n.newServer(api.New(n, api.Config{Logger: n.logger, Acknowledged: n.cfg.Acknowledged, Client: n.http, Address: n.cfg.APIAdvertise, ProxyGrace: n.cfg.ProxyGrace, Version: n.cfg.Version, Now: n.now, Zones: n.cfg.zones, Metrics: metrics.New(n), History: n.history.Store, Changes: n.changesAfter, BackedUp: n.noteBackup, Pages: dashboard.New, PagesPath: dashboard.Path, IgnoreTokens: n.cfg.IgnoreTokens, NoAudit: n.cfg.NoAudit, People: n.cfg.People}))
	if n.learnClusterID(); n.failed.Load() != nil {
		return n.failed.Load()
	}
	return nil
}

func (n *Node) openIdentity() (known bool, err error) {
	n.identity, known, err = readIdentity(n.cfg.FS, n.cfg.DataDir)
	if known && n.identity.Node != n.cfg.NodeID {
		return known, fmt.Errorf("cluster: the data directory %s belongs to node %q, not %q: start it as %q, or give this node its own directory",
			n.cfg.DataDir, n.identity.Node, n.cfg.NodeID, n.identity.Node)
	}
	if known && n.identity.Removed {
		return known, n.removed()
	}
	return known, err
}

func (n *Node) openLogs() error {
	stores, err := n.cfg.OpenLogs(n.cfg.raftDir())
	if err != nil {
		return err
	}
	n.closers = append(n.closers, stores.Close)
	cache, err := raft.NewLogCache(n.cfg.LogCacheEntries, &logstore.ChecksumLog{LogStore: stores.Log})
	if err != nil {
		return err
	}
	amended, err := readAmendments(n.cfg.FS, n.cfg.DataDir)
	if err != nil {
		return err
	}
	guard := logstore.Guard{Begin: func(operation string) func() { return n.watch.Begin(operation, ExitLogStore) }, Fail: n.failStore}
	n.stable = &logstore.GuardedStable{Store: &logstore.ChecksumStable{StableStore: stores.Stable}, Guard: guard}
	n.logs = &logstore.GuardedLog{LogStore: amendedLog{cache, amended}, Guard: guard, Applied: func() uint64 {
		index, _ := n.replica.machine().Applied()
		return index
	}}
	return nil
}

func (n *Node) openState() error {
	dir, err := openStateDir(n.cfg.FS, n.cfg.stateDir())
	if err != nil {
		return err
	}
	born := time.Now()
	options := fsm.Options{
		Logger: n.logger, CacheBytes: n.cfg.CacheBytes, MemoryBytes: n.cfg.MemoryBytes, CheckInvariants: n.cfg.CheckInvariants, Still: n.cfg.Calm != nil,
		AfterOperation: n.cfg.AfterOperation, OnIncident: n.cfg.OnIncident,
		OnCommand: n.cfg.OnCommand, OnFatal: n.fail, OnHash: n.onHash, OnRangeHash: n.onRangeHash, OnFull: n.unwritten,
		Sleep: time.Sleep, Uptime: func() time.Duration { return time.Since(born) }, Background: func(read func()) { go read() },
	}
	if n.replica, err = openReplica(dir, options, n.logger, n.watch, n.fail); err != nil {
		return damagedState(err)
	}
	n.replica.applied = n.learnClusterID
	n.closers = append(n.closers, n.replica.Close)
	return nil
}

// Run serves until ctx is done or the node is closed, and returns nil then; or until it must stop,
// and says why. It returns when everything it started has ended. It runs once.
func (n *Node) Run(ctx context.Context) error {
	if n.running.Swap(true) {
		return errors.New("cluster: Run was called twice")
	}
	defer close(n.ended)
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(n.stopped, cancel)()

	// Everything that runs in a node, beside what Raft starts itself:
	background, endBackground := context.WithCancel(context.WithoutCancel(ctx))
	defer endBackground()
	var back errgroup.Group
	back.Go(func() error { return n.watch.Run(background) }) // ends the process when the disk hangs
	back.Go(func() error { return n.settle(background) })    // writes what entries have changed, beside the answers to them
	serving, endServing := context.WithCancel(background)
	served := make(chan struct{})
	back.Go(func() error { defer close(served); return n.serveAPI(serving) }) // answers
	n.sendOn = func() { endServing(); <-served }
	back.Go(func() error { return n.secure.Watch(background, n.isListed, n.isRevoked) }) // ends connections whose certificates do not count any more
	back.Go(func() error { return n.askNeighbours(background) })
	back.Go(func() error { return n.reclaimSpace(background) })
	back.Go(func() error { return n.recordHistory(background) })
	back.Go(func() error { return n.becomeCurrent(background) })
	back.Go(func() error { return n.warnOfSchedules(background) })
	back.Go(func() error { return n.requestStateChecks(background) })
	back.Go(func() error { return n.compareHashes(background) })
	front, frontCtx := errgroup.WithContext(ctx)
	front.Go(func() error { return n.replicate(frontCtx) }) // Raft, and with it the terms of leadership
	front.Go(func() error { return n.join(frontCtx) })      // asks to be taken in, and looks after the node's place among the members

	err := front.Wait()
	endBackground()
	err = errors.Join(err, back.Wait())
	if failed := n.failed.Load(); failed != nil {
		return failed
	}
	if errors.Is(err, context.Canceled) {
		return nil
	}
	return err
}

// replicate runs Raft, and starts it over when the log had to be discarded.
func (n *Node) replicate(ctx context.Context) error {
	if err := n.meet(ctx); err != nil || ctx.Err() != nil {
		return err
	}
	for {
		i, err := n.startInstance()
		if err != nil {
			return err
		}
		n.instance.Store(i)
		err = i.run(ctx)
		n.instance.Store(nil)
		if !errors.Is(err, errStartOver) || ctx.Err() != nil {
			return err
		}
	}
}

// unwritten is told by the state that it has changes to write.
func (n *Node) unwritten() {
	select {
	case n.full <- struct{}{}:
	default:
	}
}

// settle writes them, until ctx is done. What is left then is written when the state is closed.
func (n *Node) settle(ctx context.Context) error {
	for {
		select {
		case <-n.full:
			n.replica.machine().Settle()
		case <-ctx.Done():
			return nil
		}
	}
}

// fail ends the process: it logs why and calls Config.Exit, once. It may be called with anything
// half done, and by a goroutine that holds locks; it only reads.
func (n *Node) fail(code int, reason string) {
	failure := &ExitError{Code: code, Reason: reason}
	if !n.failed.CompareAndSwap(nil, failure) {
		return
	}
	diskguard.BestEffort(func() { n.logger.Error("node is stopping", "code", code, "reason", reason) }) // whoever reads them may wait for the disk that hangs
	n.cfg.Exit(code)
	n.stop(failure) // only where Exit returns: in tests
}

// Close ends Run, waits for it, flushes the state and releases the data directory. It may be called
// more than once, and without Run.
func (n *Node) Close() error {
	n.stop(nil)
	if n.running.Load() {
		<-n.ended
	}
	n.close.Do(func() { n.closing = n.closeAll() })
	return n.closing
}

func (n *Node) closeAll() error {
	var errs []error
	for i := len(n.closers) - 1; i >= 0; i-- {
		errs = append(errs, n.closers[i]())
	}
	return errors.Join(errs...)
}

// Machine returns this node's copy of the state. A snapshot from the leader replaces it: do not keep
// it longer than a call.
func (n *Node) Machine() *fsm.Machine { return n.replica.machine() }

// ownToken is what this node shows to others. Before it is a member it knows only what it was given.
func (n *Node) ownToken() string {
	if set := n.Machine().Tokens(); set != nil {
		return set.NodeSecret()
	}
	return n.cfg.Token
}

// Leading returns the engine when this node leads and its state is current.
func (n *Node) Leading() (*engine.Engine, bool) {
	e := n.leading.Load()
	return e, e != nil
}

// LeaderAPI returns where the leader answers, as far as this node knows.
func (n *Node) LeaderAPI() (address string, known bool) {
	i := n.instance.Load()
	if i == nil {
		return "", false
	}
	leader, _ := i.raft.LeaderWithID()
	_, address = transport.SplitAddress(leader)
	return address, address != ""
}
