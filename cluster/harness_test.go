package cluster

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net"
	"os"
	"runtime"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/raft"
	"github.com/oklog/ulid/v2"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/fsm/fsmpb"
)

// world is a cluster in a synctest bubble: real nodes and real Raft, with an in-memory network and
// disks.
type world struct {
	t     *testing.T
	ctx   context.Context
	peers []Peer
	nodes map[string]*testNode
	calls time.Duration // timeout of a Raft call
	// diverges says that the test gives its nodes different states on purpose.
	diverges bool

	mu         sync.Mutex
	transports map[raft.ServerAddress]*raft.InmemTransport
	cut        map[raft.ServerAddress]bool
	listeners  map[string]*pipeListener
}

// testNode is a node's disk, which survives restarts, and its current process.
type testNode struct {
	*Node
	id    string
	disk  vfs.FS
	log   raft.LogStore
	vote  raft.StableStore
	mu    sync.Mutex
	exits []int
	run   chan error
}

func newWorld(t *testing.T, founders ...string) *world {
	w := &world{
		t: t, ctx: t.Context(), nodes: map[string]*testNode{}, calls: 200 * time.Millisecond,
		transports: map[raft.ServerAddress]*raft.InmemTransport{}, cut: map[raft.ServerAddress]bool{}, listeners: map[string]*pipeListener{},
	}
	for _, id := range founders {
		w.peers = append(w.peers, w.peer(id))
	}
	t.Cleanup(func() {
		w.compareStates()
		for _, n := range w.nodes {
			w.stop(n.id)
		}
		// This virtual time lets Raft's calls to stopped nodes time out. One may wait to be sent, and
		// then for its response.
		time.Sleep(10*time.Second + 2*w.calls)
		// Pebble keeps objects with channels in global pools, and they must not reach another
		// bubble. Two collections empty a pool.
		runtime.GC()
		runtime.GC()
	})
	return w
}

func (w *world) peer(id string) Peer {
	return Peer{ID: id, RaftAddress: id + ":1", APIAddress: id + ":2"}
}

func (w *world) address(id string) raft.ServerAddress { return ServerAddress(id+":1", id+":2") }

// testLogger prints what nodes log when FANFOLD_TEST_LOG is set.
func testLogger() *slog.Logger {
	if os.Getenv("FANFOLD_TEST_LOG") == "" {
		return slog.New(slog.DiscardHandler)
	}
	return slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelDebug}))
}

// start starts (or restarts) a node on its disk.
func (w *world) start(id string, change ...func(*Config)) *testNode {
	w.t.Helper()
	n, err := w.open(id, change...)
	if err != nil {
		w.t.Fatalf("open %s: %v", id, err)
	}
	n.run = make(chan error, 1)
	go func(node *Node, run chan error) { run <- node.Run(w.ctx) }(n.Node, n.run)
	return n
}

func (w *world) open(id string, change ...func(*Config)) (*testNode, error) {
	n := w.nodes[id]
	if n == nil {
		store := &killableStore{InmemStore: raft.NewInmemStore()}
		n = &testNode{id: id, disk: vfs.NewCrashableMem(), log: store, vote: store}
		w.nodes[id] = n
	}
	listener := newPipeListener(id + ":2")
	w.mu.Lock()
	w.listeners[id+":2"] = listener
	w.mu.Unlock()
	cfg := Config{
		NodeID: id, DataDir: "/data", FS: n.disk, Peers: w.peers,
		OpenLogs: func(string) (LogStores, error) {
			return LogStores{Log: n.log, Stable: n.vote, Close: func() error { return nil }}, nil
		},
		RaftTransport: func() (raft.Transport, error) { return w.transport(id), nil },
		APIListener:   listener, DialAPI: w.dial,
		// -short is for the race detector, under which Pebble records a stack for each read
		Logger: testLogger(), CheckInvariants: !testing.Short(),
		Exit: func(code int) { n.mu.Lock(); n.exits = append(n.exits, code); n.mu.Unlock() },
	}
	for _, c := range change {
		c(&cfg)
	}
	node, err := Open(cfg)
	n.Node = node
	return n, err
}

func (w *world) running() (all []*Node) {
	for _, n := range w.nodes {
		if n.run != nil && len(n.run) == 0 {
			all = append(all, n.Node)
		}
	}
	return all
}

