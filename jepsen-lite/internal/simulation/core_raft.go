package simulation

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/fanfold/fanfold/engine"
	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/jepsen-lite/internal/evidence"
	"github.com/fanfold/fanfold/jepsen-lite/internal/history"
)

// coreWorld is the cluster of the core tier: real engines and state machines on crashable disks,
// with a simulated Raft. One goroutine decides elections, replication, syncs and commits by Raft's
// rules. It tests the log's contents and effects at a tenth of the cost of the cluster tier.
type coreWorld struct {
	plan      Plan
	start     time.Time
	raftRand  *rand.Rand // used only by the Raft goroutine
	crashRand *rand.Rand // decides what crashes lose; guarded by mu
	stop      context.Context

	proposed chan struct{} // capacity 1

	mu      lock // guards what follows
	nodes   []*coreNode
	leader  int // index into nodes, or -1
	life    int // the leader's lives when it was elected
	ghosts  []*fsm.Machine
	term    uint64
	commit  uint64
	decided []coreEntry // the committed log
	open    map[uint64]func(*fsm.Result, error)
	heard   time.Time // when the leader last reached a majority
	engine  *engine.Engine
	time    *engine.Clock // clock of the most recent leader
	end     func()        // stops the engine; nil if none is running
	healed  bool
	ops     []history.Op
	fired   map[string]int
	broken  []evidence.Verdict
	err     error
	cut     map[int]bool // partitioned workers
	workers int
	drop    int // percentage of replies to clients that are lost
}

// lock is a mutex built on a channel, so that virtual time advances while a goroutine waits for it.
// That matters because it is held across disk writes, which take virtual time.
type lock chan struct{}

func (l lock) Lock()   { l <- struct{}{} }
func (l lock) Unlock() { <-l }

const coreLease = 250 * time.Millisecond

func newCoreWorld(p Plan) *coreWorld {
	w := &coreWorld{
		mu: make(lock, 1), plan: p, raftRand: newRand(p.Seed, "raft"), crashRand: newRand(p.Seed, "blows"),
		proposed: make(chan struct{}, 1), leader: -1, open: map[uint64]func(*fsm.Result, error){},
		fired: map[string]int{}, cut: map[int]bool{},
	}
	for i := range p.Nodes {
		w.nodes = append(w.nodes, &coreNode{index: i, disk: vfs.NewCrashableMem(), dir: "state", hashes: map[uint64]string{}})
		w.nodes[i].clock.Store(int64(p.Clocks[i]))
	}
	return w
}

func (w *coreWorld) majority() int { return len(w.nodes)/2 + 1 }

// liveLeader returns the leader, or nil if there is none or it has crashed since its election. The
// caller must hold w.mu.
func (w *coreWorld) liveLeader() *coreNode {
	if w.leader < 0 || !w.nodes[w.leader].up() || w.nodes[w.leader].lives != w.life {
		return nil
	}
	return w.nodes[w.leader]
}

// reachable returns the running nodes that a node can reach, including itself. The caller must hold
// w.mu.
func (w *coreWorld) reachable(from *coreNode) (all []*coreNode) {
	for _, n := range w.nodes {
		if n.up() && (n == from || (!n.partitioned && !from.partitioned && !n.lags)) {
			all = append(all, n)
		}
	}
	return all
}

// raft runs elections and replication until the simulation stops.
func (w *coreWorld) raft() {
	for w.stop.Err() == nil {
		idle := time.NewTimer(40 * time.Millisecond)
		select {
		case <-w.proposed:
		case <-idle.C:
		case <-w.stop.Done():
		}
		idle.Stop()
		if w.lead() {
			w.replicate()
		} else {
			time.Sleep(time.Duration(50+w.raftRand.IntN(150)) * time.Millisecond)
			w.elect()
		}
	}
	w.depose()
}

