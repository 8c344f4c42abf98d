package kernel

import (
	"cmp"

	"github.com/fanfold/fanfold/fsm/internal/ordered"
)

// wake says when to reconsider a throttled lane or queue. Wakes are not stored: a restarted machine
// examines every lane and derives the same ones.
type wake struct {
	at    int64    // 0: when a lease under on ends
	on    *Limiter // at 0
	queue uint32
	lane  *lane // nil: the queue
	index int   // in queue.parked
	place int   // in on.parked
}

func newWakes() ordered.Set[*wake] {
	return ordered.New(16, func(x, y *wake) bool {
		if c := cmp.Or(cmp.Compare(x.at, y.at), cmp.Compare(x.queue, y.queue)); c != 0 {
			return c < 0
		}
		if x.lane == nil || y.lane == nil {
			return x.lane == nil && y.lane != nil
		}
		return cmp.Or(cmp.Compare(x.lane.kind, y.lane.kind), cmp.Compare(x.lane.prio, y.lane.prio), cmp.Compare(x.lane.partID(), y.lane.partID())) < 0
	})
}

// park removes a throttled keyed lane from its trees until its limits may have room. It keeps its
// place in line.
func (d *dispatcher) park(l *lane, f full) {
	l.out()
	q := d.names.Queues[l.queue]
	w := &wake{at: f.until, on: f.on, queue: l.queue, lane: l, index: len(q.parked)}
	if w.on != nil {
		w.at, w.place = 0, len(w.on.parked)
		w.on.parked = append(w.on.parked, w)
	} else {
		d.wakes.ReplaceOrInsert(w)
	}
	q.parked = append(q.parked, w)
	l.parked = w
}

// unpark clears a lane's wake. settle returns it to the trees.
func (d *dispatcher) unpark(l *lane) {
	w := l.parked
	if w == nil {
		return
	}
	l.parked = nil
	if w.on != nil {
		last := w.on.parked[len(w.on.parked)-1]
		last.place = w.place
		w.on.parked[w.place] = last
		w.on.parked = w.on.parked[:len(w.on.parked)-1]
	} else {
		d.wakes.Delete(w)
	}
	q := d.names.Queues[w.queue]
	last := q.parked[len(q.parked)-1]
	last.index = w.index
	q.parked[w.index] = last
	q.parked = q.parked[:len(q.parked)-1]
}

// unparkAll reconsiders the parked lanes of a queue after a limit has changed. Lanes that are
// throttled as before stay parked, which costs a tenth of moving them.
func (d *dispatcher) unparkAll(q *Queue) {
	for i := len(q.parked) - 1; i >= 0; i-- { // unpark puts the last one, which was looked at, in its place
		w := q.parked[i]
		l := w.lane
		if f := d.narrow(q, d.names.kindAt(l.kind), l.part.Name); f.yes && f.on == w.on && (f.on != nil || f.until == w.at) {
			continue
		}
		d.unpark(l)
		d.settle(l)
	}
	d.Look(q)
}

// wakeDue reconsiders the lanes and queues whose throttling has ended.
func (d *dispatcher) wakeDue() {
	for {
		w, ok := d.wakes.Min()
		if !ok || w.at > d.state.NowMS {
			return
		}
		q := d.names.Queues[w.queue]
		if w.lane != nil {
			d.unpark(w.lane)
			d.settle(w.lane)
		} else {
			d.wakes.DeleteMin()
			q.wake = nil
		}
		d.Look(q)
	}
}

// setWake schedules a look at a queue even if nothing changes in it. 0 cancels it.
func (d *dispatcher) setWake(q *Queue, at int64) {
	if q.wake != nil {
		d.wakes.Delete(q.wake)
		q.wake = nil
	}
	if at > 0 {
		q.wake = &wake{at: at, queue: q.ID}
		d.wakes.ReplaceOrInsert(q.wake)
	}
}

// maxParkedSeen is how many parked lanes of a queue Lines looks at while it holds up Apply.
const maxParkedSeen = 1 << 15

// firstThrottled is the smallest place of the tasks that a limit holds back; 0: there is none.
func (d *dispatcher) firstThrottled(q *Queue) (seq uint64) {
	older := func(i item, ok bool) {
		if ok && (seq == 0 || i.b < seq) {
			seq = i.b
		}
	}
	for _, w := range q.parked[:min(len(q.parked), maxParkedSeen)] {
		older(w.lane.w.tree.Min())
	}
	for _, c := range q.classes {
		k := d.names.kindAt(c.kind)
		whole := d.whole(q, k).yes
		if whole || d.narrow(q, k, "").yes {
			older(c.plain.w.tree.Min())
		}
		if c.byPlace == nil {
			continue
		}
		// A lane is parked only when a free slot has passed it over.
		if l, ok := c.byPlace.Min(); ok && (whole || d.narrow(q, k, l.part.Name).yes) {
			older(l.head, true)
		}
	}
	return seq
}
