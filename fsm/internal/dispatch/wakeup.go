package dispatch

import (
	"cmp"

	"github.com/fanfold/fanfold/fsm/internal/ordered"
	"github.com/fanfold/fanfold/fsm/internal/window"
)

// wake says when to reconsider a throttled lane or queue. Wakes are not stored: a restarted machine
// examines every lane and derives the same ones.
type wake struct {
	at    int64    // 0: when a lease under on ends
	on    *Limiter // at 0
	queue uint32
	lane  *Lane // nil: the queue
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
		return cmp.Or(cmp.Compare(x.lane.Kind, y.lane.Kind), cmp.Compare(x.lane.Prio, y.lane.Prio), cmp.Compare(x.lane.Part.Number(), y.lane.Part.Number())) < 0
	})
}

// park removes a throttled keyed lane from its trees until its limits may have room. It keeps its
// place in line.
func (d *Dispatcher) park(l *Lane, f blockage) {
	l.out()
	q := d.names.Queues[l.Queue]
	w := &wake{at: f.until, on: f.on, queue: l.Queue, lane: l, index: len(q.parked)}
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
func (d *Dispatcher) unpark(l *Lane) {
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
func (d *Dispatcher) unparkAll(q *Queue) {
	for i := len(q.parked) - 1; i >= 0; i-- { // unpark puts the last one, which was looked at, in its place
		w := q.parked[i]
		l := w.lane
		if f := d.PartitionLimits(q, d.names.KindAt(l.Kind), l.Part.Name); f.Yes && f.on == w.on && (f.on != nil || f.until == w.at) {
			continue
		}
		d.unpark(l)
		d.Settle(l)
	}
	d.Look(q)
}

// wakeDue reconsiders the lanes and queues whose throttling has ended.
func (d *Dispatcher) wakeDue() {
	for {
		w, ok := d.wakes.Min()
		if !ok || w.at > d.state.NowMS {
			return
		}
		q := d.names.Queues[w.queue]
		if w.lane != nil {
			d.unpark(w.lane)
			d.Settle(w.lane)
		} else {
			d.wakes.DeleteMin()
			q.wake = nil
		}
		d.Look(q)
	}
}

// setWake schedules a look at a queue even if nothing changes in it. 0 cancels it.
func (d *Dispatcher) setWake(q *Queue, at int64) {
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

// FirstThrottled is the smallest place of the tasks that a limit holds back; 0: there is none.
func (d *Dispatcher) FirstThrottled(q *Queue) (seq uint64) {
	older := func(i window.Item, ok bool) {
		if ok && (seq == 0 || i.B < seq) {
			seq = i.B
		}
	}
	for _, w := range q.parked[:min(len(q.parked), maxParkedSeen)] {
		older(w.lane.W.Tree.Min())
	}
	for _, c := range q.classes {
		k := d.names.KindAt(c.Kind)
		whole := d.OverallLimits(q, k).Yes
		if whole || d.PartitionLimits(q, k, "").Yes {
			older(c.plain.W.Tree.Min())
		}
		if c.byPlace == nil {
			continue
		}
		// A lane is parked only when a free slot has passed it over.
		if l, ok := c.byPlace.Min(); ok && (whole || d.PartitionLimits(q, k, l.Part.Name).Yes) {
			older(l.head, true)
		}
	}
	return seq
}
