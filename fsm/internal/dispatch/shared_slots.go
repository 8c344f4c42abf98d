package dispatch

import (
	"cmp"
	"slices"

	"github.com/fanfold/fanfold/fsm/internal/window"
	"github.com/fanfold/fanfold/fsm/record"
)

// A session's queues may share its slots. They are then served in proportion to their weights (stride
// scheduling), or strictly, by descending weight.

// matchShared fills shared slots, starting with the session that has the most free, then the
// oldest. It returns false at the entry's grant limit.
func (d *Dispatcher) matchShared() bool {
	open := d.openSessions()
	for len(open) > 0 {
		s := open[0]
		for _, o := range open[1:] {
			if o.FreeShared() > s.FreeShared() {
				s = o
			}
		}
		g, l, i := d.nextOf(s)
		switch {
		case g == nil:
		case d.Granter.GrantedEnough():
			return false
		default:
			d.Granter.Grant(l, i, g)
			if s.FreeShared() > 0 {
				continue
			}
		}
		open = slices.DeleteFunc(open, func(o *Session) bool { return o == s })
	}
	return true
}

// oldestWithShared returns the next task of a session with shared slots if it is ahead of best in
// line, and best otherwise. Without it, the queues' own slots would use up a limit that queues
// share before any shared slot is considered.
func (d *Dispatcher) oldestWithShared(best *pick) *pick {
	for _, s := range d.openSessions() {
		if g, l, i := d.nextOf(s); g != nil {
			if p := (&pick{lane: l, head: i, taker: g, rank: l.rank(i, d.names.Queues[l.Queue].Ageing())}); p.before(best) {
				best = p
			}
		}
	}
	return best
}

// openSessions returns the sessions with a free shared slot that serve a marked queue, by ID. Going
// through all sessions instead would cost 10,000 visits per entry with 40 workers of 250 queues.
func (d *Dispatcher) openSessions() []*Session {
	if len(d.Sharing) == 0 {
		return nil
	}
	var open []*Session
	for _, id := range d.Checks {
		d.work.Visits += 1 + len(d.names.Queues[id].Slots)
		for _, g := range d.names.Queues[id].Slots {
			if g.S.FreeShared() > 0 && !g.S.open {
				g.S.open = true
				open = append(open, g.S)
			}
		}
	}
	for _, s := range open {
		s.open = false
	}
	slices.SortFunc(open, func(x, y *Session) int { return cmp.Compare(x.ID, y.ID) })
	return open
}

// nextOf chooses what a session with shared slots takes next.
func (d *Dispatcher) nextOf(s *Session) (*SlotGroup, *Lane, window.Item) {
	d.work.Visits += len(s.Slots)
	groups := d.groups[:0]
	for _, g := range s.Slots {
		if q := d.names.Queues[g.Queue]; q.check && q.Pending > 0 {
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
		if l, i, _ := d.best(d.names.Queues[g.Queue], []*SlotGroup{g}); l != nil {
			return g, l, i
		}
	}
	return nil, nil, window.Item{}
}

// useSlot takes a slot for a lease.
func (d *Dispatcher) useSlot(g *SlotGroup) {
	g.Used++
	s := g.S
	if s.Shared == 0 {
		return
	}
	s.Used++
	if !s.Strict {
		s.Pass = max(g.Pass, s.Pass)
		g.Pass = s.Pass + share/uint64(g.Slots)
		d.touchSession(s)
	}
}

// FreeSlot releases a slot. A shared slot may go to any of the session's queues that has a task.
func (d *Dispatcher) FreeSlot(g *SlotGroup) {
	g.Used--
	s := g.S
	if s.Shared == 0 {
		d.Look(d.names.Queues[g.Queue])
		return
	}
	s.Used--
	d.work.Visits += len(s.Slots)
	for _, g := range s.Slots {
		if q := d.names.Queues[g.Queue]; q.Pending > 0 {
			d.Look(q)
		}
	}
}

func (s *Session) FreeShared() uint32 {
	if s.Resting() || s.Used >= s.Shared {
		return 0
	}
	return s.Shared - s.Used
}

// touchSession marks a session's record for the end of the entry.
func (d *Dispatcher) touchSession(s *Session) {
	if !s.dirty {
		s.dirty = true
		d.dirtySessions = append(d.dirtySessions, s)
	}
}

// flushSessions writes the sessions that were marked in this entry.
func (d *Dispatcher) flushSessions() {
	for _, s := range d.dirtySessions {
		s.dirty = false
		if d.Sessions[s.ID] == s {
			d.Records.Set(record.KeySession(s.ID), s.Encode())
		}
	}
	d.dirtySessions = d.dirtySessions[:0]
}
