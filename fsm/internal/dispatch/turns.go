package dispatch

import (
	"math"
	"slices"

	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/workerrank"
)

// At low traffic, the worker that is first in rank is the same for every task. If it is broken, it
// fails every first attempt, and no other can show that the task works. So workers that are equally
// idle take turns, in the order of their IDs.
//
// Each kind of task has its own turns, and retries take none. Otherwise, with two workers and two
// alternating tasks, or a retry after each failure, one worker would again get them all.

// maxTurnTiers limits the tiers of a pool that TakeTurn considers. A tier is the workers that have
// the same free capacity.
const maxTurnTiers = 8

// TakeTurn chooses the worker for the first attempt at the head of a lane. usual is the slot group
// that is first in pool rank, and the task starts just as soon in the result. cachedOn is the
// session that may still have the task's state in memory, or 0; if it has an idle slot, it gets the
// task out of turn.
func (d *Dispatcher) TakeTurn(from *Lane, usual *SlotGroup, cachedOn uint64) *SlotGroup {
	q := d.names.Queues[from.queue]
	if len(q.slotGroups) == 1 || d.state.Version < meta.VersionTurns || usual.poolRank().Idle == 0 {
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
	for _, pools := range []workerrank.List[*SlotGroup]{q.pools, q.sharedPools} {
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
	case s.Resting() || g.poolRank().Idle == 0:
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

// visit considers two workers of each tier of free capacity: the first, and the first after last.
func (t *turnSearch) visit(p *workerrank.Pool[*SlotGroup]) {
	first, ok := p.First()
	for tiers := 0; ok && tiers < maxTurnTiers && t.consider(first); tiers++ {
		tier := first.member.Rank()
		if tier.ID <= t.last {
			tier.ID = t.last + 1
			if next, ok := p.FirstFrom(tier); ok {
				t.consider(next)
			}
		}
		tier.ID = math.MaxUint64
		first, ok = p.FirstFrom(tier)
	}
}

// consider reports whether a member of a pool takes part in the turns, and keeps it if it is next.
func (t *turnSearch) consider(member *SlotGroup) bool {
	t.d.work.Visits++
	g := member.Session.Group(t.usual.Queue)
	// Dedicated slots are filled before shared ones, which can take other work.
	sameSort := (g.Session.Shared == 0) == (t.usual.Session.Shared == 0)
	equallyIdle := sameSort && (g.poolRank().Idle == t.usual.poolRank().Idle || (g.empty() && t.usual.empty()))
	// A worker that fails quickly is always the most idle, so it shares with busier ones too.
	if (!equallyIdle && !t.failing) || !t.d.mayReplace(t.usual, g) {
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
