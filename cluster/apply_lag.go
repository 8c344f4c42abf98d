package cluster

import (
	"time"

	"github.com/hashicorp/raft"
)

const (
	applyLagCheck = 5 * time.Millisecond
	// maxApplyWait limits the delay of one append, because Raft answers no vote meanwhile.
	maxApplyWait = 2 * time.Second
)

// awaitApply delays a follower's append while too many bytes of committed entries wait to be
// applied. Raft keeps those in memory, and limits only their number: 8,192 entries may take 2 GiB.
// A follower gets that far behind when it catches up, because writing the log is faster than
// applying it.
func (i *instance) awaitApply() {
	n := i.node
	if !i.started.Load() || i.raft.State() != raft.Follower {
		return
	}
	limit := uint64(n.cfg.plan().LogBytes / 2)
	for waited := time.Duration(0); waited < maxApplyWait; waited += applyLagCheck {
		applied, _ := n.replica.Machine().Applied()
		if !n.logs.Size.Exceeds(applied, i.raft.CommitIndex(), limit) || !sleep(i.down, applyLagCheck) {
			return
		}
	}
}
