package simulation

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/fanfold/fanfold/cluster"
	"github.com/fanfold/fanfold/engine"
	"github.com/fanfold/fanfold/jepsen-lite/internal/evidence"
	"github.com/fanfold/fanfold/jepsen-lite/internal/history"
	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/sdktest/pipenet"
)

// world is the simulated cluster for one plan of the cluster tier.
type world struct {
	plan    Plan
	net     *pipenet.Network
	raftNet *raftNetwork
	peers   []cluster.Peer
	nodes   []*node
	clients []*sdk.Client
	workers []*worker
	tasks   *tasks
	logger  *slog.Logger
	start   time.Time // start of the load
	slow    []atomic.Int64
	archive archive
	ending  atomic.Bool    // disables the planned crash
	ghosts  sync.WaitGroup // crashed processes that are still shutting down
	later   sync.WaitGroup // restarts

	mu     sync.Mutex // guards what follows
	healed bool
	ops    []history.Op
	fired  map[string]int // faults by kind
	exits  []string
	traps  []*trap // crashes that wait for a write
	broken []evidence.Verdict
	spawn  int // workers so far
}

// trap is a pending crash that fires after a number of writes by a node.
type trap struct {
	node  int
	left  int
	after bool
	kept  int
}

// healTime is how long a healed cluster may take to finish everything.
const healTime = 5 * time.Minute

func newWorld(p Plan, logger *slog.Logger) *world {
	w := &world{plan: p, net: pipenet.New(), raftNet: newRaftNetwork(p.Seed), fired: map[string]int{}, slow: make([]atomic.Int64, p.Nodes), logger: logger}
	w.tasks = newTasks(p.Seed)
	for i := range p.Nodes {
		id := fmt.Sprintf("n%d", i+1)
		w.peers = append(w.peers, cluster.Peer{ID: id, RaftAddress: id + ":1", APIAddress: id + ":2"})
	}
	for i, peer := range w.peers {
		w.nodes = append(w.nodes, newNode(w, i, peer))
	}
	return w
}

// run executes the plan, and returns when all operations and jobs have finished.
func (w *world) run() error {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	defer w.close()
	for _, n := range w.nodes {
		if err := n.start(); err != nil {
			return err
		}
	}
	if !w.await(time.Minute, func() bool { return w.leader() != nil }) {
		w.violate("L1", "a healthy cluster makes progress", "no leader within a minute of the start")
		return nil
	}
	if w.plan.NonVoters > 0 && !w.await(time.Minute, w.hasAllMembers) {
		w.violate("L1", "a healthy cluster makes progress", "the members are not the planned voters and non-voters")
		return nil
	}
	for range 2 {
		w.clients = append(w.clients, w.client("client"))
	}
	w.start = time.Now()
	for range w.plan.Workers {
		w.addWorker()
	}
	var faults, ops sync.WaitGroup
	for _, f := range w.plan.Faults {
		faults.Go(func() { w.fault(f) })
	}
	for _, o := range w.plan.Ops {
		ops.Go(func() { w.op(ctx, o) })
	}
	time.Sleep(w.plan.Load)
	w.heal()
	faults.Wait()
	w.later.Wait()
	if err := w.restartAll(); err != nil {
		return err
	}
	limit := time.AfterFunc(healTime, cancel) // anything still unfinished then is stuck
	ops.Wait()
	limit.Stop()
	return w.settle()
}

// hasAllMembers reports whether the leader has the voters and non-voters of the plan.
func (w *world) hasAllMembers() bool {
	p := w.leader()
	if p == nil {
		return false
	}
	status := p.live.Status()
	_, voters := status.Quorum()
	return status.MembersIndex != 0 && len(status.Nodes) == w.plan.Nodes && voters == w.plan.voters()
}

