package kernel

import (
	"cmp"
	"slices"

	"github.com/fanfold/fanfold/fsm/record"
)

// A session may have slots that all its queues share. Its queues have weights then: in turn, so that in
// the long run each queue that has tasks gets slots by its weight (stride scheduling), or strictly, the
// queue of the greatest weight first as long as it has a task.

// matchShared fills shared slots. The session with the most free slots goes first, then the oldest; it
// takes from its queues by its policy. It returns false at the bound.
func (t *Tx) matchShared() bool {
	open := t.openSessions()
	for len(open) > 0 {
		s := open[0]
		for _, o := range open[1:] {
			if o.freeShared() > s.freeShared() {
				s = o
			}
		}
		g, l, i := t.nextOf(s)
		switch {
		case g == nil:
		case t.grantedEnough():
			return false
		default:
			t.grant(l, i, g)
			if s.freeShared() > 0 {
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
func (t *Tx) oldestWithShared(best *pick) *pick {
	for _, s := range t.openSessions() {
		if g, l, i := t.nextOf(s); g != nil {
			if p := (&pick{lane: l, head: i, taker: g, rank: l.rank(i, t.M.Names.Queues[l.queue].Ageing())}); p.before(best) {
				best = p
			}
		}
	}
	return best
}

// openSessions are the sessions with a free shared slot that serve a queue to be looked at, by id. Looking
// through the queues of all sessions instead costs 10,000 looks for each entry with 40 workers of 250
// queues.
func (t *Tx) openSessions() []*Session {
	if len(t.M.sharing) == 0 {
		return nil
	}
	var open []*Session
	for _, id := range t.M.checks {
		t.M.Did.Visits += 1 + len(t.M.Names.Queues[id].slots)
		for _, g := range t.M.Names.Queues[id].slots {
			if g.s.freeShared() > 0 && !g.s.open {
				g.s.open = true
				open = append(open, g.s)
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
func (t *Tx) nextOf(s *Session) (*slotGroup, *lane, item) {
	t.M.Did.Visits += len(s.Slots)
	groups := t.M.groups[:0]
	for _, g := range s.Slots {
		if q := t.M.Names.Queues[g.Queue]; q.check && q.Pending > 0 {
			groups = append(groups, g)
		}
	}
	t.M.groups = groups
	slices.SortStableFunc(groups, func(x, y *slotGroup) int {
		if s.Strict {
			return cmp.Compare(y.Slots, x.Slots)
		}
		return cmp.Compare(max(x.pass, s.pass), max(y.pass, s.pass))
	})
	for _, g := range groups {
		if l, i, _ := t.best(t.M.Names.Queues[g.Queue], []*slotGroup{g}); l != nil {
			return g, l, i
		}
	}
	return nil, nil, item{}
}

// useSlot takes a slot for a lease.
func (t *Tx) useSlot(g *slotGroup) {
	g.used++
	s := g.s
	if s.Shared == 0 {
		return
	}
	s.used++
	if !s.Strict {
		s.pass = max(g.pass, s.pass)
		g.pass = s.pass + share/uint64(g.Slots)
		t.touchSession(s)
	}
}

// freeSlot gives it back. A shared slot may now go to any queue of the session that has a task; one that
// gets its task later is looked at then.
func (t *Tx) freeSlot(g *slotGroup) {
	g.used--
	s := g.s
	if s.Shared == 0 {
		t.M.Look(t.M.Names.Queues[g.Queue])
		return
	}
	s.used--
	t.M.Did.Visits += len(s.Slots)
	for _, g := range s.Slots {
		if q := t.M.Names.Queues[g.Queue]; q.Pending > 0 {
			t.M.Look(q)
		}
	}
}

func (s *Session) freeShared() uint32 {
	if s.Resting() || s.used >= s.Shared {
		return 0
	}
	return s.Shared - s.used
}

// touchSession marks a session's record for the end of the entry.
func (t *Tx) touchSession(s *Session) {
	if !s.dirty {
		s.dirty = true
		t.sessions = append(t.sessions, s)
	}
}

// flushSessions writes the sessions whose turns have moved.
func (t *Tx) flushSessions() {
	for _, s := range t.sessions {
		s.dirty = false
		if t.M.sessions[s.ID] == s {
			t.Set(record.KeySession(s.ID), s.encode())
		}
	}
	t.sessions = t.sessions[:0]
}
