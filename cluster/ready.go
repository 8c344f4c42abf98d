package cluster

import (
	"sync"

	"github.com/fanfold/fanfold/cluster/internal/diskguard"
)

// stuckTicks is for how many checks, one a second, the applied index may stand still while there
// are entries to apply.
const stuckTicks = 3

// applyProgress detects a state that has stopped following the log.
type applyProgress struct {
	mu      sync.Mutex
	applied uint64
	stuck   int // consecutive checks without progress while entries were waiting
}

// observe records the applied index and the highest index known to be committed. It is called once
// a second.
func (p *applyProgress) observe(applied, known uint64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.stuck++; applied != p.applied || applied >= known {
		p.stuck = 0
	}
	p.applied = applied
}

func (p *applyProgress) stalled() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.stuck >= stuckTicks
}

func (n *Node) checkApplyProgress() {
	applied, _ := n.replica.Machine().Applied()
	known := applied + uint64(n.peers.maxLead())
	if i := n.instance.Load(); i != nil {
		known = max(known, i.raft.CommitIndex())
	}
	n.progress.observe(applied, known)
}

// Unready returns why this node should not get requests even if it knows a leader, or "" if it is
// ready.
func (n *Node) Unready() string {
	if why := n.divergence(); why != "" {
		return why
	}
	if n.progress.stalled() {
		return "the node has stopped applying log entries"
	}
	if what := n.watch.Stalled(); what != "" { // first, because the space check would hang
		return "the disk is stalled: " + what + " has not returned"
	}
	if err := diskguard.CheckSpace(n.cfg.FS, n.cfg.DataDir); err != nil {
		return err.Error()
	}
	if _, leads := n.Leading(); !leads && !n.caughtUp.Load() {
		return "the node has not caught up with the leader since it started"
	}
	return ""
}

// DiskFree returns the free bytes on the data directory's disk, if known.
func (n *Node) DiskFree() (free uint64, known bool) {
	if n.watch.Stalled() != "" {
		return 0, false // querying a stalled disk would hang too
	}
	disk, err := n.cfg.FS.GetDiskUsage(n.cfg.DataDir)
	return disk.AvailBytes, err == nil
}
