package dispatch

import (
	"slices"

	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/meta"
)

// A prefetched task waits in its worker, and so starts later than its limits have counted it. That
// could crowd starts together, and it uses capacity that an idle worker could need. From
// VersionLimitPrefetch on, tasks under a limit are prefetched while the limit is far from reached:
//
//   - A concurrency limit counts a prefetched task as running, so it still holds.
//   - A rate limit counts it as if it started at the latest possible time. The rate then holds for
//     every time at which it can start.
//
// Windows, limits per fairness key and namespace quotas never allow prefetch.

const (
	// prefetchRoom is how many more attempts a limit must allow beside a prefetched one.
	prefetchRoom = 256
	// prefetchDelayMS is twice the time after which a worker releases a task that has not started.
	prefetchDelayMS = 100
)

// mayPrefetch reports whether a queue's tasks may be prefetched (see job/plan.go).
func (d *Dispatcher) mayPrefetch(q *Queue) bool {
	if q.noPrefetchTasks > 0 || !d.limitsAllowPrefetch(q, q.limits) {
		return false
	}
	if d.crossQueueLimits == 0 {
		return true
	}
	classes := q.classes
	if x := d.indexOf(q); x != nil {
		classes = x.limited
	}
	d.work.Visits += len(classes)
	for _, c := range classes {
		limits := d.names.kindOfLane(c.kind).limits
		if len(limits) == 0 {
			continue
		}
		if _, waits := c.plain.first(d); (waits || len(c.keyed) > 0) && !d.limitsAllowPrefetch(q, limits) {
			return false
		}
	}
	return true
}

// limitsAllowPrefetch reports whether all of the limits have room for a prefetched task. If one may
// get that room later, it sets q.awaitsRoom.
func (d *Dispatcher) limitsAllowPrefetch(q *Queue, limits []*Limit) bool {
	now := d.state.NowMS
	for _, l := range limits {
		unused := Limiter{limit: l}
		if d.state.Version < meta.VersionLimitPrefetch || !unused.hasPrefetchRoom(now) {
			return false
		}
		if s := l.States[""]; s != nil && !s.hasPrefetchRoom(now) {
			q.awaitsRoom = true
			return false
		}
	}
	return true
}

func (s *Limiter) hasPrefetchRoom(now int64) bool {
	switch l := s.limit; {
	case l.Per || l.Scope == fsmpb.LimitScope_LIMIT_SCOPE_NAMESPACE:
	case l.Kind == fsmpb.LimitKind_LIMIT_KIND_CONCURRENCY:
		return s.Held+prefetchRoom < l.N
	case l.Kind == fsmpb.LimitKind_LIMIT_KIND_RATE && l.Burst > prefetchRoom:
		return s.arrival(now+prefetchDelayMS)-cappedTime(now)*l.N <= (l.Burst-1-prefetchRoom)*uint64(l.Period)
	}
	return false
}

// staysMarked reports whether the next entry must examine a queue again, because a limit may have
// room for prefetch by then. Nothing marks the queue at that moment, and a restarted replica, which
// examines every queue, would otherwise make other grants.
func (q *Queue) staysMarked() bool {
	awaits := q.awaitsRoom
	q.awaitsRoom = false
	return awaits && q.Pending > 0 && slices.ContainsFunc(q.slotGroups, func(g *SlotGroup) bool { return g.Prefetch > 0 && g.Free() > 0 })
}

// latestStart returns the time at which the limits count a new lease in g.
func (d *Dispatcher) latestStart(g *SlotGroup) int64 {
	if d.state.Version >= meta.VersionLimitPrefetch && g.Session.Shared == 0 && g.idle() == 0 {
		return d.state.NowMS + prefetchDelayMS
	}
	return d.state.NowMS
}