// lead reports whether there is a leader. It deposes one that has lacked a majority for too long.
func (w *coreWorld) lead() bool {
	w.mu.Lock()
	if w.leader < 0 {
		w.mu.Unlock()
		return false
	}
	n := w.liveLeader()
	if n != nil && len(w.reachable(n)) >= w.majority() {
		w.heard = time.Now()
	}
	lost := n == nil || time.Since(w.heard) > coreLease
	w.mu.Unlock()
	if lost {
		w.depose()
	}
	return !lost
}

// depose ends the term. Uncommitted proposals fail with an unknown outcome.
func (w *coreWorld) depose() {
	w.mu.Lock()
	end, open := w.end, w.open
	w.leader = -1
	w.engine = nil
	w.end = nil
	w.open = map[uint64]func(*fsm.Result, error){}
	w.mu.Unlock()
	for _, index := range sortedIndexes(open) {
		open[index](nil, engine.ErrOutcomeUnknown)
	}
	if end != nil {
		end()
	}
}

func sortedIndexes(open map[uint64]func(*fsm.Result, error)) (all []uint64) {
	for i := range open {
		all = append(all, i)
	}
	slices.Sort(all)
	return all
}

// elect picks a random leader among the nodes whose log is at least as current as a majority's.
func (w *coreWorld) elect() {
	w.mu.Lock()
	defer w.mu.Unlock()
	var able []*coreNode
	for _, c := range w.nodes {
		if !c.up() || c.lags {
			continue
		}
		votes := 0
		for _, v := range w.reachable(c) {
			if c.lastTerm() > v.lastTerm() || (c.lastTerm() == v.lastTerm() && len(c.log) >= len(v.log)) {
				votes++
			}
		}
		if votes >= w.majority() {
			able = append(able, c)
		}
	}
	if len(able) == 0 {
		return
	}
	c := able[w.raftRand.IntN(len(able))]
	w.term++
	w.leader = c.index
	w.life = c.lives
	w.heard = time.Now()
	c.log = append(c.log, coreEntry{term: w.term})
}

// leading returns the leader's engine, or nil.
func (w *coreWorld) leading() *engine.Engine {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.engine
}

// violate records a violation. The caller must hold w.mu.
func (w *coreWorld) violate(id, rule, text string) {
	v := evidence.Verdict{ID: id, Rule: rule, Count: 1}
	v.Violate(text)
	w.broken = append(w.broken, v)
}

// replicate runs one round of replication. It sends the leader's log, waits for the syncs, and
// commits the entries if a majority has synced them.
func (w *coreWorld) replicate() {
	w.mu.Lock()
	l, term := w.liveLeader(), w.term
	if l == nil {
		w.mu.Unlock()
		return
	}
	last := len(l.log)
	type sent struct {
		n    *coreNode
		life int
	}
	var to []sent
	for _, n := range w.reachable(l) {
		if n != l && w.raftRand.IntN(100) < 15 { // this follower misses the round
			continue
		}
		if err := n.adopt(l.log[:last]); err != nil {
			w.violate("X2", "an applied entry is never rolled back", err.Error())
		}
		to = append(to, sent{n, n.lives})
	}
	w.mu.Unlock()
	time.Sleep(time.Duration(1+w.raftRand.Int64N(1+int64(w.plan.Sync/time.Microsecond))) * time.Microsecond)
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.liveLeader() != l || w.term != term {
		return
	}
	on := 0
	for _, s := range to {
		if s.n.up() && s.n.lives == s.life && (s.n == l || (!s.n.partitioned && !l.partitioned)) {
			s.n.synced = max(s.n.synced, min(last, len(s.n.log)))
			on++
		}
	}
	if on >= w.majority() && uint64(last) > w.commit {
		w.commit = uint64(last)
		w.decided = append(w.decided, l.log[len(w.decided):last]...)
	}
	w.applyAll(l)
	if w.end == nil && w.err == nil && l.applied() >= w.firstOf(l) {
		w.beginEngine(l)
	}
}

// firstOf returns the index of the first entry of the leader's term. The caller must hold w.mu.
func (w *coreWorld) firstOf(l *coreNode) uint64 {
	i := len(l.log)
	for i > 0 && l.log[i-1].term == w.term {
		i--
	}
	return uint64(i) + 1
}

