package kernel

// The choice of the next task of a queue. docs/internals/scheduling.md has the rule in words, and
// TestMatch_GrantsEqualTheNaiveModel has it as a program that is slow and obviously right.

// pick is a task that can be granted.
type pick struct {
	lane  *lane
	head  item
	taker *slotGroup
	rank  int64
	tag   uint64
	level int64
}

// rank is a task's virtual deadline: the start of its wait plus one aging period for each priority
// level. The order by rank does not change with time, and starves no task.
func (l *lane) rank(i item, ageing int64) int64 { return SinceMS(i.b) + int64(l.prio-1)*ageing }

// before is the order by place.
func (p *pick) before(o *pick) bool {
	if p.rank != o.rank {
		return p.rank < o.rank
	}
	if p.head.b != o.head.b {
		return p.head.b < o.head.b
	}
	return p.head.ref.Compare(o.head.ref) < 0
}

// best chooses a task that a free session offers and no limit throttles, and that session. The lane
// is nil if there is none.
func (d *dispatcher) best(q *Queue, free []*slotGroup) (*lane, item, *slotGroup) {
	if q.Paused || len(free) == 0 {
		return nil, item{}, nil
	}
	d.jobs.beginChoice(q)
	ahead := d.ahead(q)
	classes := d.candidates(q, free, ahead)
	d.work.Visits += len(classes)
	var p *pick
	if len(q.parts) > 0 {
		p = d.bestFair(q, classes, free, ahead)
	} else {
		p = d.bestPlain(q, classes, free, ahead)
	}
	d.jobs.endChoice()
	if p == nil {
		return nil, item{}, nil
	}
	return p.lane, p.head, p.taker
}

// bestPlain chooses the first task by place in a queue without fairness keys.
func (d *dispatcher) bestPlain(q *Queue, classes []*class, free []*slotGroup, ahead bool) *pick {
	var best, p pick
	var kind uint32
	var taker *slotGroup
	looked := false // at the limits of the kind
	ageing := q.Ageing()
	for _, c := range classes {
		if c.kind != kind {
			kind = c.kind
			taker = mostFree(free, kind, ahead)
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
			if !d.open(q, kind) {
				taker = nil
				continue
			}
		}
		p = pick{lane: c.plain, head: i, taker: taker, rank: c.plain.rank(i, ageing)}
		if best.lane == nil || p.before(&best) {
			best = p
		}
	}
	if best.lane == nil {
		return nil
	}
	return &best
}

// open reports whether the limits admit a task without a fairness key. If they will later, it
// schedules another look at the queue.
func (d *dispatcher) open(q *Queue, kind uint32) bool {
	k := d.names.kindAt(kind)
	if len(q.limits)+len(k.limits)+len(d.pauses) == 0 {
		return true
	}
	return !d.waitFor(q, d.whole(q, k)) && !d.waitFor(q, d.narrow(q, k, ""))
}

// waitFor reports whether limits are full, and notes when match has to look at the queue again.
func (d *dispatcher) waitFor(q *Queue, f full) bool {
	if f.yes && f.on == nil && (q.wakeMS == 0 || f.until < q.wakeMS) {
		q.wakeMS = f.until
	}
	return f.yes
}

// bestFair chooses in a queue with fairness keys.
//
// Each priority has a level: its number, less one for every aging period that its oldest eligible
// task has waited, and at least 0. The lowest level is served first, within it the partition with
// the lowest tag, and within that the first task by place. A level for each task would let one
// tenant's old backlog delay another tenant's new task until the backlog is gone.
func (d *dispatcher) bestFair(q *Queue, classes []*class, free []*slotGroup, ahead bool) *pick {
	picks := d.picks[:0]
	var oldest [11]pick
	var k *Kind
	var kind uint32
	var taker *slotGroup
	ageing := q.Ageing()
	for _, c := range classes {
		if k == nil || c.kind != kind {
			kind, k = c.kind, d.names.kindAt(c.kind)
			taker = mostFree(free, c.kind, ahead)
			if taker != nil && d.waitFor(q, d.whole(q, k)) {
				taker = nil
			}
		}
		if taker == nil {
			continue
		}
		first, served := d.heads(q, k, c, ageing)
		if first.lane == nil {
			continue
		}
		if o := &oldest[c.prio]; o.lane == nil || first.before(o) {
			*o = first
		}
		served.taker = taker
		picks = append(picks, served)
	}
	d.picks = picks
	var best *pick
	for i := range picks {
		p := &picks[i]
		p.level = level(oldest[p.lane.prio].rank, d.state.NowMS, ageing, p.lane.prio)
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

// level is a priority's number, lowered by the age of its oldest task.
func level(rank, now, ageing int64, prio uint8) int64 {
	l := rank - now
	if l <= 0 {
		return 0
	}
	return min((l+ageing-1)/ageing, int64(prio-1))
}

// heads returns the oldest task of a class that can be granted, and the one to serve: of the partition
// with the lowest tag. Lanes that a limit holds back are parked on the way.
func (d *dispatcher) heads(q *Queue, k *Kind, c *class, ageing int64) (first, served pick) {
	if i, ok := c.plain.first(d); ok && !d.waitFor(q, d.narrow(q, k, "")) {
		first = pick{lane: c.plain, head: i, rank: c.plain.rank(i, ageing), tag: q.tag}
		served = first
	}
	if c.parts == nil {
		return first, served
	}
	if l := d.minOpen(q, k, c.byPlace.Min); l != nil {
		p := pick{lane: l, head: l.head, rank: l.rank(l.head, ageing), tag: l.tag}
		if first.lane == nil || p.before(&first) {
			first = p
		}
	}
	if l := d.minOpen(q, k, c.byTag.Min); l != nil {
		p := pick{lane: l, head: l.head, rank: l.rank(l.head, ageing), tag: l.tag}
		if served.lane == nil || p.tag < served.tag || p.tag == served.tag && p.before(&served) {
			served = p
		}
	}
	return first, served
}

// minOpen is the first lane of a tree that no limit holds back.
func (d *dispatcher) minOpen(q *Queue, k *Kind, first func() (*lane, bool)) *lane {
	for {
		l, ok := first()
		if !ok {
			return nil
		}
		f := d.narrow(q, k, l.part.Name)
		if !f.yes {
			return l
		}
		d.park(l, f)
	}
}

// ahead reports whether a queue's tasks may be prefetched (ahead.go). Tasks under a limit may not:
// they would use its capacity while they wait in a worker.
func (d *dispatcher) ahead(q *Queue) bool {
	if q.exact > 0 || len(q.limits) > 0 {
		return false
	}
	if d.taskLimits == 0 {
		return true
	}
	classes := q.classes
	if x := d.indexOf(q); x != nil {
		classes = x.limited
	}
	d.work.Visits += len(classes)
	for _, c := range classes {
		if len(d.names.kindAt(c.kind).limits) == 0 {
			continue
		}
		if _, waits := c.plain.first(d); waits || len(c.parts) > 0 {
			return false
		}
	}
	return true
}
