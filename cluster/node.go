package cluster

import (
	"context"
	"crypto/rand"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
	"golang.org/x/sync/errgroup"

	"github.com/fanfold/fanfold/cluster/internal/api"
	"github.com/fanfold/fanfold/cluster/internal/dashboard"
	"github.com/fanfold/fanfold/cluster/internal/datadir"
	"github.com/fanfold/fanfold/cluster/internal/diskpressure"
	"github.com/fanfold/fanfold/cluster/internal/diskwatchdog"
	"github.com/fanfold/fanfold/cluster/internal/exit"
	"github.com/fanfold/fanfold/cluster/internal/logstore"
	"github.com/fanfold/fanfold/cluster/internal/metrichistory"
	"github.com/fanfold/fanfold/cluster/internal/metrics"
	"github.com/fanfold/fanfold/cluster/internal/problems"
	"github.com/fanfold/fanfold/cluster/internal/replica"
	"github.com/fanfold/fanfold/cluster/internal/resourcelimit"
	"github.com/fanfold/fanfold/cluster/internal/restorewindow"
	"github.com/fanfold/fanfold/cluster/internal/transport"
	"github.com/fanfold/fanfold/engine"
	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
	"github.com/fanfold/fanfold/sdk/api/wire"
)

// Node is one member of a cluster: a replica of the state, Raft, the API and, while it leads, the
// engine. Call Open, Run and Close in that order. The other methods are safe for concurrent use in
// between.
type Node struct {
	cfg           Config
	logger        *slog.Logger
	replica       *replica.Replica
	history       metrichistory.Recorder
	logs          *logstore.GuardedLog
	timedLog      *logstore.TimedLog
	latencies     *metrics.Latencies
	stable        *logstore.GuardedStable
	watch         *diskwatchdog.Watchdog
	api           net.Listener
	server        *http.Server
	connections   *resourcelimit.Connections // of the API port
	streams       *resourcelimit.Streams
	memory        *resourcelimit.Memory
	http          *http.Client // for this node's own calls; adds its token
	forwarding    *http.Client // for calls on behalf of others; shares the connections of http
	tokens        *tokenNote
	secure        *transport.TLS // nil: without TLS
	dialed        transport.Dialed
	hashes        recentHashes
	checks        *stateChecks
	peers         peerStatuses
	restorable    restorewindow.Tracker
	progress      applyProgress
	timeline      timeline
	handover      handover
	disk          *diskpressure.Monitor
	lagging       atomic.Bool   // see unreadyLag
	caughtUp      atomic.Bool   // this node has caught up with the leader since it started
	unchecked     atomic.Bool   // it has restarted with data, and checkAfterRestart has not returned
	backupActive  atomic.Bool   // a continuous backup has read from this node
	backedUp      atomic.Uint64 // last index that a continuous backup confirmed
	drainAPI      func()        // stops the API, so that clients move to other nodes
	clock         *engine.Clock
	writesPending chan struct{}  // capacity 1: the state's write buffer is full
	closers       []func() error // in the order of opening
	instance      atomic.Pointer[instance]
	leading       atomic.Pointer[engine.Engine] // this term's engine, once it is ready to serve
	zonesScanned  atomic.Bool                   // see zoneUpdater

	replicating       context.Context                // ends when Raft is about to stop for good
	applyingIncidents atomic.Pointer[[]fsm.Incident] // of the last entry that had any; see confirmIncidents

	process string // random; distinguishes two processes with the same node ID

	raftListener net.Listener // opened by Open, for the first instance
	self         raft.ServerAddress
	anyRaftPort  bool // its Raft address is configured with port 0, so it has no permanent one

	clientsMu sync.Mutex
	clients   map[string]apiv1connect.FanfoldClient // by API address

	identityMu     sync.Mutex
	identity       datadir.Identity
	identityWrite  chan struct{} // semaphore; see changeIdentity
	clusterIDSaved atomic.Bool   // the state's cluster ID is in node.json
	membershipLock chan struct{} // semaphore; see lockMembership
	removals       removals
	strangers      strangers

	absentPeers atomic.Pointer[[]string] // IDs that the bootstrap waits for; nil: none

	peerClosed chan struct{} // capacity 1: see notePeerClosed

	bootstrapDone chan struct{} // closed when bootstrapOrJoin has returned
	running       atomic.Bool
	failed        atomic.Pointer[ExitError]
	exited        chan struct{} // closed when Config.Exit has returned
	stop          context.CancelCauseFunc
	stopped       context.Context
	ended         chan struct{} // closed when Run has returned
	closeOnce     sync.Once
	closeErr      error
}

var _ api.Host = (*Node)(nil)

// timedHost is a Node whose API reports how long its calls take.
type timedHost struct {
	*Node
	*metrics.Latencies
}