func (w *world) compareStates() {
	if w.diverges {
		return
	}
	if err := CompareStates(w.running()); err != nil {
		w.t.Error(err)
	}
}

// stop ends a node's process.
func (w *world) stop(id string) error {
	n := w.nodes[id]
	if n == nil || n.Node == nil {
		return nil
	}
	err := n.Close()
	if n.run != nil {
		err = errors.Join(<-n.run, err)
	}
	n.Node, n.run = nil, nil
	return err
}

func (w *world) exits(id string) []int {
	n := w.nodes[id]
	n.mu.Lock()
	defer n.mu.Unlock()
	return slices.Clone(n.exits)
}

// transport creates a transport and connects it to all others that are not isolated.
func (w *world) transport(id string) raft.Transport {
	address, made := raft.NewInmemTransportWithTimeout(w.address(id), w.calls)
	w.mu.Lock()
	defer w.mu.Unlock()
	w.transports[address] = made
	w.connect(address)
	return made
}

func (w *world) connect(address raft.ServerAddress) {
	for other, t := range w.transports {
		if other != address && !w.cut[address] && !w.cut[other] {
			t.Connect(address, w.transports[address])
			w.transports[address].Connect(other, t)
		}
	}
}

// isolate cuts a node off from the others' Raft; heal undoes it.
func (w *world) isolate(id string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	address := w.address(id)
	w.cut[address] = true
	if t := w.transports[address]; t != nil {
		t.DisconnectAll()
	}
	for _, t := range w.transports {
		t.Disconnect(address)
	}
}

func (w *world) heal(id string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	delete(w.cut, w.address(id))
	if w.transports[w.address(id)] != nil {
		w.connect(w.address(id))
	}
}

// until waits, in virtual time, until a condition holds.
func (w *world) until(what string, holds func() bool) {
	w.t.Helper()
	for range 6000 {
		synctest.Wait()
		if holds() {
			return
		}
		time.Sleep(10 * time.Millisecond)
	}
	for id, n := range w.nodes {
		if len(n.run) > 0 {
			w.t.Errorf("%s has ended: %v", id, <-n.run)
			n.run = nil
		}
	}
	w.t.Fatalf("a minute has passed, and not: %s", what)
}

// leader waits until one of the nodes leads and is ready.
func (w *world) leader(among ...string) *testNode {
	w.t.Helper()
	var found *testNode
	w.until("a leader", func() bool {
		found = nil
		for _, id := range among {
			n := w.nodes[id]
			if n == nil || n.Node == nil {
				continue
			}
			if _, ok := n.Leading(); ok {
				found = n
			}
		}
		return found != nil
	})
	return found
}

// submit submits a job of one step through the leader's engine and returns the entry's index.
func (w *world) submit(leader *testNode) (fsm.JobID, uint64) {
	w.t.Helper()
	e, ok := leader.Leading()
	if !ok {
		w.t.Fatalf("%s does not lead", leader.id)
	}
	id := fsm.JobID(ulid.Make())
	answers, index, err := e.Submit(w.ctx, []*fsmpb.SubmitJob{{Job: id[:], Namespace: "default", Graph: oneStep, Input: &fsmpb.Value{Inline: []byte(`1`)}}})
	if err != nil {
		w.t.Fatalf("submit: %v", err)
	}
	if r := answers[0].Refusal; r != nil {
		w.t.Fatalf("submit: %v", r)
	}
	return id, index
}

var oneStep = func() []byte {
	b := dag.NewBuilder("one")
	b.Output(b.Task("only", dag.Step{Task: "noop", Types: "int->int", Input: dag.Input()}))
	g, err := b.Build()
	if err != nil {
		panic(err)
	}
	return dag.Encode(g)
}()

// caughtUp waits until the nodes have applied index.
func (w *world) caughtUp(index uint64, ids ...string) {
	w.t.Helper()
	for _, id := range ids {
		w.until(fmt.Sprintf("%s has applied %d", id, index), func() bool {
			applied, _ := w.nodes[id].Machine().Applied()
			return applied >= index
		})
	}
}

// sameHash compares the nodes' state hashes at one index. A node that skipped that index by
// installing a snapshot has no hash there, and the comparison is then repeated.
func (w *world) sameHash(leader *testNode, ids ...string) {
	w.t.Helper()
	for range 10 {
		if w.hashesAt(leader, ids...) {
			return
		}
	}
	w.t.Fatal("some node never has a hash")
}

