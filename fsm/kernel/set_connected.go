package kernel

import (
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/record"
)

// SetConnected stops grants to a session whose connection has ended, and lets them go on when its worker is back. What it
// holds goes on meanwhile. Proposed by the engine, from version2 on: granted to a program that has just ended, a task would
// wait there until the session is closed, while the next program is idle.
//
// Refusals: NOT_FOUND (the session has ended).
// Again: nothing changes.
func SetConnected(t *Tx, c *fsmpb.SetConnected) Answer {
	s := t.M.sessions[c.Session]
	if s == nil {
		return No(CodeNotFound, "session %d has ended: open a new one", c.Session)
	}
	if s.Away != c.Connected {
		return Answer{Session: s.ID}
	}
	s.Away, s.awayMS = !c.Connected, 0
	if s.Away && s.isolate {
		s.awayMS = t.Now
	}
	t.Set(record.KeySession(s.ID), s.encode())
	t.M.Did.Visits += len(s.Slots)
	for _, g := range s.Slots {
		if q := t.M.Names.Queues[g.Queue]; !s.Away && q.Pending > 0 {
			t.M.Look(q)
		}
	}
	return Answer{Session: s.ID}
}
