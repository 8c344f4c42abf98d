package cluster

import (
	"maps"
	"sync"

	"github.com/hashicorp/raft"
)

// catchUps are followers that need the log after a state that they are being sent, or were sent. While a large state is sent and built, more
// comes than a node keeps of its log for those who lag. If the next cut took that away, the follower would be sent the state again, and so on
// for as long as the load lasts, and the cluster would be without it.
type catchUps struct {
	logged func() uint64 // bytes of log that were ever stored
	most   func() uint64 // how many of them may come before a follower is given up: then it is sent the state again

	mu   sync.Mutex // guards what follows
	open map[any]catchUp
}

type catchUp struct {
	index uint64 // the log is needed after this
	began uint64 // what logged returned then
}

func newCatchUps(logged, most func() uint64) *catchUps {
	return &catchUps{logged: logged, most: most, open: map[any]catchUp{}}
}

// begin notes that somebody needs the log after index: the number of a state on its way, or the raft.ServerID of a follower that has one.
func (c *catchUps) begin(who any, index uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.open[who] = catchUp{index: index, began: c.logged()}
}

// done ends what begin began.
func (c *catchUps) done(who any) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.open, who)
}

// reached notes how far a follower has the log. It has caught up when that is all that was committed as this was sent.
func (c *catchUps) reached(id raft.ServerID, index, committed uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	u, ok := c.open[id]
	switch {
	case ok && index >= committed:
		delete(c.open, id)
	case ok:
		u.index = max(u.index, index)
		c.open[id] = u
	}
}

// end forgets all: this node does not lead any more.
func (c *catchUps) end() {
	c.mu.Lock()
	defer c.mu.Unlock()
	clear(c.open)
}

// lowest returns the index from which on somebody needs the log.
func (c *catchUps) lowest() (index uint64, ok bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.open) == 0 {
		return 0, false
	}
	now, most := c.logged(), c.most()
	maps.DeleteFunc(c.open, func(_ any, u catchUp) bool { return now-u.began > most })
	for _, u := range c.open {
		if !ok || u.index < index {
			index, ok = u.index, true
		}
	}
	return index, ok
}

// heldLog is how many bytes of log are kept for a follower that catches up, so that one that stands still does not fill the disk: as many as the
// state has, for to send that again is cheaper then, and heldLogs times as many as usual when it is small.
func (n *Node) heldLog() uint64 {
	if n.tight.Load() { // the leader needs what is left
		return n.cfg.LogBytes
	}
	return max(heldLogs*n.cfg.LogBytes, n.replica.machine().DiskBytes())
}

const heldLogs = 16