// Open validates the configuration and the data directory, and opens the node's files and ports. It
// starts nothing. It reports all problems with the configuration at once.
func Open(cfg Config) (*Node, error) {
	cfg, err := cfg.withDefaults()
	if err != nil {
		return nil, exit.Mark(err, ErrConfig)
	}
	n := &Node{
		cfg:            cfg,
		logger:         cfg.Logger.With("node", cfg.NodeID),
		process:        rand.Text(),
		checks:         newStateChecks(),
		latencies:      metrics.NewLatencies(),
		identityWrite:  make(chan struct{}, 1),
		membershipLock: make(chan struct{}, 1),
		bootstrapDone:  make(chan struct{}),
		writesPending:  make(chan struct{}, 1),
		streams:        resourcelimit.NewStreams(cfg.plan()),
		memory:         resourcelimit.NewMemory(cfg.plan()),
		peerClosed:     make(chan struct{}, 1),
		tokens:         newTokenNote(cfg),
		exited:         make(chan struct{}),
		ended:          make(chan struct{}),
	}
	n.handover.node = n
	n.trackDials()
	n.stopped, n.stop = context.WithCancelCause(context.Background())
	n.clock = engine.NewClock(engine.ClockConfig{Wall: cfg.Now, Others: n.otherClocks, Logger: n.logger})
	n.watch = diskwatchdog.NewWatchdog(cfg.StallTimeout, n.logger, n.fail)
	if err := n.open(); err != nil {
		return nil, errors.Join(n.exitIfCorrupt(err), n.closeAll())
	}
	return n, nil
}

func (n *Node) open() error {
	lock, err := n.cfg.lockDataDir()
	if err != nil {
		return err
	}
	n.closers = append(n.closers, lock.Close)
	if n.cfg.LogBytes == logstore.DefaultSizeLimit {
		n.cfg.LogBytes = min(logstore.SizeLimit(n.cfg.FS, n.cfg.DataDir), uint64(n.cfg.plan().LogBytes))
	}
	n.openDiskMonitor()
	known, err := n.openIdentity()
	if err != nil {
		return err
	}
	if err := n.openTLS(); err != nil {
		return err
	}
	given := n.cfg
	if err := n.openListeners(); err != nil {
		return err
	}
	if err := n.checkExposure(); err != nil {
		return err
	}
	if err := n.openLogs(); err != nil {
		return err
	}
	if err := n.openState(); err != nil {
		return err
	}
	if err := n.checkClientsHaveTokens(); err != nil {
		return err
	}
	err = n.changeIdentity(func(id *datadir.Identity) {
		id.Node = n.cfg.NodeID
		if id.Cluster == "" { // for a member, see adoptProtection
			n.cfg.noteProtection(id)
		}
		noteListened(id, &given)
	})
	if err != nil {
		return err
	}
	n.openHistory()
	n.tokens.set.Store(n.identity.Tokens || n.Machine().Tokens() != nil)
	n.warnIfIgnoringTokens()
	n.forwarding = newHTTPClient(n.cfg, n.secure)
	n.http = &http.Client{Transport: &wire.Bearer{Token: n.ownToken, By: n.forwarding.Transport}}
	n.closers = append(n.closers, func() error { n.http.CloseIdleConnections(); return nil })
	n.server = n.newServer(api.New(timedHost{n, n.latencies}, n.apiConfig()))
	n.learnClusterID()
	if err := n.failure(); err != nil {
		return err
	}
	if !known {
		return nil // nothing is this node's leftover: the state directory may be a link to another's
	}
	return n.removeLeftovers()
}

func (n *Node) apiConfig() api.Config {
	return api.Config{
		Logger:       n.logger,
		Version:      n.cfg.Version,
		Address:      n.cfg.APIAdvertise,
		Client:       n.forwarding,
		ProxyGrace:   n.cfg.ProxyGrace,
		Now:          n.now,
		Zones:        n.cfg.zones,
		Acknowledged: n.cfg.Acknowledged,
		DropLease:    n.cfg.DropLease,
		Faults:       n.cfg.Faults,
		NewMetrics:   n.newMetrics,
		History:      n.history.Store,
		Changes:      n.changesAfter,
		BackedUp:     n.noteBackup,
		Restorable:   n.noteRestorable,
		Pages:        dashboard.New,
		PagesPath:    dashboard.Path,
		IgnoreTokens: n.cfg.IgnoreTokens,
		Secrets:      n.secure.Secrets,
		SecretFile:   n.secure.SecretFileState,
		BrowserHosts: n.cfg.BrowserHosts,
		NoAudit:      n.cfg.NoAudit,
		People:       n.cfg.People,
		Streams:      n.streams,
		Memory:       n.memory,

		OwnerSecret:     n.cfg.OwnerSecret,
		PortNeedsToken:  n.cfg.AnyClient || n.guardsPort(),
		Exposed:         isExposed(n.api) || isExposed(n.raftListener),
		TokensNoted:     n.tokens.set.Load,
		UntilFirstToken: n.tokens.untilFirst,
	}
}

