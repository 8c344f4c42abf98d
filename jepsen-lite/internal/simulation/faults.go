package simulation

import (
	"context"
	"slices"
	"time"

	"github.com/fanfold/fanfold/engine"
)

// clusterFaults lists the faults of the cluster tier. Each is enabled in a quarter of the plans.
var clusterFaults = []string{
	"kill",        // a node crashes and keeps all its writes
	"power",       // a node loses power and may lose unsynced writes
	"blackout",    // all nodes lose power at once
	"write-crash", // a node loses power at one of its next writes
	"leader-kill", // like power, for the leader
	"partition",   // one node is cut off from the others, in both directions
	"one-way",     // messages of one node do not reach another
	"delay",       // a node's messages take up to half a second
	"drop",        // some of a node's messages are lost
	"repeat",      // some of a node's messages arrive again later
	"hang",        // a node's disk and network stop responding
	"slow-disk",   // a node's log syncs are slow
	"clock-jump",  // a node's wall clock is set
	"transfer",    // leadership is transferred
	"reset",       // a client's connections reset, losing requests and replies
	"worker-kill", // a worker crashes
	"worker-cut",  // a worker is partitioned for a while
	"clock-drift", // a node's wall clock runs at another rate for a while, stands still or goes back
}

// largeFaults adds a fault that needs more than three nodes: the leader is cut off together with
// another node, which keeps accepting its entries.
var largeFaults = append(slices.Clone(clusterFaults), "leader-split")

// fault injects one fault at its planned time, and heals it later.
func (w *world) fault(f Fault) {
	time.Sleep(f.At)
	n := w.nodes[f.Node]
	undo := func() {}
	if !w.begin(f.Kind) {
		return
	}
	switch f.Kind {
	case "kill", "power":
		undo = w.down(n, f)
	case "leader-kill":
		for _, one := range w.nodes {
			if one.leads() {
				undo = w.down(one, f)
				break
			}
		}
	case "blackout":
		var all []func()
		for _, one := range w.nodes {
			all = append(all, w.down(one, f))
		}
		undo = func() {
			for _, up := range all {
				up()
			}
		}
	case "write-crash":
		w.mu.Lock()
		w.traps = append(w.traps, &trap{node: f.Node, left: 1 + f.N, after: f.Peer == 0, kept: f.kept()})
		w.mu.Unlock()
		return
	case "partition":
		undo = w.cut(f.Node, true, f.others(w.plan.Nodes)...)
	case "leader-split":
		undo = w.splitLeader(f.Peer)
	case "one-way":
		if f.Peer == f.Node {
			f.Peer = (f.Node + 1) % w.plan.Nodes
		}
		undo = w.cut(f.Node, false, f.Peer)
	case "delay", "drop", "repeat":
		undo = w.disturb(f)
	case "hang":
		undo = w.hang(n, f)
	case "slow-disk":
		w.slow[f.Node].Store(int64(time.Duration(f.N) * 4 * time.Millisecond))
		undo = func() { w.slow[f.Node].Store(0) }
	case "clock-jump":
		n.clock.Add(int64(f.jump()))
		return
	case "clock-drift":
		for end := time.Now().Add(f.For); time.Now().Before(end); time.Sleep(driftStep) {
			n.clock.Add(int64(f.drift()))
		}
		return
	case "transfer":
		w.transfer(f)
		return
	case "reset":
		w.net.Kill(w.clientHost(f.Node % len(w.clients)))
		return
	case "worker-kill":
		w.killWorker(f.Node)
		return
	case "worker-cut":
		undo = w.cutWorker(f.Node)
	}
	time.Sleep(f.For)
	w.mu.Lock()
	healed := w.healed
	w.mu.Unlock()
	if !healed || f.Kind == "kill" || f.Kind == "power" || f.Kind == "leader-kill" || f.Kind == "blackout" {
		undo()
	}
}

// begin counts a fault. It returns false if the cluster has already been healed for good.
func (w *world) begin(kind string) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	if !w.healed {
		w.fired[kind]++
	}
	return !w.healed
}

// kept returns the probability, in percent, that an unsynced write survives a power failure.
func (f Fault) kept() int { return []int{0, 0, 30, 70}[f.N%4] }