// applyAll applies the committed entries on all reachable nodes. Followers sometimes skip a round.
// The caller must hold w.mu.
func (w *coreWorld) applyAll(l *coreNode) {
	for _, n := range w.reachable(l) {
		to := min(w.commit, uint64(len(n.log)))
		if n != l {
			to = min(to, uint64(n.synced))
			if w.raftRand.IntN(4) == 0 {
				continue
			}
			if !w.agrees(n, to) {
				continue // it has not heard from this leader yet
			}
		}
		results, err := n.apply(to, 1+w.raftRand.IntN(4))
		if err != nil {
			w.err = errors.Join(w.err, fmt.Errorf("n%d: %w", n.index+1, err))
			return
		}
		if n != l {
			continue
		}
		for _, index := range sortedIndexes(w.open) {
			if index <= to {
				w.open[index](results[index], nil)
				delete(w.open, index)
			}
		}
		if w.plan.Threshold < 100 && w.commit%w.plan.Threshold == 0 {
			_, err := n.machine.Flush()
			w.err = errors.Join(w.err, err)
		}
	}
}

// agrees reports whether a node's log matches the committed log up to the given index. The caller
// must hold w.mu.
func (w *coreWorld) agrees(n *coreNode, to uint64) bool {
	return to == 0 || n.log[to-1].term == w.decided[to-1].term
}

// beginEngine starts the engine of a new leader. The caller must hold w.mu.
func (w *coreWorld) beginEngine(l *coreNode) {
	log := &coreLog{w, w.term}
	e, err := engine.New(engine.Config{Log: log, Machine: l.machine, EntryCommands: 1 + w.raftRand.IntN(8), Time: w.timeOf(l)})
	if err != nil {
		w.err = errors.Join(w.err, err)
		return
	}
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan struct{})
	w.engine = e
	w.end = func() { cancel(); <-ended }
	go func() {
		defer close(ended)
		if l.machine.ClusterID() == "" && !beginLog(ctx, log, w.plan.Seed) {
			return
		}
		if err := e.Run(ctx); err != nil && !errors.Is(err, engine.ErrNotLeader) && !errors.Is(err, engine.ErrOutcomeUnknown) {
			w.mu.Lock()
			w.err = errors.Join(w.err, err)
			w.mu.Unlock()
		}
	}()
}

// timeOf returns the cluster clock of a new leader. It can read the other nodes' wall clocks, and
// continues from the previous leader's time. The caller must hold w.mu.
func (w *coreWorld) timeOf(l *coreNode) *engine.Clock {
	wall := func(n *coreNode) time.Time { return time.Now().Add(time.Duration(n.clock.Load())) }
	up := func() time.Duration { return time.Since(w.start) }
	c := engine.NewClock(engine.ClockConfig{
		Wall: func() time.Time { return wall(l) }, Uptime: up,
		Others: func() (all []engine.Reading, members int) {
			for _, n := range w.nodes {
				if n != l {
					all = append(all, engine.Reading{WallMS: wall(n).UnixMilli(), At: up()})
				}
			}
			return all, len(all)
		},
	})
	if w.time != nil {
		if nowMS, wallMS, known := w.time.Times(); known {
			c.Hear(nowMS, wallMS, true)
		}
	}
	w.time = c
	return c
}

// beginLog bootstraps a new cluster. It returns false if the term ends first.
func beginLog(ctx context.Context, log engine.Log, seed uint64) bool {
	id := [16]byte{15: 1}
	binary.BigEndian.PutUint64(id[:], seed)
	entry, err := fsm.EncodeEntry(0, fsm.FoundCluster(id, fsm.Version))
	if err != nil {
		panic(err)
	}
	done := make(chan error, 1)
	log.Propose(entry, func(_ *fsm.Result, err error) { done <- err })
	select {
	case err = <-done:
		return err == nil
	case <-ctx.Done():
		return false
	}
}
