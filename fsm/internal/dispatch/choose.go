package dispatch

import (
	"github.com/fanfold/fanfold/fsm/internal/headcache"
	"github.com/fanfold/fanfold/fsm/internal/meta"
)

// This file chooses the next task of a queue. docs/internals/scheduling.md describes the rule, and
// TestMatch_DispatchAgreesWithTheNaiveModel compares this code with a simple, slow implementation.

// pick is a task that can be granted, with the slots that would take it and its sort keys.
type pick struct {
	lane  *Lane
	head  headcache.Item
	slots *SlotGroup
	rank  int64
	tag   uint64
	level int64
}

// rank returns a task's virtual deadline: the start of its wait plus one aging period for each
// priority level. The order by rank does not change with time, and starves no task.
func (l *Lane) rank(i headcache.Item, ageing int64) int64 {
	return meta.SeqTimeMS(i.Minor) + int64(l.priority-1)*ageing
}

// before orders tasks by rank, and then by sequence number.
func (p *pick) before(o *pick) bool {
	if p.rank != o.rank {
		return p.rank < o.rank
	}
	if p.head.Minor != o.head.Minor {
		return p.head.Minor < o.head.Minor
	}
	return p.head.Ref.Compare(o.head.Ref) < 0
}

// choose returns the next task of q that one of the free slot groups offers and that no limit
// throttles, and that slot group. The lane is nil if there is no such task.
func (d *Dispatcher) choose(q *Queue, free []*SlotGroup) (*Lane, headcache.Item, *SlotGroup) {
	if q.Paused || len(free) == 0 {
		return nil, headcache.Item{}, nil
	}
	d.granter.BeginChoice(q)
	prefetch := d.mayPrefetch(q)
	classes := d.candidates(q, free, prefetch)
	d.work.Visits += len(classes)
	p := d.chooseAmong(q, classes, free, prefetch)
	d.granter.EndChoice()
	if p == nil {
		return nil, headcache.Item{}, nil
	}
	return p.lane, p.head, p.slots
}

func (d *Dispatcher) chooseAmong(q *Queue, classes []*class, free []*SlotGroup, prefetch bool) *pick {
	if len(q.partitions) > 0 {
		return d.chooseFair(q, classes, free, prefetch)
	}
	return d.choosePlain(q, classes, free, prefetch)
}

// choosePlain chooses the task with the lowest rank in a queue without fairness keys.
func (d *Dispatcher) choosePlain(q *Queue, classes []*class, free []*SlotGroup, prefetch bool) *pick {
	var best, p pick
	var kind uint32
	var taker *SlotGroup
	looked := false // whether the limits of kind have been checked
	ageing := q.Ageing()
	for _, c := range classes {
		if c.kind != kind {
			kind = c.kind
			taker = mostFree(free, kind, prefetch)
			looked = false
		}
		if taker == nil {
			continue
		}
		i, ok := c.plain.first(d)
		if !ok {
			continue
		}
		if !looked {
			looked = true
			if !d.limitsAdmit(q, kind) {
				taker = nil
				continue
			}
		}
		p = pick{lane: c.plain, head: i, slots: taker, rank: c.plain.rank(i, ageing)}
		if best.lane == nil || p.before(&best) {
			best = p
		}
	}
	if best.lane == nil {
		return nil
	}
	d.picks = append(d.picks[:0], best)
	return &d.picks[0]
}

// limitsAdmit reports whether the limits allow starting a task without a fairness key. If they will
// allow it at a known time, it schedules a wakeup for the queue.
func (d *Dispatcher) limitsAdmit(q *Queue, kind uint32) bool {
	k := d.names.kindOfLane(kind)
	if len(q.limits)+len(k.limits)+len(d.pauses) == 0 {
		return true
	}
	return !d.blockedBy(q, d.overallLimits(q, k)) && !d.blockedBy(q, d.partitionLimits(q, k, ""))
}