func (n *Node) newMetrics(survey func() (*problems.Survey, error)) http.Handler {
	return metrics.New(n, n.latencies, metrics.NewProblems(n, survey, n.logger))
}

func (n *Node) openLogs() error {
	stores, err := n.cfg.OpenLogs(n.cfg.raftDir())
	if err != nil {
		return err
	}
	n.closers = append(n.closers, stores.Close)
	n.timedLog = &logstore.TimedLog{LogStore: stores.Log, Observe: n.latencies.ObserveSync, Logger: n.logger}
	cache, err := raft.NewLogCache(n.cfg.LogCacheEntries, &logstore.ChecksumLog{LogStore: n.timedLog})
	if err != nil {
		return err
	}
	overrides, err := datadir.ReadOverrides(n.cfg.FS, n.cfg.DataDir)
	if err != nil {
		return err
	}
	guard := logstore.Guard{Begin: func(operation string) func() { return n.watch.Begin(operation, ExitLogStore) }, Fail: n.failStore}
	n.stable = &logstore.GuardedStable{Store: &logstore.ChecksumStable{StableStore: stores.Stable}, Guard: guard}
	log := datadir.OverriddenLog{LogStore: cache, Overrides: overrides}
	n.logs = &logstore.GuardedLog{LogStore: log, Guard: guard, Applied: func() uint64 {
		index, _ := n.replica.Machine().Applied()
		return index
	}}
	return nil
}

func (n *Node) openState() error {
	dir, err := n.openStateDir()
	if err != nil {
		return err
	}
	started := time.Now()
	options := fsm.Options{
		Logger: n.logger, CacheBytes: n.cfg.CacheBytes, MemoryBytes: n.cfg.MemoryBytes, OpenTables: n.cfg.plan().Tables,
		CheckInvariants: n.cfg.CheckInvariants, Still: n.cfg.Reliable != nil,
		LazyExpiry:     n.cfg.Reliable == nil, // tests under virtual time can rely on the exact moment
		AfterOperation: n.cfg.AfterOperation, OnIncident: n.cfg.OnIncident, ConfirmIncidents: n.confirmIncidents,
		OnCommand: n.cfg.OnCommand, OnFatal: n.fail, OnHash: n.onHash, OnRangeHash: n.onRangeHash, OnFull: n.noteWritesPending,
		Sleep: time.Sleep, Uptime: func() time.Duration { return time.Since(started) }, Background: func(read func()) { go read() },
	}
	if n.replica, err = replica.Open(dir, options, n.logger, n.watch, n.fail); err != nil {
		return replica.ClassifyOpenError(err)
	}
	n.replica.AfterApply = func() {
		n.learnClusterID()
		n.noteAppliedTokens()
	}
	n.closers = append(n.closers, n.replica.Close)
	return nil
}

