package dispatch

import (
	"slices"

	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/meta"
)

// maxDemandLanes limits the keyed lanes that one EstimateDemand inspects. The estimate blocks
// Apply, and there may be a million partitions.
const maxDemandLanes = 20_000

// EstimateDemand returns a function that estimates how many tasks of a queue could start now. All
// calls of that function share one allowance of maxDemandLanes.
func (d *Dispatcher) EstimateDemand() func(*Queue) uint64 {
	return (&demand{dispatcher: d, lanes: maxDemandLanes, remaining: map[limiterKey]uint64{}}).runnable
}

// demand estimates how many waiting tasks would start if there were enough workers. It reads only
// memory, and overestimates when the length of a lane is not known from there.
type demand struct {
	dispatcher *Dispatcher
	lanes      int // how many more lanes may be inspected

	q           *Queue
	remaining   map[limiterKey]uint64 // how many more tasks of q each limiter allows
	rateLimited bool                  // a rate limit or a pause is delaying tasks of q
}

type limiterKey struct {
	limit     uint32
	partition string
}

func (d *demand) runnable(q *Queue) uint64 {
	switch {
	case q.Paused || q.Pending == 0:
		return 0
	case len(q.limits)+d.dispatcher.crossQueueLimits+len(d.dispatcher.pauses) == 0:
		return q.Pending
	}
	clear(d.remaining)
	d.q, d.rateLimited = q, false
	var n uint64
	for _, c := range q.classes {
		kind := d.dispatcher.names.kindOfLane(c.kind)
		limits := slices.Concat(q.limits, kind.limits)
		n += d.admit(kind, limits, "", d.length(c.plain))
		if d.lanes < len(c.keyed) {
			n += d.take(slices.DeleteFunc(limits, func(l *Limit) bool { return l.Per }), "", q.Pending)
			continue
		}
		d.lanes -= len(c.keyed)
		for _, l := range c.keyed { // Order-independent: only metrics use the estimate.
			n += d.admit(kind, limits, l.part.Name, d.length(l))
		}
	}
	if n == 0 && d.rateLimited {
		return 1 // keeps an autoscaler from stopping the last worker between two starts
	}
	return min(n, q.Pending)
}

// length returns an upper bound on the number of tasks in a lane.
func (d *demand) length(l *Lane) uint64 {
	if l.window.HasMore {
		return d.q.Pending
	}
	for i := range l.window.Items.All() {
		if i.Ref.Shard == meta.GroupShard {
			return d.q.Pending
		}
	}
	return uint64(l.window.Items.Len())
}

// admit is like take, but returns 0 if the kind is paused in this partition.
func (d *demand) admit(kind *Kind, limits []*Limit, partition string, n uint64) uint64 {
	if n > 0 && d.dispatcher.pausedUntil(kind.ID, partition) > d.dispatcher.state.NowMS {
		d.rateLimited = true
		return 0
	}
	return d.take(limits, partition, n)
}

// take returns how many of n tasks the limits allow, and deducts them.
func (d *demand) take(limits []*Limit, partition string, n uint64) uint64 {
	if n == 0 {
		return 0
	}
	key := func(l *Limit) limiterKey {
		if l.Per {
			return limiterKey{l.ID, partition}
		}
		return limiterKey{limit: l.ID}
	}
	for _, l := range limits {
		k := key(l)
		if _, known := d.remaining[k]; !known {
			d.remaining[k] = d.allowed(l, l.States[k.partition])
		}
		n = min(n, d.remaining[k])
		d.rateLimited = d.rateLimited || (d.remaining[k] == 0 && l.Kind != fsmpb.LimitKind_LIMIT_KIND_CONCURRENCY)
	}
	for _, l := range limits {
		d.remaining[key(l)] -= n
	}
	return n
}

// allowed returns how many attempts a limit would let start now. s is nil if the limit has counted
// none.
func (d *demand) allowed(l *Limit, s *Limiter) uint64 {
	if s == nil {
		s = &Limiter{limit: l}
	}
	now := d.dispatcher.state.NowMS
	var used uint64
	switch l.Kind {
	case fsmpb.LimitKind_LIMIT_KIND_CONCURRENCY:
		// Ignore leases in other queues, or a queue without workers would never show any demand.
		used = min(s.Held, d.q.Started)
	case fsmpb.LimitKind_LIMIT_KIND_WINDOW:
		used = s.Total
		for _, b := range s.Times {
			if b.Ms > now-l.Period {
				break
			}
			used -= b.N
		}
	case fsmpb.LimitKind_LIMIT_KIND_RATE:
		return l.Burst - min(l.Burst, ceilDiv(s.arrival(now)-cappedTime(now)*l.N, uint64(l.Period)))
	}
	return l.N - min(l.N, used)
}
