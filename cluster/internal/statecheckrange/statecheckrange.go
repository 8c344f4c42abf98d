// Package statecheckrange chooses the key ranges whose hashes the replicas compare.
//
// Most ranges continue one pass over the whole state. That pass never leaves the jobs once they are
// appended faster than it advances, and the timers, schedules and tokens behind them would go
// unchecked. So the other ranges make a tour of the kinds of keys, with one range of each large kind.
package statecheckrange

import "bytes"

// tourEvery says that one range in so many belongs to the tour.
const tourEvery = 4

// Cursors tracks where the next range starts. The zero value starts at the first key.
//
// A follower that has restarted is out of step with the leader. That only moves its cursors to other
// keys, from which it continues if it becomes the leader.
type Cursors struct {
	ranges int
	pass   []byte
	tour   tour
}

func (c *Cursors) touring() bool { return c.ranges%tourEvery == tourEvery-1 }

// From returns the start of the next range.
func (c *Cursors) From() []byte {
	if c.touring() {
		return c.tour.from
	}
	return c.pass
}

// Advance records that the range at From was checked. next is the first key after it, or nil if
// there is none.
func (c *Cursors) Advance(next []byte) {
	if c.touring() {
		c.tour.advance(next)
	} else {
		c.pass = next
	}
	c.ranges++
}

// tour has a cursor for each kind of key, which is its first byte.
type tour struct {
	from   []byte
	resume [256][]byte // where each kind continues in its next turn; nil at its start
}

func (t *tour) advance(next []byte) {
	var kind byte
	if len(t.from) > 0 {
		kind = t.from[0]
	}
	switch {
	case len(next) == 0:
		clear(t.resume[kind:])
		t.from = nil
	case next[0] == kind:
		t.resume[kind] = next
		t.enter([]byte{kind + 1})
	default:
		clear(t.resume[kind:max(kind, next[0])])
		t.enter(next)
	}
}

// enter continues at key, unless the cursor of its kind is further ahead.
func (t *tour) enter(key []byte) {
	t.from = key
	if resume := t.resume[key[0]]; bytes.Compare(resume, key) > 0 {
		t.from = resume
	}
}
