package dispatch

import (
	"cmp"
	"slices"

	"github.com/fanfold/fanfold/fsm/internal/window"
)

// A session's queues may share its slots. They are then served in proportion to their weights
// (stride scheduling), or strictly, by descending weight.

// matchShared fills shared slots. Each grant goes to the session with the most free slots, and
// among equals to the oldest. It returns false at the entry's grant limit.
func (d *Dispatcher) matchShared() bool {
	open := d.freeSharedSessions()
	for len(open) > 0 {
		s := open[0]
		for _, o := range open[1:] {
			if o.freeShared() > s.freeShared() {
				s = o
			}
		}
		g, l, i := d.nextForShared(s)
		switch {
		case g == nil:
		case d.granter.AtGrantLimit():
			return false
		default:
			d.granter.Grant(l, i, g)
			if s.freeShared() > 0 {
				continue
			}
		}
		open = slices.DeleteFunc(open, func(o *Session) bool { return o == s })
	}
	return true
}

// oldestWithShared compares the given pick with the next task of each session that has a free
// shared slot, and returns the one that is first in line. Without it, dedicated slots would use up
// a limit that spans queues before any shared slot is considered.
func (d *Dispatcher) oldestWithShared(best *pick) *pick {
	for _, s := range d.freeSharedSessions() {
		if g, l, i := d.nextForShared(s); g != nil {
			if p := (&pick{lane: l, head: i, slots: g, rank: l.rank(i, d.names.Queues[l.queue].Ageing())}); p.before(best) {
				best = p
			}
		}
	}
	return best
}

// freeSharedSessions returns the sessions with a free shared slot that serve a marked queue, by ID.
// Going through all sessions instead would cost 10,000 visits per entry with 40 workers of 250
// queues.
func (d *Dispatcher) freeSharedSessions() []*Session {
	if len(d.sharedSessions) == 0 {
		return nil
	}
	var open []*Session
	for _, id := range d.marked {
		d.work.Visits += 1 + len(d.names.Queues[id].slotGroups)
		for _, g := range d.names.Queues[id].slotGroups {
			if g.Session.freeShared() > 0 && !g.Session.listed {
				g.Session.listed = true
				open = append(open, g.Session)
			}
		}
	}
	for _, s := range open {
		s.listed = false
	}
	slices.SortFunc(open, func(x, y *Session) int { return cmp.Compare(x.ID, y.ID) })
	return open
}

// nextForShared chooses the next queue and task for a session with shared slots. The slot group is
// nil if there is none.
func (d *Dispatcher) nextForShared(s *Session) (*SlotGroup, *Lane, window.Item) {
	d.work.Visits += len(s.Slots)
	groups := d.groups[:0]
	for _, g := range s.Slots {
		if q := d.names.Queues[g.Queue]; q.marked && q.Pending > 0 {
			groups = append(groups, g)
		}
	}
	d.groups = groups
	slices.SortStableFunc(groups, func(x, y *SlotGroup) int {
		if s.Strict {
			return cmp.Compare(y.Slots, x.Slots)
		}
		return cmp.Compare(max(x.Pass, s.Pass), max(y.Pass, s.Pass))
	})
	for _, g := range groups {
		if l, i, _ := d.choose(d.names.Queues[g.Queue], []*SlotGroup{g}); l != nil {
			return g, l, i
		}
	}
	return nil, nil, window.Item{}
}

// useSlot takes a slot for a lease. For weighted shared slots it also advances the stride
// scheduler.
func (d *Dispatcher) useSlot(g *SlotGroup) {
	g.used++
	s := g.Session
	if s.Shared == 0 {
		return
	}
	s.used++
	if !s.Strict {
		s.Pass = max(g.Pass, s.Pass)
		g.Pass = s.Pass + strideUnit/uint64(g.Slots)
		d.touchSession(s)
	}
}

// FreeSlot releases a slot. A shared slot may go to any of the session's queues that has a task.
func (d *Dispatcher) FreeSlot(g *SlotGroup) {
	g.used--
	s := g.Session
	if s.Shared == 0 {
		d.Look(d.names.Queues[g.Queue])
		return
	}
	s.used--
	d.work.Visits += len(s.Slots)
	for _, g := range s.Slots {
		if q := d.names.Queues[g.Queue]; q.Pending > 0 {
			d.Look(q)
		}
	}
}

// freeShared returns how many more shared slots may be filled. It is 0 for a session with dedicated
// slots.
func (s *Session) freeShared() uint32 {
	if s.Resting() || s.used >= s.Shared {
		return 0
	}
	return s.Shared - s.used
}
