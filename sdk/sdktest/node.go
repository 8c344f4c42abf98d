package sdktest

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/raft"

	"github.com/fanfold/fanfold/cluster"
	"github.com/fanfold/fanfold/engine"
	"github.com/fanfold/fanfold/sdk/internal/invariants"
	"github.com/fanfold/fanfold/sdk/sdktest/pipenet"
)

// node is a cluster member: its disk, which survives crashes, and its running instance.
type node struct {
	cluster *Cluster
	peer    cluster.Peer
	peers   []cluster.Peer
	log     *raftStore // Raft's log and votes; every write is durable

	live atomic.Pointer[cluster.Node] // nil: not running

	mu   sync.Mutex // guards what follows, and writes to live
	disk *vfs.MemFS
	run  chan error
}

func newNode(c *Cluster, peer cluster.Peer, peers []cluster.Peer) *node {
	return &node{cluster: c, peer: peer, peers: peers, log: newRaftStore(), disk: vfs.NewCrashableMem()}
}

// start runs the node on its disk.
func (n *node) start() error {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.live.Load() != nil {
		return fmt.Errorf("%s is running", n.peer.ID)
	}
	listener, err := n.cluster.net.Listen(n.peer.APIAddress)
	if err != nil {
		return err
	}
	live, err := cluster.Open(n.config(listener))
	if err != nil {
		listener.Close()
		return err
	}
	n.run = make(chan error, 1)
	n.live.Store(live)
	go func(run chan error) { run <- live.Run(context.Background()) }(n.run)
	return nil
}

func (n *node) config(listener *pipenet.Listener) cluster.Config {
	timeout := n.cluster.timeout
	log := n.log
	cfg := cluster.Config{
		NodeID: n.peer.ID, DataDir: "/data", FS: n.disk, Peers: n.peers,
		HeartbeatTimeout: timeout, ElectionTimeout: timeout, LeaseTimeout: timeout / 2,
		OpenLogs:      n.openLogs,
		RaftTransport: func() (raft.Transport, error) { return n.cluster.newTransport(n, log), nil },
		APIListener:   listener,
		DialAPI: func(ctx context.Context, address string) (net.Conn, error) {
			return n.dial(ctx, address, log)
		},
		Logger: n.cluster.log, CheckInvariants: n.cluster.virtual && !invariants.Skip,
		Exit: func(int) {}, // Run returns the reason
		// Allow webhooks to the test's own servers.
		WebhookAllow: []netip.Prefix{netip.MustParsePrefix("127.0.0.0/8"), netip.MustParsePrefix("::1/128")},
	}
	if n.cluster.virtual {
		// raftTransport and holdElections replace these timeouts.
		cfg.HeartbeatTimeout = 24 * time.Hour
		cfg.ElectionTimeout = 24 * time.Hour
		cfg.LeaseTimeout = 12 * time.Hour
		cfg.SnapshotInterval = time.Hour
		cfg.StallTimeout = 24 * time.Hour // an in-memory disk cannot stall
		cfg.Reliable = n.cluster.net.Reliable
	}
	return cfg
}

// dial connects the instance that has started with log. A killed one still runs while it shuts
// down, and must not forward the calls that it has received.
func (n *node) dial(ctx context.Context, address string, log *raftStore) (net.Conn, error) {
	conn, err := n.cluster.net.Dialer(n.peer.ID)(ctx, "tcp", address)
	if err != nil {
		return nil, err
	}
	n.mu.Lock() // only now, because a later kill closes the connection
	defer n.mu.Unlock()
	if n.log != log {
		conn.Close()
		return nil, &net.OpError{Op: "dial", Net: "tcp", Err: errUnplugged}
	}
	return conn, nil
}

func (n *node) openLogs(string) (cluster.LogStores, error) {
	stores := cluster.LogStores{Log: n.log, Stable: n.log, Close: func() error { return nil }}
	if n.cluster.virtual {
		quiet := quietStore{raftStore: n.log, written: n.cluster.raftWrote}
		stores.Log, stores.Stable = quiet, quiet
	}
	return stores, nil
}

// current returns the running instance, or nil.
func (n *node) current() *cluster.Node { return n.live.Load() }

// leading returns the node's engine, if the node runs and leads.
func (n *node) leading() (*engine.Engine, bool) {
	live := n.current()
	if live == nil {
		return nil, false
	}
	return live.Leading()
}

func (n *node) leads() bool {
	_, ok := n.leading()
	return ok
}

// stop shuts the node down gracefully.
func (n *node) stop() {
	n.mu.Lock()
	live, run := n.live.Swap(nil), n.run
	n.mu.Unlock()
	if live != nil {
		live.Close()
		<-run
	}
}

// kill simulates a power failure: the node sends nothing more, and loses its unsynced writes.
func (n *node) kill() {
	n.mu.Lock()
	if n.live.Load() == nil {
		n.mu.Unlock()
		return
	}
	// Raft's links go first, because a leader that loses its listener transfers its leadership.
	// The disk goes last, so that the node cannot acknowledge a write that the disk does not get.
	n.cluster.unplug(n.peer)
	n.cluster.net.Kill(n.peer.ID)
	n.disk = n.disk.CrashClone(vfs.CrashCloneCfg{})
	n.log = copyOf(n.log)
	n.mu.Unlock()
	n.stop()
}
