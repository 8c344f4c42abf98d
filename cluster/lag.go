package cluster

import (
	"cmp"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/fanfold/fanfold/cluster/statusview"
)

// A node's lag is how long ago another node applied the oldest entry that it has not applied yet.
// Readiness, the failures tolerated and the choice of a new leader all compare it with
// statusview.MaxLag.
//
// Counting entries would not do: 300 large ones can take minutes to send, and 10,000 small ones a
// second. Nor would a lack of progress, because a node on a slow link advances while it falls
// behind. The most advanced node has no lag, so lag never makes all nodes unready.

// maxMarks limits a timeline to an hour of marks, which is then the longest lag that it reports.
const maxMarks = 3600

// timeline remembers when the cluster's most advanced node had reached each index. It uses only
// this node's monotonic clock, and is safe for concurrent use.
type timeline struct {
	mu    sync.Mutex
	marks []mark // Invariant: indexes and times ascend.
}

// mark says that some node had applied index by the time at.
type mark struct {
	index uint64
	at    time.Time
}

// advance records that some node has applied index.
func (t *timeline) advance(index uint64, now time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if len(t.marks) > 0 && index <= t.marks[len(t.marks)-1].index {
		return
	}
	if len(t.marks) == maxMarks {
		t.marks = t.marks[1:]
	}
	t.marks = append(t.marks, mark{index: index, at: now})
}

// truncate forgets that any node was beyond index. If the only such node has been removed, or the
// others' disks were rolled back, they would otherwise lag until they reach its index again.
func (t *timeline) truncate(index uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if first := t.firstAfter(index); first < len(t.marks) {
		t.marks = t.marks[:first+1]
		t.marks[first].index = index
		if first > 0 && t.marks[first-1].index == index {
			t.marks = t.marks[:first]
		}
	}
}

// lag returns the lag of a node that had applied an index at a time.
func (t *timeline) lag(applied uint64, at time.Time) time.Duration {
	t.mu.Lock()
	defer t.mu.Unlock()
	first := t.firstAfter(applied)
	if first == len(t.marks) {
		return 0
	}
	return max(0, at.Sub(t.marks[first].at))
}

// firstAfter returns the position of the first mark beyond index. The caller holds t.mu.
func (t *timeline) firstAfter(index uint64) int {
	first, _ := slices.BinarySearchFunc(t.marks, index+1, func(m mark, index uint64) int {
		return cmp.Compare(m.index, index)
	})
	return first
}

// markProgress adds the highest applied index among the members to the timeline. It is called once
// a second.
func (n *Node) markProgress() {
	highest, _ := n.replica.Machine().Applied()
	_, hearsLeader := n.Leading()
	for _, peer := range n.peers.all() {
		highest = max(highest, peer.applied)
		hearsLeader = hearsLeader || peer.leader == peer.id
	}
	if hearsLeader { // otherwise the node that is ahead may just be out of reach
		n.timeline.truncate(highest)
	}
	n.timeline.advance(highest, time.Now())
	n.lagging.Store(n.unreadyLag() > 0)
}

// unreadyLag returns this node's lag if that makes it unready, and otherwise 0. To become ready again,
// a node must catch up as it does after a start. One that hovers around the limit would otherwise
// flap, and a load balancer would cut its workers' streams each time.
func (n *Node) unreadyLag() time.Duration {
	limit := statusview.MaxLag
	if n.lagging.Load() {
		limit = maxCatchUpLag
	}
	if lag := n.ownLag(); lag >= limit {
		return lag
	}
	return 0
}

// peerLag returns another member's lag. Without a recent status, it assumes that the member has not
// advanced: one that has just returned, or whose link is congested, must not pass for up to date.
func (n *Node) peerLag(id string) time.Duration {
	peer, fresh := n.peers.get(id)
	if fresh {
		return peer.lag
	}
	return n.timeline.lag(peer.applied, time.Now())
}

// ownLag returns this node's lag.
func (n *Node) ownLag() time.Duration {
	now := time.Now() // first, so that a pause between the two readings is not taken for lag
	applied, _ := n.replica.Machine().Applied()
	return n.timeline.lag(applied, now)
}

// handicap is what makes a voter a worse choice for leader. The zero value means nothing.
type handicap struct {
	diverged bool          // it would give up leadership at once
	silent   bool          // its API does not respond
	lag      time.Duration // 0 below statusview.MaxLag; writes would wait until it has caught up
	slowDisk bool
}

func (n *Node) handicapOf(s raft.Server) handicap {
	h := handicap{silent: n.peers.silent(string(s.ID))}
	if lag := n.peerLag(string(s.ID)); lag >= statusview.MaxLag {
		h.lag = lag
	}
	if peer, fresh := n.peers.get(string(s.ID)); fresh {
		h.diverged = peer.diverged
		h.slowDisk = peer.slowDisk
	}
	return h
}

// compare orders the lesser handicap first.
func (h handicap) compare(other handicap) int {
	weight := map[bool]int{true: 1}
	return cmp.Or(
		weight[h.diverged]-weight[other.diverged],
		weight[h.silent]-weight[other.silent],
		cmp.Compare(h.lag, other.lag),
		weight[h.slowDisk]-weight[other.slowDisk],
	)
}

// bestSuccessor returns the first of the voters with the least handicap. It rejects none, because a
// poor leader is better than one that the operator has to stop.
func (n *Node) bestSuccessor(voters []raft.Server) raft.Server {
	return slices.MinFunc(voters, func(a, b raft.Server) int { return n.handicapOf(a).compare(n.handicapOf(b)) })
}
