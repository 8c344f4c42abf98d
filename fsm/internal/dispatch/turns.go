package dispatch

import (
	"math"
	"slices"

	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/pool"
)

// At low traffic, the worker that is first in rank is the same for every task. If it is broken, it
// fails every first attempt, and no other can show that the task works. So workers that are equally
// idle take turns, in the order of their IDs.
//
// Each kind of task has its own turns, and retries take none. Otherwise, with two workers and two
// alternating tasks, or a retry after each failure, one worker would again get them all.

// maxTurnLevels is how many different amounts of free capacity a turn considers in a pool.
const maxTurnLevels = 8

// TakeTurn returns the slots for the first attempt at the head of a lane, given those that are
// first in rank. The task starts just as soon in either. cachedOn is the session that may still
// have the task's state in memory, or 0; if it has an idle slot, it gets the task out of turn.
func (d *Dispatcher) TakeTurn(from *Lane, usual *SlotGroup, cachedOn uint64) *SlotGroup {
	q := d.names.Queues[from.queue]
	if len(q.slotGroups) == 1 || d.state.Version < meta.VersionTurns || usual.rank().Idle == 0 {
		return usual
	}
	if s := d.sessions[cachedOn]; s != nil && s.offersLane(from.kind) {
		if g := s.Group(q.ID); g != nil && d.mayReplace(usual, g) {
			return g
		}
	}
	route := d.names.ensureRoute(q.ID, from.kind)
	search := turnSearch{d: d, usual: usual, best: usual, last: route.Turn}
	search.failing = usual.Session.failuresOf(from.kind&kindMask).Count > 0
	for _, pools := range []pool.List[*SlotGroup]{q.pools, q.sharedPools} {
		d.work.Visits += len(pools)
		for _, p := range pools {
			if p.Model.Session.offersLane(from.kind) {
				search.visit(p)
			}
		}
	}
	if id := search.best.Session.ID; id != route.Turn {
		route.Turn = id
		d.names.TouchKind(d.names.kindOfLane(from.kind))
	}
	return search.best
}

// mayReplace reports whether a task would start at once in g instead of usual, without taking a
// shared slot from another queue. Within a pool, the slot of usual remains for that queue.
func (d *Dispatcher) mayReplace(usual, g *SlotGroup) bool {
	s := g.Session
	switch {
	case s.Resting() || g.rank().Idle == 0:
		return false
	case s.Shared == 0 || s.Slots[0].member.Pool() == usual.Session.Slots[0].member.Pool():
		return true
	}
	d.work.Visits += len(s.Slots)
	return !slices.ContainsFunc(s.Slots, func(other *SlotGroup) bool {
		return other != g && d.names.Queues[other.Queue].Pending > 0
	})
}

// turnSearch finds the worker whose turn follows that of the session last.
type turnSearch struct {
	d           *Dispatcher
	usual, best *SlotGroup
	last        uint64
	failing     bool // the latest attempt of the task has failed on usual
}

// visit considers two workers of each level of free capacity: the first, and the first after last.
func (t *turnSearch) visit(p *pool.Pool[*SlotGroup]) {
	first, ok := p.First()
	for levels := 0; ok && levels < maxTurnLevels && t.consider(first); levels++ {
		level := first.member.Rank()
		if level.ID <= t.last {
			level.ID = t.last + 1
			if next, ok := p.FirstFrom(level); ok {
				t.consider(next)
			}
		}
		level.ID = math.MaxUint64
		first, ok = p.FirstFrom(level)
	}
}

// consider reports whether a member of a pool takes part in the turns, and keeps it if it is next.
func (t *turnSearch) consider(member *SlotGroup) bool {
	t.d.work.Visits++
	g := member.Session.Group(t.usual.Queue)
	// Dedicated slots are filled before shared ones, which can take other work.
	sameSort := (g.Session.Shared == 0) == (t.usual.Session.Shared == 0)
	equallyIdle := sameSort && (g.rank().Idle == t.usual.rank().Idle || g.empty() && t.usual.empty())
	// A worker that fails quickly is always the most idle, so it shares with busier ones too.
	if !equallyIdle && !t.failing || !t.d.mayReplace(t.usual, g) {
		return false
	}
	if t.distance(g) < t.distance(t.best) {
		t.best = g
	}
	return true
}

// distance wraps around, so that the IDs up to last come after all others.
func (t *turnSearch) distance(g *SlotGroup) uint64 { return g.Session.ID - t.last - 1 }

// empty reports whether none of the slots is in use, by any queue that shares them.
func (g *SlotGroup) empty() bool { return g.used+g.Session.used == 0 }