// await polls a condition for up to limit, and reports whether it became true.
func (w *world) await(limit time.Duration, holds func() bool) bool {
	for end := time.Now().Add(limit); time.Now().Before(end); time.Sleep(20 * time.Millisecond) {
		if holds() {
			return true
		}
	}
	return holds()
}

// heal ends all faults.
func (w *world) heal() {
	w.mu.Lock()
	w.healed, w.traps = true, nil
	w.mu.Unlock()
	w.raftNet.heal()
	w.net.Heal()
	for i, n := range w.nodes {
		w.slow[i].Store(0)
		if p := n.current(); p != nil {
			p.life.release()
		}
	}
	w.addWorker() // make sure that at least one worker is alive
}

func (w *world) restartAll() error {
	for _, n := range w.nodes {
		if err := n.start(); err != nil {
			return err
		}
	}
	return nil
}

// restartLater restarts a crashed node after a delay.
func (w *world) restartLater(n *node, after time.Duration) {
	w.later.Go(func() {
		time.Sleep(after)
		if err := n.start(); err != nil {
			w.exit(err.Error())
		}
	})
}

// settle waits until there is a leader and all jobs have finished, and records a violation
// otherwise.
func (w *world) settle() error {
	if !w.await(healTime, func() bool { return w.leader() != nil }) {
		w.violate("L1", "a healthy cluster makes progress", "no leader after the faults were healed")
		return nil
	}
	running := ""
	if !w.await(healTime, func() bool { running = w.running(); return running == "" }) {
		w.violate("L1", "every job finishes after the faults are healed", running)
	}
	return nil
}

// running describes an unfinished job in the leader's state, or returns "" if there is none.
func (w *world) running() string {
	p := w.leader()
	if p == nil {
		return "there is no leader"
	}
	return runningJob(p.live.Machine())
}

// hashes are the nodes' hashes at one index.
func (w *world) hashes() (index uint64, all map[string]string, err error) {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	for ctx.Err() == nil {
		if index, all, err = w.hashesOnce(ctx); err == nil {
			return index, all, nil
		}
		time.Sleep(500 * time.Millisecond) // a node that installed a snapshot has no hash at that index
	}
	return 0, nil, err
}

func (w *world) hashesOnce(ctx context.Context) (uint64, map[string]string, error) {
	p := w.leader()
	if p == nil {
		return 0, nil, errors.New("no leader")
	}
	e, ok := p.live.Leading()
	if !ok {
		return 0, nil, engine.ErrNotLeader
	}
	index, err := e.HashState(ctx)
	if err != nil {
		return 0, nil, err
	}
	all := map[string]string{}
	for _, n := range w.nodes {
		p := n.current()
		if p == nil {
			return 0, nil, fmt.Errorf("%s is not running", n.peer.ID)
		}
		one, cancel := context.WithTimeout(ctx, 10*time.Second)
		hash, known := p.live.NodeHash(one, index)
		cancel()
		if !known {
			return 0, nil, fmt.Errorf("%s has no hash at index %d", n.peer.ID, index)
		}
		all[n.peer.ID] = hash
	}
	return index, all, nil
}

// leader returns the process of a leader that is ready, or nil.
func (w *world) leader() *process {
	for _, n := range w.nodes {
		if n.leads() {
			return n.current()
		}
	}
	return nil
}

// close stops the workers and clients, but not the nodes.
func (w *world) close() {
	w.mu.Lock()
	workers := w.workers
	w.mu.Unlock()
	for _, one := range workers {
		one.cancel()
	}
	for _, one := range workers {
		<-one.done
	}
	for _, c := range w.clients {
		c.Close()
	}
}

func (w *world) violate(id, rule, text string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	v := evidence.Verdict{ID: id, Rule: rule, Count: 1}
	v.Violate(text)
	w.broken = append(w.broken, v)
}

func (w *world) exit(text string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.exits = append(w.exits, fmt.Sprintf("%s, %v after the load began", text, time.Since(w.start)))
}

func (w *world) crashed(kind string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.fired[kind]++
}
