package simulation

import (
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/raft"

	"github.com/fanfold/fanfold/cluster"
)

// node is a cluster member: a disk that survives restarts, and the current process.
type node struct {
	world *world
	index int
	peer  cluster.Peer
	clock atomic.Int64 // offset of its wall clock, in ns

	mu     sync.Mutex        // guards what follows
	files  *vfs.MemFS        // the disk for the next process
	votes  map[string][]byte // the stable store for the next process
	random *rand.Rand        // decides what crashes lose, and sync latencies
	now    *process          // nil while the node is down
	lives  int
	writes int // disk writes of all earlier processes
}

// process holds the state of one run of a node.
type process struct {
	life *incarnation
	disk *stateDisk
	log  *logDisk
	live *cluster.Node
	done chan struct{} // closed when Run has returned

	exited atomic.Bool // the node stopped itself
}

func newNode(w *world, index int, peer cluster.Peer) *node {
	n := &node{world: w, index: index, peer: peer, files: vfs.NewCrashableMem(), random: newRand(w.plan.Seed, purpose("node", index))}
	n.clock.Store(int64(w.plan.Clocks[index]))
	return n
}

// start starts a process on the node's disk, unless one is running.
func (n *node) start() error {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.now != nil {
		return nil
	}
	p := &process{life: &incarnation{delay: n.syncDelay}, done: make(chan struct{})}
	before := n.writes
	p.life.onWrite = func(what string, count int, after bool) {
		if c := n.world.plan.Crash; c != nil && !n.world.ending.Load() && c.Node == n.index && c.Write == before+count && c.After == after {
			n.world.crashed("crash at " + what)
			n.crash(p, 0)
			n.world.restartLater(n, time.Second)
		} else if n.world.trips(n, after) {
			n.crash(p, n.world.kept())
			n.world.restartLater(n, time.Second)
		}
	}
	p.disk, p.log = &stateDisk{n.files, p.life}, newLogDisk(p.life, &n.world.archive, n.votes)
	n.lives++
	n.now = p // set early, because a write during open may crash it
	n.mu.Unlock()
	live, err := n.open(p)
	n.mu.Lock()
	if err != nil {
		if n.now == p {
			n.now = nil
		}
		if p.life.dead() {
			return nil
		}
		return err
	}
	p.live = live
	p.log.applied = func() (uint64, uint64) { return live.Machine().Applied() }
	go func() {
		defer close(p.done)
		if err := live.Run(context.Background()); p.exited.Load() {
			n.world.exit(fmt.Sprintf("%s: %v", n.peer.ID, err))
		}
	}()
	if p.life.dead() {
		n.world.ghosts.Go(func() { _ = live.Close(); <-p.done })
	}
	return nil
}

func (n *node) open(p *process) (*cluster.Node, error) {
	listener, err := n.world.net.Listen(n.peer.APIAddress)
	if err != nil {
		return nil, err
	}
	plan := &n.world.plan
	peers, nonVoters := n.world.peers[:plan.voters()], []string(nil)
	for _, peer := range n.world.peers[plan.voters():] {
		nonVoters = append(nonVoters, peer.ID)
	}
	var join []string
	if n.index >= plan.voters() {
		for _, peer := range peers {
			join = append(join, peer.APIAddress)
		}
		peers = nil
	}
	live, err := cluster.Open(cluster.Config{
		NodeID: n.peer.ID, DataDir: "/data", FS: p.disk, Peers: peers, Join: join, NonVoters: nonVoters,
		OpenLogs: func(string) (cluster.LogStores, error) { return p.log.open(p.disk) },
		RaftTransport: func() (raft.Transport, error) {
			return n.world.raftNet.join(n.index, cluster.ServerAddress(n.peer.RaftAddress, n.peer.APIAddress), &p.life.ended), nil
		},
		APIListener: listener,
		DialAPI: func(ctx context.Context, address string) (net.Conn, error) {
			return n.world.net.Dialer(n.peer.ID)(ctx, "tcp", address)
		},
		Now:               func() time.Time { return time.Now().Add(time.Duration(n.clock.Load())) },
		SnapshotThreshold: plan.Threshold, TrailingLogs: plan.Trailing, SnapshotInterval: 2 * time.Second,
		Logger: n.world.logger.With("life", n.lives), CacheBytes: 4 << 20,
		Exit: func(code int) {
			if !p.life.dead() {
				p.exited.Store(true) // Run will say why
				n.world.exit(fmt.Sprintf("%s exited with code %d", n.peer.ID, code))
			}
		},
	})
	if err != nil {
		listener.Close()
		return nil, fmt.Errorf("%s failed to start: %w", n.peer.ID, err)
	}
	return live, nil
}

func (n *node) syncDelay() time.Duration {
	most := n.world.plan.Sync + time.Duration(n.world.slow[n.index].Load())
	if most == 0 {
		return 0
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	return time.Duration(n.random.Int64N(int64(most) + 1))
}

// crash ends a process at once. Each unsynced write survives with the given probability. The node
// is cut off from clients, then from peers, and only then is the disk copied, so it cannot
// acknowledge a write that the copy lacks.
func (n *node) crash(p *process, percent int) {
	n.world.net.Kill(n.peer.ID)
	if p.life.ended.Swap(true) {
		return
	}
	n.mu.Lock()
	n.files, n.votes = p.disk.crashed(percent, n.random), p.log.crashed(percent, n.random)
	n.end(p)
	live := p.live
	n.mu.Unlock()
	p.life.release()
	if live != nil {
		n.world.ghosts.Go(func() { _ = live.Close(); <-p.done })
	}
}

// end records that a process has ended. The caller must hold n.mu.
func (n *node) end(p *process) {
	if n.now == p {
		n.now = nil
		n.writes += int(p.life.writes.Load())
	}
}

// current returns the running process, or nil.
func (n *node) current() *process {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.now == nil || n.now.live == nil {
		return nil
	}
	return n.now
}

func (n *node) kill(percent int) bool {
	p := n.current()
	if p != nil {
		n.crash(p, percent)
	}
	return p != nil
}

// stop shuts the node down cleanly, keeping all its writes.
func (n *node) stop() {
	p := n.current()
	if p == nil {
		return
	}
	_ = p.log.change(func() error { return nil })
	_ = p.live.Close()
	<-p.done
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.now == p { // else it crashed meanwhile
		n.files, n.votes = p.disk.MemFS, p.log.crashed(100, n.random)
		n.end(p)
	}
}

func (n *node) leads() bool {
	p := n.current()
	if p == nil {
		return false
	}
	_, ok := p.live.Leading()
	return ok
}

var quiet = slog.New(slog.DiscardHandler)
