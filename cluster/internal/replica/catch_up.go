package replica

import (
	"maps"
	"slices"
	"sync"

	"github.com/hashicorp/raft"
)

// CatchUps tracks the followers that need the log after a snapshot that they are receiving or have
// received. While a large snapshot is sent and installed, more entries may arrive than the log
// normally retains. If compaction removed them, the follower would need another snapshot, and would
// never catch up for as long as the load lasts.
//
// It also tracks the followers that keep up. The log of a small disk holds only a fraction of a
// second under load, and a follower that paused for that long would need a snapshot for which it
// may have no room.
type CatchUps struct {
	logged func() uint64 // total bytes appended to the log
	limit  func() uint64 // bytes that may be appended before a follower is dropped and needs a new snapshot

	mu   sync.Mutex // guards what follows
	open map[any]catchUp
}

type catchUp struct {
	index   uint64 // the log after this index is needed
	began   uint64 // value of logged when the catch-up began
	current bool   // the follower has caught up since its last snapshot
}

// NewCatchUps returns an empty set. A catch-up expires when logged has grown by more than limit.
func NewCatchUps(logged, limit func() uint64) *CatchUps {
	return &CatchUps{logged: logged, limit: limit, open: map[any]catchUp{}}
}

// Begin records that the log after index is needed. who is an outgoing snapshot, or the
// raft.ServerID of a follower that has installed one.
func (c *CatchUps) Begin(who any, index uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.open[who] = catchUp{index: index, began: c.logged()}
}

// Done ends the catch-up that Begin recorded.
func (c *CatchUps) Done(who any) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.open, who)
}

// Reached records that a follower has the log up to index. It has caught up, and its limit is
// reset, when index reaches committed, the commit index at the time of sending.
func (c *CatchUps) Reached(id raft.ServerID, index, committed uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	u, ok := c.open[id]
	switch {
	case index >= committed:
		c.open[id] = catchUp{index: index, began: c.logged(), current: true}
	case ok:
		u.index = max(u.index, index)
		c.open[id] = u
	}
}

// Lost records that a follower does not respond. It keeps its claim on the log only if a snapshot
// would otherwise have been sent in vain.
func (c *CatchUps) Lost(id raft.ServerID) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.open[id].current {
		delete(c.open, id)
	}
}

// KeepOnly forgets the followers that are no longer members.
func (c *CatchUps) KeepOnly(members []raft.Server) {
	c.mu.Lock()
	defer c.mu.Unlock()
	maps.DeleteFunc(c.open, func(who any, _ catchUp) bool {
		id, follower := who.(raft.ServerID)
		return follower && !slices.ContainsFunc(members, func(s raft.Server) bool { return s.ID == id })
	})
}

// Clear forgets all catch-ups. It is called when this node is not the leader.
func (c *CatchUps) Clear() {
	c.mu.Lock()
	defer c.mu.Unlock()
	clear(c.open)
}

// Lowest returns the lowest index after which some follower needs the log.
func (c *CatchUps) Lowest() (index uint64, ok bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.open) == 0 {
		return 0, false
	}
	now, limit := c.logged(), c.limit()
	maps.DeleteFunc(c.open, func(_ any, u catchUp) bool { return now-u.began > limit })
	for _, u := range c.open {
		if !ok || u.index < index {
			index, ok = u.index, true
		}
	}
	return index, ok
}
