package cluster

import (
	"context"
	"time"
)

const (
	// catchUpCheckInterval is how often a restarted node checks whether it has caught up.
	catchUpCheckInterval = 100 * time.Millisecond
	// maxCatchUpLag is how soon a node must reach an index that the leader reported to count as
	// caught up. Under load a follower is always slightly behind.
	maxCatchUpLag = 2 * time.Second
	// leaderAPITimeout is how long the leader's API may be unreachable before a node uses Raft's
	// commit index as its target. Clients may reach an API that this node cannot, and the node
	// would otherwise never become ready.
	leaderAPITimeout = 30 * time.Second
)

// catchUpTarget is the index that a restarted node is trying to reach. The node asks the leader for
// its applied index, reaches it, and asks again if that took too long.
type catchUpTarget struct {
	index uint64 // the leader's applied index at time at
	at    time.Time
}

// check reports whether the target was reached in time, and whether a new target is needed.
func (c *catchUpTarget) check(applied uint64, now time.Time) (over, needs bool) {
	reached := applied >= c.index
	return reached && c.index > 0 && now.Sub(c.at) <= maxCatchUpLag, reached
}

// catchUpAfterStart returns when this node leads, or has applied everything that the leader had a
// moment earlier. A rolling restart waits for that: if the next of three nodes went down sooner,
// only one would have the newest entries, and no write could be acknowledged.
func (n *Node) catchUpAfterStart(ctx context.Context) error {
	tick := time.NewTicker(catchUpCheckInterval)
	defer tick.Stop()
	heard := time.Now()
	for c := (catchUpTarget{}); ; {
		applied, _ := n.replica.Machine().Applied()
		over, needs := c.check(applied, time.Now())
		if _, leads := n.Leading(); leads || over {
			n.caughtUp.Store(true)
			return nil
		}
		if leader, known := n.LeaderAPI(); known && needs {
			one, err := n.fetchPeerStatus(ctx, leader)
			switch i := n.instance.Load(); {
			case err == nil && one.id != n.cfg.NodeID: // a newly elected node leads once it has applied its log
				heard = time.Now()
				c = catchUpTarget{one.applied, heard}
			case err != nil && i != nil && time.Since(heard) > leaderAPITimeout:
				c = catchUpTarget{i.raft.CommitIndex(), time.Now()}
			}
		}
		select {
		case <-ctx.Done():
			return nil
		case <-tick.C:
		}
	}
}
