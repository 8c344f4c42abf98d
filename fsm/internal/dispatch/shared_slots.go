package dispatch

import (
	"cmp"
	"slices"

	"github.com/fanfold/fanfold/fsm/internal/headcache"
	"github.com/fanfold/fanfold/fsm/internal/workerrank"
)

// A session's queues may share its slots. They are then served in proportion to their weights
// (stride scheduling), or strictly, by descending weight.

// matchShared fills shared slots. Each grant goes to the session with the most free slots, and
// among equals to the oldest. A session that finds no task is not asked again in this round. It
// returns false at the entry's grant limit.
//
// The sessions of a pool see the same tasks. So if one of them finds no task, the rest of its pool
// is skipped until the next grant. After that grant, the search resumes at the pool rank of the
// session that got it, and the sessions before that rank count as asked.
func (d *Dispatcher) matchShared() bool {
	pools := d.markedSharedPools()
	if len(pools) == 0 {
		return true
	}
	var next []sharedCandidate
	for asked, waiting := workerrank.Top, pools; d.markedQueueHasTasks(); {
		for _, p := range waiting {
			if g, ok := p.FirstFrom(asked); ok {
				next = append(next, sharedCandidate{p, g})
			}
		}
		for waiting = waiting[:0]; ; {
			if len(next) == 0 {
				return true
			}
			d.work.Visits += len(next)
			candidate := takeFirstCandidate(&next)
			waiting = append(waiting, candidate.pool)
			g, l, i := d.nextForShared(candidate.group.Session)
			if g == nil {
				continue
			}
			if d.granter.AtGrantLimit() {
				return false
			}
			asked = g.poolRank()
			d.granter.Grant(d.preferStarted(l, i, g))
			if g.poolRank() == asked { // the task has gone elsewhere, perhaps to a session that is still to be asked
				for _, other := range next {
					waiting = append(waiting, other.pool)
				}
				next = next[:0]
			}
			break
		}
	}
	return true
}

// sharedCandidate is the member of a pool that matchShared asks next.
type sharedCandidate struct {
	pool  *workerrank.Pool[*SlotGroup]
	group *SlotGroup
}

// takeFirstCandidate removes and returns the candidate that is first in pool rank.
func takeFirstCandidate(candidates *[]sharedCandidate) sharedCandidate {
	all, at := *candidates, 0
	for i, t := range all {
		if t.group.member.Rank().Before(all[at].group.member.Rank()) {
			at = i
		}
	}
	first := all[at]
	*candidates = slices.Delete(all, at, at+1)
	return first
}

func (d *Dispatcher) markedQueueHasTasks() bool {
	return slices.ContainsFunc(d.marked, func(id uint32) bool { return d.names.Queues[id].Pending > 0 })
}

// oldestWithShared compares the given pick with the next task of each session that has a free
// shared slot, and returns the one that has the lowest rank. Without it, dedicated slots would use
// up a limit that spans queues before any shared slot is considered.
func (d *Dispatcher) oldestWithShared(best *pick) *pick {
	var open []*SlotGroup
	for _, p := range d.markedSharedPools() {
		// The sessions of a pool see the same tasks, and differ only in their order of queues.
		if first, _ := p.First(); d.seesTaskBefore(first.Session, best) {
			open = slices.AppendSeq(open, p.Free)
		}
	}
	slices.SortFunc(open, func(x, y *SlotGroup) int { return cmp.Compare(x.Session.ID, y.Session.ID) })
	for _, member := range open {
		if g, l, i := d.nextForShared(member.Session); g != nil {
			if p := d.pickOf(l, i, g); p.before(best) {
				best = p
			}
		}
	}
	return best
}

// seesTaskBefore reports whether a session with shared slots could take a task that is ahead of
// best.
func (d *Dispatcher) seesTaskBefore(s *Session, best *pick) bool {
	d.work.Visits += len(s.Slots)
	return slices.ContainsFunc(s.Slots, func(g *SlotGroup) bool {
		q := d.names.Queues[g.Queue]
		if !q.marked || q.Pending == 0 {
			return false
		}
		l, i, _ := d.choose(q, []*SlotGroup{g})
		return l != nil && d.pickOf(l, i, g).before(best)
	})
}

func (d *Dispatcher) pickOf(l *Lane, head headcache.Item, g *SlotGroup) *pick {
	return &pick{lane: l, head: head, slots: g, rank: l.rank(head, d.names.Queues[l.queue].Ageing())}
}

// markedSharedPools returns the pools with a free shared slot that serve a marked queue.
func (d *Dispatcher) markedSharedPools() (pools []*workerrank.Pool[*SlotGroup]) {
	for _, id := range d.marked {
		d.work.Visits += len(d.names.Queues[id].sharedPools)
		for _, p := range d.names.Queues[id].sharedPools {
			if g, ok := p.First(); ok && !g.Session.listed {
				g.Session.listed = true
				pools = append(pools, p)
			}
		}
	}
	for _, p := range pools {
		g, _ := p.First()
		g.Session.listed = false
	}
	return pools
}

// nextForShared chooses the next queue and task for a session with shared slots. The slot group is
// nil if there is none.
func (d *Dispatcher) nextForShared(s *Session) (*SlotGroup, *Lane, headcache.Item) {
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
	return nil, nil, headcache.Item{}
}

// addUsed changes the number of leases of a slot group.
func (g *SlotGroup) addUsed(n int) {
	g.used += uint32(n)
	if g.Session.Shared > 0 {
		g.Session.used += uint32(n)
	}
	g.updateRank()
}

// useSlot takes a slot for a lease. For weighted shared slots it also advances the stride
// scheduler.
func (d *Dispatcher) useSlot(g *SlotGroup) {
	g.addUsed(1)
	if s := g.Session; s.Shared > 0 && !s.Strict {
		s.Pass = max(g.Pass, s.Pass)
		g.Pass = s.Pass + strideUnit/uint64(g.Slots)
		d.touchSession(s)
	}
}

// FreeSlot releases a slot. A shared slot may go to any of the session's queues that has a task.
func (d *Dispatcher) FreeSlot(g *SlotGroup) {
	g.addUsed(-1)
	s := g.Session
	if s.Shared == 0 {
		d.Look(d.names.Queues[g.Queue])
		return
	}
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
