package cluster

import (
	"context"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/fanfold/fanfold/cluster/internal/humanize"
)

// stuckTicks is for how many checks, one a second, the applied index may stand still while there
// are entries to apply.
const stuckTicks = 3

// applyProgress detects a state that has stopped following the node's own log. Lag does not show
// that on a single node, or if an entry hangs on every node.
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
	p.stuck++
	if applied != p.applied || applied >= known {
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
	var committed uint64
	if i := n.instance.Load(); i != nil {
		committed = i.raft.CommitIndex()
	}
	if !n.hasWorkIn(applied+1, committed) {
		committed = applied
	}
	n.progress.observe(applied, committed)
}

// hasWorkIn reports whether the log has an entry for the state machine from first to last. Raft
// keeps its barriers and no-ops to itself, so in an idle cluster the applied index may stay behind
// them for good.
func (n *Node) hasWorkIn(first, last uint64) bool {
	for index := first; index <= last; index++ {
		var entry raft.Log
		if err := n.logs.GetLog(index, &entry); err != nil {
			return true // unknown, as while a snapshot replaces the log
		}
		if entry.Type != raft.LogBarrier && entry.Type != raft.LogNoop {
			return true
		}
	}
	return false
}

// Unready returns why this node should not get requests even if it knows a leader, or "" if it is
// ready. A full disk is no reason: the commands that free space must reach the node.
func (n *Node) Unready() string {
	if why := n.divergence(); why != "" {
		return why
	}
	if why := n.blocked(); why != "" {
		return why
	}
	if cluster := n.claimedBy(); cluster != "" {
		return n.claimMessage(cluster)
	}
	if n.progress.stalled() {
		return "the node has stopped applying log entries"
	}
	if what := n.watch.Stalled(); what != "" {
		return "the disk is stalled: " + what + " has not returned"
	}
	if _, leads := n.Leading(); !leads && !n.caughtUp.Load() {
		return "the node has not caught up with the leader since it started"
	}
	if n.unchecked.Load() && n.checksState() {
		return "the node has not compared its state with the others' since it started"
	}
	if lag := n.unreadyLag(); lag > 0 {
		return "the node lags " + humanize.Duration(lag) + " behind the others"
	}
	if n.tokens.overdue.Load() && n.missedTokens() {
		return "the node has not received the cluster's tokens"
	}
	return ""
}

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
func (c *catchUpTarget) check(applied uint64, now time.Time) (caughtUp, needsTarget bool) {
	reached := applied >= c.index
	return reached && c.index > 0 && now.Sub(c.at) <= maxCatchUpLag, reached
}

// catchUpAfterStart returns when this node leads, or has applied everything that the leader had a
// moment earlier. A rolling restart waits for that: if the next of three nodes went down sooner,
// only one would have the newest entries, and no write could be acknowledged.
func (n *Node) catchUpAfterStart(ctx context.Context) error {
	tick := time.NewTicker(catchUpCheckInterval)
	defer tick.Stop()
	lastSeen := time.Now()
	for c := (catchUpTarget{}); ; {
		applied, _ := n.replica.Machine().Applied()
		caughtUp, needsTarget := c.check(applied, time.Now())
		if _, leads := n.Leading(); leads || caughtUp {
			n.caughtUp.Store(true)
			if n.unchecked.Load() {
				n.checkAfterRestart(ctx)
			}
			n.unchecked.Store(false)
			return nil
		}
		if leader, known := n.LeaderAPI(); known && needsTarget {
			peer, err := n.fetchPeerStatus(ctx, leader)
			switch i := n.instance.Load(); {
			// A newly elected node is Raft's leader before Leading reports it, which happens once
			// it has applied its log. It must not take its own index as the target meanwhile.
			case err == nil && peer.id != n.cfg.NodeID:
				lastSeen = time.Now()
				c = catchUpTarget{peer.applied, lastSeen}
			case err != nil && i != nil && time.Since(lastSeen) > leaderAPITimeout:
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
