package kernel

import (
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/record"
)

// SetPrefetch says how many tasks of a queue a session may hold beyond its slots there. Proposed when a worker
// measures that its tasks are done in less time than the next ones take to come (or no longer are). Where it
// falls, what the session holds goes on: the worker hands back what it has not begun.
//
// Refusals: NOT_FOUND (the session has ended, or does not take from that queue), INVALID (its queues share slots,
// or it would have more than slotsMax with it).
// Again: the same number changes nothing.
func SetPrefetch(t *Tx, c *fsmpb.SetPrefetch) Answer {
	s := t.M.sessions[c.Session]
	if s == nil {
		return No(CodeNotFound, "session %d has ended: open a new one", c.Session)
	}
	var all uint64
	var of *slotGroup
	for _, g := range s.Slots {
		if t.M.Names.Queues[g.Queue].Name == c.Queue {
			of = g
			all += uint64(c.Tasks)
		} else {
			all += uint64(g.Prefetch)
		}
		all += uint64(g.Slots)
	}
	switch {
	case of == nil:
		return No(CodeNotFound, "session %d does not take tasks from queue %q", c.Session, c.Queue)
	case s.Shared > 0:
		return No(CodeInvalid, "the queues of session %d share its slots, so it cannot prefetch", c.Session)
	case all > slotsMax && c.Tasks > of.Prefetch:
		return No(CodeInvalid, "%d slots and prefetched tasks exceed the limit of %d", all, slotsMax)
	case of.Prefetch != c.Tasks:
		of.Prefetch = c.Tasks
		t.M.Look(t.M.Names.Queues[of.Queue])
		t.Set(record.KeySession(s.ID), s.encode())
	}
	return Answer{Session: s.ID}
}