// Run serves until ctx is done or the node is closed, and then returns nil. If the node has to
// stop, Run returns the reason. It returns only when everything it started has ended, and may be
// called only once.
func (n *Node) Run(ctx context.Context) error {
	if n.running.Swap(true) {
		return errors.New("cluster: Run was called twice")
	}
	defer close(n.ended)
	if n.stopped.Err() != nil { // Close may have come first, without waiting, and closed the stores
		return n.failure()
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(n.stopped, cancel)()

	// This is everything that runs in a node, apart from Raft's own goroutines.
	background, endBackground := context.WithCancel(context.WithoutCancel(ctx))
	defer endBackground()
	logged, _ := n.logs.LastIndex() // a node that was killed before its first flush has only a log
	applied, _ := n.Machine().Applied()
	n.unchecked.Store(max(logged, applied) > 0 && n.cfg.StateCheckInterval > 0)
	var back errgroup.Group
	back.Go(func() error { return n.watch.Run(background) }) // stops the process when the disk hangs
	back.Go(func() error { return n.writeBuffered(background) })
	serving, endServing := context.WithCancel(background)
	served := make(chan struct{})
	back.Go(func() error {
		defer close(served)
		return n.serveAPI(serving)
	})
	n.drainAPI = func() {
		endServing()
		<-served
	}
	// closes connections whose certificates became invalid
	back.Go(func() error { return n.secure.Watch(background, n.isListed, n.isRevoked) })
	back.Go(func() error { return n.pollPeerStatuses(background) })
	back.Go(func() error { return n.handover.Run(background) })
	back.Go(func() error { return n.watchTokens(background) })
	back.Go(func() error { return n.adoptProtection(background) })
	back.Go(func() error { return n.flushPeriodically(background) })
	back.Go(func() error { return n.disk.Run(background) })
	back.Go(func() error { return n.indexRareKeys(background) })
	back.Go(func() error { return n.recordHistory(background) })
	back.Go(func() error { return n.catchUpAfterStart(background) })
	back.Go(func() error { return n.warnOfSchedules(background) })
	back.Go(func() error { return n.requestStateChecks(background) })
	back.Go(func() error { return n.compareHashes(background) })
	front, frontCtx := errgroup.WithContext(ctx)
	front.Go(func() error { return n.replicate(frontCtx) }) // Raft, and with it the terms of leadership
	front.Go(func() error { return n.maintainMembership(frontCtx) })

	err := front.Wait()
	endBackground()
	err = errors.Join(err, back.Wait())
	if failed := n.failure(); failed != nil {
		return failed
	}
	if errors.Is(err, context.Canceled) {
		return nil
	}
	return err
}

// replicate runs Raft, and restarts it whenever the log has to be discarded.
func (n *Node) replicate(ctx context.Context) error {
	n.replicating = ctx
	if err := n.bootstrapOrJoin(ctx); err != nil || ctx.Err() != nil {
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
		if !errors.Is(err, errRestartRaft) || ctx.Err() != nil {
			return err
		}
	}
}

// noteWritesPending is called by the state when its write buffer should be written.
func (n *Node) noteWritesPending() {
	select {
	case n.writesPending <- struct{}{}:
	default:
	}
}

// writeBuffered writes the state's write buffer in the background, until ctx is done. Closing the
// state writes the rest.
func (n *Node) writeBuffered(ctx context.Context) error {
	for {
		select {
		case <-n.writesPending:
			n.replica.Machine().Settle()
		case <-ctx.Done():
			return nil
		}
	}
}

// flushInterval is how far a node's state can go back when it is killed. The log has the rest, but a
// node applies that only once it has a leader, and serves stale reads before.
const flushInterval = time.Minute

// flushPeriodically makes the state durable if nothing else has for flushInterval, until ctx is done.
func (n *Node) flushPeriodically(ctx context.Context) error {
	if n.cfg.Reliable != nil { // a test may sleep for years of virtual time
		return nil
	}
	var due uint64 // the applied index at the previous check
	for sleep(ctx.Done(), flushInterval/2) {
		m := n.Machine()
		if m.Flushed().Index < due && !n.disk.Low() {
			_ = n.replica.Flush() // a failure stops the node
		}
		due, _ = m.Applied()
	}
	return nil
}

// Close ends Run, waits for it, flushes the state and releases the data directory. It may be called
// more than once, and without Run.
func (n *Node) Close() error {
	n.stop(nil)
	if n.running.Load() {
		<-n.ended
	}
	n.closeOnce.Do(func() { n.closeErr = n.closeAll() })
	return n.closeErr
}

func (n *Node) closeAll() error {
	var errs []error
	for _, closer := range slices.Backward(n.closers) {
		errs = append(errs, closer())
	}
	return errors.Join(errs...)
}

// Machine returns this node's copy of the state. A snapshot from the leader replaces it, so do not
// keep it beyond one request.
func (n *Node) Machine() *fsm.Machine { return n.replica.Machine() }

// Leading returns the engine if this node leads and its state is up to date.
func (n *Node) Leading() (*engine.Engine, bool) {
	e := n.leading.Load()
	return e, e != nil
}

// LeaderAPI returns the leader's API address, as far as this node knows.
func (n *Node) LeaderAPI() (address string, known bool) {
	i := n.instance.Load()
	if i == nil || n.blocked() != "" {
		return "", false
	}
	leader, _ := i.raft.LeaderWithID()
	_, address = transport.SplitAddress(leader)
	return address, address != ""
}

// waitWhileReliable blocks while no connection can fail (see Config.Reliable).
func (n *Node) waitWhileReliable(ctx context.Context) { n.waitWhileReliableOr(ctx, nil) }

// waitWhileReliableOr is waitWhileReliable, but also returns when it receives from wake.
func (n *Node) waitWhileReliableOr(ctx context.Context, wake <-chan struct{}) {
	if n.cfg.Reliable == nil {
		return
	}
	if reliable := n.cfg.Reliable(); reliable != nil {
		select {
		case <-reliable:
		case <-wake:
		case <-ctx.Done():
		}
	}
}

// sleep waits for d. It reports false if done is closed first.
func sleep(done <-chan struct{}, d time.Duration) bool {
	select {
	case <-done:
		return false
	case <-time.After(d):
		return true
	}
}