// jump returns the offset of a clock-jump fault.
func (f Fault) jump() time.Duration { return time.Duration(f.N-50) * 100 * time.Millisecond }

// driftStep is the interval at which a drifting clock is moved by Fault.drift.
const driftStep = 20 * time.Millisecond

func (f Fault) drift() time.Duration { return time.Duration(f.N-50) * driftStep / 25 }

func (f Fault) others(nodes int) (all []int) {
	for i := range nodes {
		if i != f.Node {
			all = append(all, i)
		}
	}
	return all
}

// down crashes a node and returns a function that restarts it.
func (w *world) down(n *node, f Fault) (up func()) {
	percent := f.kept()
	if f.Kind == "kill" {
		percent = 100
	}
	n.kill(percent)
	return func() {
		if err := n.start(); err != nil {
			w.exit(err.Error())
		}
	}
}

// cut cuts the links from a node to others, and the reverse links if both is set.
func (w *world) cut(from int, both bool, to ...int) (mend func()) {
	change := func(by int) {
		for _, other := range to {
			w.raftNet.change(from, other, func(l *link) { l.cut = max(0, l.cut+by) })
			if both {
				w.raftNet.change(other, from, func(l *link) { l.cut = max(0, l.cut+by) })
			}
			a, b := w.nodes[from].peer.ID, w.nodes[other].peer.ID
			if both && by > 0 {
				w.net.Cut(a, b)
			} else if both {
				w.net.Reconnect(a, b)
			}
		}
	}
	change(+1)
	return func() { change(-1) }
}

// splitLeader cuts the leader and one more node off from the others.
func (w *world) splitLeader(with int) (heal func()) {
	leader := slices.IndexFunc(w.nodes, (*node).leads)
	if leader < 0 {
		return func() {}
	}
	if with == leader {
		with = (with + 1) % len(w.nodes)
	}
	var rest []int
	for i := range w.nodes {
		if i != leader && i != with {
			rest = append(rest, i)
		}
	}
	first, second := w.cut(leader, true, rest...), w.cut(with, true, rest...)
	return func() { first(); second() }
}

func (w *world) disturb(f Fault) (calm func()) {
	set := func(on int) {
		for _, other := range f.others(w.plan.Nodes) {
			for _, way := range [][2]int{{f.Node, other}, {other, f.Node}} {
				w.raftNet.change(way[0], way[1], func(l *link) {
					switch f.Kind {
					case "delay":
						l.slow = time.Duration(on*f.N) * 5 * time.Millisecond
					case "drop":
						l.lose = on * (5 + f.N/2)
					case "repeat":
						l.duplicate = on * (5 + f.N/2)
					}
				})
			}
		}
	}
	set(1)
	return func() { set(0) }
}

// hang approximates a paused process by blocking its disk and network. Its goroutines keep running.
func (w *world) hang(n *node, f Fault) (undo func()) {
	p := n.current()
	if p == nil {
		return func() {}
	}
	p.life.hang()
	mend := w.cut(f.Node, true, f.others(w.plan.Nodes)...)
	return func() { mend(); p.life.release() }
}

func (w *world) transfer(f Fault) {
	p := w.leader()
	if p == nil {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
	defer cancel()
	if err := p.live.TransferLeadership(ctx, w.nodes[f.Peer].peer.ID); err != nil && err != engine.ErrNotLeader {
		w.logger.Info("leadership was not transferred", "error", err)
	}
}

// trips reports whether a pending write-crash fault fires at this write.
func (w *world) trips(n *node, after bool) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	for i, t := range w.traps {
		if t.node != n.index || (after && t.left > 0) {
			continue
		}
		if !after {
			t.left--
		}
		if t.left <= 0 && t.after == after {
			w.traps = append(w.traps[:i:i], w.traps[i+1:]...)
			w.fired[WriteCrashesHit]++
			return true
		}
	}
	return false
}

// kept returns the probability, in percent, that an unsynced write survives a write-crash fault.
func (w *world) kept() int {
	w.mu.Lock()
	defer w.mu.Unlock()
	return []int{0, 0, 30, 70}[w.fired[WriteCrashesHit]%4]
}