func (w *world) hashesAt(leader *testNode, ids ...string) (complete bool) {
	w.t.Helper()
	e, ok := leader.Leading()
	if !ok {
		w.t.Fatalf("%s does not lead", leader.id)
	}
	index, err := e.HashState(w.ctx)
	if err != nil {
		w.t.Fatal(err)
	}
	want := ""
	for _, id := range append([]string{leader.id}, ids...) {
		ctx, cancel := context.WithTimeout(w.ctx, 5*time.Second)
		got, known := w.nodes[id].NodeHash(ctx, index)
		cancel()
		if !known {
			return false
		}
		if want == "" {
			want = got
		}
		if got != want {
			w.t.Fatalf("hash at %d: %s has %q, %s has %q", index, leader.id, want, id, got)
		}
	}
	return true
}

// hasJob reports whether a node's state has the job.
func (w *world) hasJob(id string, job fsm.JobID) bool {
	v := w.nodes[id].Machine().View()
	defer v.Close()
	_, err := v.Job(job)
	return err == nil
}

func (w *world) dial(ctx context.Context, address string) (net.Conn, error) {
	w.mu.Lock()
	l := w.listeners[address]
	w.mu.Unlock()
	if l == nil {
		return nil, fmt.Errorf("nobody listens on %s", address)
	}
	return l.dial(ctx)
}

// pipeListener is a listener in memory.
type pipeListener struct {
	address string
	conns   chan net.Conn
	once    sync.Once
	done    chan struct{}
}

func newPipeListener(address string) *pipeListener {
	return &pipeListener{address: address, conns: make(chan net.Conn), done: make(chan struct{})}
}

func (l *pipeListener) Accept() (net.Conn, error) {
	select {
	case c := <-l.conns:
		return c, nil
	case <-l.done:
		return nil, net.ErrClosed
	}
}

func (l *pipeListener) Close() error   { l.once.Do(func() { close(l.done) }); return nil }
func (l *pipeListener) Addr() net.Addr { return &net.UnixAddr{Name: l.address} }

func (l *pipeListener) dial(ctx context.Context) (net.Conn, error) {
	here, there := net.Pipe()
	select {
	case l.conns <- there:
		return here, nil
	case <-l.done:
		return nil, net.ErrClosed
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// The keys of the stable store, and their prefix on disk.
var stableKeys = map[string]bool{"CurrentTerm": true, "LastVoteTerm": true, "LastVoteCand": true}

const summedPrefix = "sum/"

// crash stops a node like a power failure, which loses unsynced writes, or like SIGKILL. The node
// stays isolated.
func (w *world) crash(id string, powerCut bool, random *rand.Rand) {
	n := w.nodes[id]
	w.isolate(id)
	log := n.log.(*killableStore)
	log.die()
	kept := vfs.CrashCloneCfg{UnsyncedDataPercent: 100, RNG: random}
	if powerCut {
		kept = vfs.CrashCloneCfg{}
	}
	disk := n.disk.(*vfs.MemFS).CrashClone(kept)
	w.stop(id)
	reborn := &killableStore{InmemStore: log.InmemStore}
	n.disk, n.log, n.vote = disk, reborn, reborn
	n.mu.Lock()
	n.exits = nil // the dying process exited when its writes failed
	n.mu.Unlock()
}

// killableStore is an in-memory log that rejects writes once its process is dead.
type killableStore struct {
	*raft.InmemStore
	mu   sync.Mutex
	dead bool
}

func (s *killableStore) die() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.dead = true
}

func (s *killableStore) alive(write func() error) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.dead {
		return errDisk
	}
	return write()
}

func (s *killableStore) StoreLogs(logs []*raft.Log) error {
	return s.alive(func() error { return s.InmemStore.StoreLogs(logs) })
}

func (s *killableStore) DeleteRange(low, high uint64) error {
	return s.alive(func() error { return s.InmemStore.DeleteRange(low, high) })
}

func (s *killableStore) Set(key, value []byte) error {
	return s.alive(func() error { return s.InmemStore.Set(key, value) })
}

func (s *killableStore) SetUint64(key []byte, value uint64) error {
	return s.alive(func() error { return s.InmemStore.SetUint64(key, value) })
}
