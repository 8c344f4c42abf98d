package cluster

import (
	"sync"

	"github.com/fanfold/fanfold/cluster/internal/diskguard"
)

// stuckTicks is for how many looks, one a second, a state may stand still while there is more to apply, or a write be under way.
const stuckTicks = 3

// progress sees whether the state follows the log.
type progress struct {
	mu      sync.Mutex
	applied uint64
	stuck   int // looks since it has moved, while it had entries to apply
}

// look is told each second how far the state is, and how far the log is known to be.
func (p *progress) look(applied, known uint64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.stuck++; applied != p.applied || applied >= known {
		p.stuck = 0
	}
	p.applied = applied
}

func (p *progress) stands() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.stuck >= stuckTicks
}

func (n *Node) lookAtProgress() {
	applied, _ := n.replica.machine().Applied()
	known := applied + uint64(n.neighbours.first())
	if i := n.instance.Load(); i != nil {
		known = max(known, i.raft.CommitIndex())
	}
	n.progress.look(applied, known)
}

// Unready says why this node should not be asked, though it knows a leader; "": it may.
func (n *Node) Unready() string {
	if why := n.divergence(); why != "" {
		return why
	}
	if n.progress.stands() {
		return "the node has stopped applying log entries"
	}
	if what := n.watch.Stalled(); what != "" { // before the disk is asked for its room
		return "the disk is stalled: " + what + " has not returned"
	}
	if err := diskguard.CheckSpace(n.cfg.FS, n.cfg.DataDir); err != nil {
		return err.Error()
	}
	if _, leads := n.Leading(); !leads && !n.current.Load() {
		return "the node has not caught up with the leader since it started"
	}
	return ""
}

// DiskFree is how many bytes the disk of the data directory has left, if that is known.
func (n *Node) DiskFree() (free uint64, known bool) {
	if n.watch.Stalled() != "" {
		return 0, false // who asks would hang too
	}
	disk, err := n.cfg.FS.GetDiskUsage(n.cfg.DataDir)
	return disk.AvailBytes, err == nil
}
