package sdktest

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/raft"

	"github.com/fanfold/fanfold/cluster"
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
	cfg := cluster.Config{
		NodeID: n.peer.ID, DataDir: "/data", FS: n.disk, Peers: n.peers,
		HeartbeatTimeout: timeout, ElectionTimeout: timeout, LeaseTimeout: timeout / 2,
		OpenLogs: func(string) (cluster.LogStores, error) {
			return cluster.LogStores{Log: n.log, Stable: n.log, Close: func() error { return nil }}, nil
		},
		RaftTransport: func() (raft.Transport, error) { return n.cluster.newTransport(n), nil },
		APIListener:   listener,
		DialAPI: func(ctx context.Context, address string) (net.Conn, error) {
			return n.cluster.net.Dialer(n.peer.ID)(ctx, "tcp", address)
		},
		Logger: n.cluster.log, CheckInvariants: n.cluster.virtual,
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
		cfg.Calm = n.cluster.net.Calm
	}
	return cfg
}

// current returns the running instance, or nil.
func (n *node) current() *cluster.Node { return n.live.Load() }

func (n *node) leads() bool {
	live := n.current()
	if live == nil {
		return false
	}
	_, ok := live.Leading()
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
	n.disk = n.disk.CrashClone(vfs.CrashCloneCfg{})
	n.log = copyOf(n.log)
	n.mu.Unlock()
	n.cluster.unplug(n.peer)
	n.stop()
}

// raftStore is an in-memory Raft log and stable store.
type raftStore struct {
	*raft.InmemStore // the log

	mu     sync.Mutex // guards what follows
	stable map[string][]byte
	grown  chan struct{} // closed when the log has grown
}

func newRaftStore() *raftStore {
	return &raftStore{InmemStore: raft.NewInmemStore(), stable: map[string][]byte{}, grown: make(chan struct{})}
}

// StoreLogs appends to the log and wakes the goroutines that wait for it to grow.
func (m *raftStore) StoreLogs(logs []*raft.Log) error {
	err := m.InmemStore.StoreLogs(logs)
	m.mu.Lock()
	defer m.mu.Unlock()
	close(m.grown)
	m.grown = make(chan struct{})
	return err
}

func (m *raftStore) grows() <-chan struct{} {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.grown
}

func (m *raftStore) Set(key, value []byte) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.stable[string(key)] = bytes.Clone(value)
	return nil
}

// Get returns nil without an error for a missing key, as Raft expects.
func (m *raftStore) Get(key []byte) ([]byte, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return bytes.Clone(m.stable[string(key)]), nil
}

func (m *raftStore) SetUint64(key []byte, value uint64) error {
	return m.Set(key, binary.BigEndian.AppendUint64(nil, value))
}

func (m *raftStore) GetUint64(key []byte) (uint64, error) {
	value, err := m.Get(key)
	if len(value) < 8 {
		return 0, err
	}
	return binary.BigEndian.Uint64(value), err
}

// compare orders two logs by how up to date they are, as in a Raft election.
func (m *raftStore) compare(other *raftStore) int {
	last := func(m *raftStore) (term, index uint64) {
		var entry raft.Log
		index, _ = m.LastIndex()
		if index > 0 && m.GetLog(index, &entry) == nil {
			term = entry.Term
		}
		return term, index
	}
	aTerm, a := last(m)
	bTerm, b := last(other)
	return cmp.Or(cmp.Compare(aTerm, bTerm), cmp.Compare(a, b))
}

// copyOf snapshots a store, so that later writes of the dying node are lost.
func copyOf(from *raftStore) *raftStore {
	to := newRaftStore()
	first, _ := from.FirstIndex()
	last, _ := from.LastIndex()
	for i := first; i > 0 && i <= last; i++ {
		entry := new(raft.Log)
		if from.GetLog(i, entry) == nil {
			_ = to.StoreLog(entry)
		}
	}
	from.mu.Lock()
	defer from.mu.Unlock()
	to.stable = maps.Clone(from.stable)
	return to
}

// rpcTimeout limits one Raft RPC.
const rpcTimeout = 200 * time.Millisecond

// newTransport creates a node's Raft transport and connects it to the nodes that it can reach.
func (c *Cluster) newTransport(n *node) raft.Transport {
	address, made := raft.NewInmemTransportWithTimeout(raftAddress(n.peer), rpcTimeout)
	c.mu.Lock()
	defer c.mu.Unlock()
	made.Connect(address, made) // for campaign
	w := &raftTransport{
		InmemTransport: made, cluster: c, node: n.peer, log: n.log, closed: make(chan struct{}),
		acked: map[raft.ServerID]position{}, lost: map[raft.ServerID]bool{},
	}
	c.transports[address] = w
	c.rewire()
	if !c.virtual {
		return made
	}
	return w
}

func raftAddress(p cluster.Peer) raft.ServerAddress {
	return cluster.ServerAddress(p.RaftAddress, p.APIAddress)
}

// rewire connects or disconnects every pair of nodes according to cut. Precondition: mu is held.
func (c *Cluster) rewire() {
	close(c.rewired)
	c.rewired = make(chan struct{})
	for _, a := range c.nodes {
		for _, b := range c.nodes {
			from, to := c.transports[raftAddress(a.peer)], c.transports[raftAddress(b.peer)]
			switch {
			case from == nil || to == nil || a == b:
			case c.cut[pair(a.peer.ID, b.peer.ID)]:
				from.Disconnect(to.LocalAddr())
			default:
				from.Connect(to.LocalAddr(), to.InmemTransport)
			}
		}
	}
}

// unplug removes a node from the network immediately.
func (c *Cluster) unplug(p cluster.Peer) {
	c.net.Kill(p.ID)
	c.mu.Lock()
	defer c.mu.Unlock()
	defer c.rewire()
	gone := c.transports[raftAddress(p)]
	delete(c.transports, raftAddress(p))
	if gone != nil {
		gone.DisconnectAll()
		for _, w := range c.transports {
			w.Disconnect(gone.LocalAddr())
		}
	}
}

func pair(a, b string) [2]string { return [2]string{min(a, b), max(a, b)} }
