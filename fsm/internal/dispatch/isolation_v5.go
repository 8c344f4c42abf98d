package dispatch

import "github.com/fanfold/fanfold/fsm/internal/isolation"

// Before meta.VersionGroupTrials, every trial has one suspect, and hosts never open.

// workersPerTrial limits concurrent trials to one for every four workers of a queue. One trial is
// always allowed.
const workersPerTrial = 4

// hasOneSlot reports whether the session runs one task at a time, so that a trial costs it nothing.
func (s *Session) hasOneSlot() bool {
	return s.Shared == 1 || (s.Shared == 0 && len(s.Slots) == 1 && s.Slots[0].Slots == 1)
}

// startSingleTrials starts the trials of one class that can start now. If the next one has to wait
// for its host, it claims that host.
func (d *Dispatcher) startSingleTrials(q *Queue, c *class) {
	for now := d.state.NowMS; ; {
		next, ok := d.nextSuspect(q, c)
		if !ok {
			return
		}
		g, ready := d.chooseHost(q, c, next.LengthMS)
		if g == nil {
			return
		}
		s := g.Session
		if !s.host.Reserved {
			s.host = isolation.Host{Reserved: true, SinceMS: now}
			d.addHost(s)
			d.touchSession(s)
		}
		if !ready || next.blocked {
			if at := max(s.host.SinceMS+next.LengthMS, next.roomAtMS); !ready && at > now {
				d.wakeForTrials(at)
			} else if next.roomAtMS > now {
				d.wakeForTrials(next.roomAtMS)
			}
			s.claimed = 1
			return
		}
		s.host = isolation.Host{Reserved: true, SinceMS: now, First: d.granter.UpcomingFence(), UntilMS: now + next.LengthMS}
		d.touchSession(s)
		d.granter.Grant(next.lane, next.head, g)
	}
}

// chooseHost picks the session for the next trial of a class: one that is ready for it, or else one
// that is already reserved, or else the least loaded. It returns nil if no session may host another
// trial.
func (d *Dispatcher) chooseHost(q *Queue, c *class, lengthMS int64) (host *SlotGroup, ready bool) {
	d.work.Visits += len(q.slotGroups)
	workers, trials := 0, 0
	for _, g := range q.slotGroups {
		if s := g.Session; s.mayHost(c) && !s.hasOneSlot() {
			workers++
			if s.host.Running() {
				trials++
			}
		}
	}
	full := trials >= max(1, workers/workersPerTrial)
	for _, g := range q.slotGroups {
		s := g.Session
		// A worker with one slot runs every task alone, so its trials do not count against the limit.
		if !s.mayHost(c) || s.host.Running() || (full && !s.hasOneSlot()) {
			continue
		}
		// A reserved host has started nothing for the length of a trial, so it is as good as empty.
		if s.usedSlots() == 0 || (s.host.Reserved && g.hasIdleSlot() && d.state.NowMS >= s.host.SinceMS+lengthMS) {
			return g, true
		}
		// The first reserved host stays the choice, so that no second one is drained for the same trial.
		if host == nil || (!host.Session.host.Reserved && (s.host.Reserved || s.usedSlots() < host.Session.usedSlots())) {
			host = g
		}
	}
	return host, false
}