// blockedBy reports whether f blocks grants. If f ends at a known time, it lowers q.wakeMS to that
// time.
func (d *Dispatcher) blockedBy(q *Queue, f blockage) bool {
	if f.blocked && f.limiter == nil && (q.wakeMS == 0 || f.until < q.wakeMS) {
		q.wakeMS = f.until
	}
	return f.blocked
}

// chooseFair chooses the next task in a queue with fairness keys.
//
// Each priority has a level (agedLevel), which falls as its oldest eligible task waits. The lowest
// level is served first, within it the partition with the lowest tag, and within that the task with
// the lowest rank. Levels belong to priorities and not to tasks, because otherwise one tenant's old
// backlog would delay another tenant's new task until the backlog is gone.
func (d *Dispatcher) chooseFair(q *Queue, classes []*class, free []*SlotGroup, prefetch bool) *pick {
	picks := d.picks[:0]
	var oldest [11]pick
	var k *Kind
	var kind uint32
	var taker *SlotGroup
	ageing := q.Ageing()
	for _, c := range classes {
		if k == nil || c.kind != kind {
			kind, k = c.kind, d.names.kindOfLane(c.kind)
			taker = mostFree(free, c.kind, prefetch)
			if taker != nil && d.blockedBy(q, d.overallLimits(q, k)) {
				taker = nil
			}
		}
		if taker == nil {
			continue
		}
		first, served := d.classHeads(q, k, c, ageing)
		if first.lane == nil {
			continue
		}
		if o := &oldest[c.priority]; o.lane == nil || first.before(o) {
			*o = first
		}
		served.slots = taker
		picks = append(picks, served)
	}
	d.picks = picks
	var best *pick
	for i := range picks {
		p := &picks[i]
		p.level = agedLevel(oldest[p.lane.priority].rank, d.state.NowMS, ageing, p.lane.priority)
		if best == nil || p.fairBefore(best) {
			best = p
		}
	}
	return best
}

func (p *pick) fairBefore(o *pick) bool {
	if p.level != o.level {
		return p.level < o.level
	}
	if p.tag != o.tag {
		return p.tag < o.tag
	}
	return p.before(o)
}

// agedLevel returns the level of a priority whose oldest task has the given rank. It starts at
// prio-1, and falls by one for each aging period that the task has waited, down to 0.
func agedLevel(rank, now, ageing int64, prio uint8) int64 {
	l := rank - now
	if l <= 0 {
		return 0
	}
	return min((l+ageing-1)/ageing, int64(prio-1))
}

// classHeads returns two grantable tasks of a class: first is the oldest, and served is the next
// one of the partition with the lowest tag. It parks the throttled lanes that it encounters.
func (d *Dispatcher) classHeads(q *Queue, k *Kind, c *class, ageing int64) (first, served pick) {
	if i, ok := c.plain.first(d); ok && !d.blockedBy(q, d.partitionLimits(q, k, "")) {
		first = pick{lane: c.plain, head: i, rank: c.plain.rank(i, ageing), tag: q.Tag}
		served = first
	}
	if c.keyed == nil {
		return first, served
	}
	if l := d.firstUnthrottled(q, k, c.byHead.Min); l != nil {
		p := pick{lane: l, head: l.head, rank: l.rank(l.head, ageing), tag: l.tag}
		if first.lane == nil || p.before(&first) {
			first = p
		}
	}
	if l := d.firstUnthrottled(q, k, c.byTag.Min); l != nil {
		p := pick{lane: l, head: l.head, rank: l.rank(l.head, ageing), tag: l.tag}
		if served.lane == nil || p.tag < served.tag || (p.tag == served.tag && p.before(&served)) {
			served = p
		}
	}
	return first, served
}

// firstUnthrottled returns the first lane of a tree that is not throttled, or nil, and parks the
// lanes before it. first is the tree's Min method.
func (d *Dispatcher) firstUnthrottled(q *Queue, k *Kind, first func() (*Lane, bool)) *Lane {
	for {
		l, ok := first()
		if !ok {
			return nil
		}
		f := d.partitionLimits(q, k, l.part.Name)
		if !f.blocked {
			return l
		}
		d.park(l, f)
	}
}
