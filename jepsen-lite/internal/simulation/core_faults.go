package simulation

import (
	"errors"
	"fmt"
	"time"
)

// coreFaults lists the faults of the core tier. Each is enabled in a quarter of the plans.
var coreFaults = []string{
	"kill",        // a node crashes and keeps all its writes
	"power",       // a node crashes and may lose unsynced writes
	"leader-kill", // like power, for the leader
	"blackout",    // like power, for all nodes
	"away",        // a node is partitioned from the others
	"lag",         // a follower receives nothing for a while
	"depose",      // the leader steps down
	"install",     // a node installs a snapshot
	"flush",       // a node flushes its state
	"clock-jump",  // a node's wall clock is set
	"answers",     // replies to clients are lost
	"worker-cut",  // a worker is partitioned from the cluster
	"clock-drift", // a node's wall clock runs at another rate for a while, stands still or goes back
}

func (w *coreWorld) fault(f Fault) {
	time.Sleep(f.At)
	w.mu.Lock()
	if w.healed {
		w.mu.Unlock()
		return
	}
	w.fired[f.Kind]++
	undo := w.strike(f)
	w.mu.Unlock()
	if f.Kind == "depose" {
		w.depose()
	}
	if f.Kind != "worker-cut" { // only this fault must outlast a lease
		f.For /= 4
	}
	for end := time.Now().Add(f.For); time.Now().Before(end); time.Sleep(driftStep) {
		if f.Kind == "clock-drift" {
			w.nodes[f.Node].clock.Add(int64(f.drift()))
		}
		w.mu.Lock()
		healed := w.healed
		w.mu.Unlock()
		if healed {
			return
		}
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	undo()
}

// strike injects a fault and returns a function that heals it. The caller must hold w.mu.
func (w *coreWorld) strike(f Fault) (undo func()) {
	n := w.nodes[f.Node]
	nothing := func() {}
	switch f.Kind {
	case "kill":
		return w.down(n, 100)
	case "power":
		return w.down(n, f.kept())
	case "leader-kill":
		if w.leader >= 0 {
			return w.down(w.nodes[w.leader], f.kept())
		}
	case "blackout":
		for _, one := range w.nodes {
			w.down(one, f.kept())
		}
		return func() {
			for _, one := range w.nodes {
				w.revive(one)
			}
		}
	case "away":
		n.partitioned = true
		return func() { n.partitioned = false }
	case "lag":
		if f.Node != w.leader {
			n.lags = true
		}
		return func() { n.lags = false }
	case "install":
		if l := w.leader; l >= 0 && l != f.Node && n.up() && w.nodes[l].up() && !n.partitioned && !w.nodes[l].partitioned {
			ghost, err := n.install(w.nodes[l])
			w.err = errors.Join(w.err, err)
			if ghost != nil {
				w.ghosts = append(w.ghosts, ghost)
			}
		}
	case "flush":
		if n.up() {
			_, err := n.machine.Flush()
			w.err = errors.Join(w.err, err)
		}
	case "clock-jump":
		n.clock.Add(int64(f.jump()))
	case "answers":
		w.drop = 20 + f.N/2
		return func() { w.drop = 0 }
	case "worker-cut":
		w.cut[f.Node] = true
		return func() { delete(w.cut, f.Node) }
	}
	return nothing
}

// down crashes a node and returns a function that restarts it. The caller must hold w.mu.
func (w *coreWorld) down(n *coreNode, percent int) (up func()) {
	if n.up() {
		w.ghosts = append(w.ghosts, n.crash(percent, w.crashRand))
	}
	return func() { w.revive(n) }
}

// revive restarts a node if it is down. The caller must hold w.mu.
func (w *coreWorld) revive(n *coreNode) {
	if n.up() {
		return
	}
	if err := n.open(); err != nil {
		w.err = errors.Join(w.err, err)
		return
	}
	if n.applied() < n.flushed {
		w.violate("X3", "flushed state survives a crash", fmt.Sprintf("n%d restarted at index %d; %d was flushed", n.index+1, n.applied(), n.flushed))
	}
	if n.applied() > w.commit || n.applied() > uint64(len(n.log)) {
		w.violate("X3", "the state contains only committed entries",
			fmt.Sprintf("n%d restarted at index %d; its log ends at %d, and %d entries are committed", n.index+1, n.applied(), len(n.log), w.commit))
	}
}

func (w *coreWorld) heal() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.healed = true
	w.drop = 0
	clear(w.cut)
	for _, n := range w.nodes {
		n.partitioned, n.lags = false, false
		w.revive(n)
	}
}
