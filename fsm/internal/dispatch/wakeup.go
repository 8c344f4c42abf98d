package dispatch

import (
	"cmp"

	"github.com/fanfold/fanfold/fsm/internal/btree"
)

// wakeup says when to reconsider a throttled lane or queue. Wakeups are not stored: a restarted
// machine examines every lane and derives the same ones.
type wakeup struct {
	at           int64    // when to wake; 0 if limiter is set
	limiter      *Limiter // if set, wake when one of its leases ends
	queue        uint32
	lane         *Lane // nil: wake the whole queue
	queueIndex   int   // position in Queue.parked
	limiterIndex int   // position in Limiter.parked
}

func newWakeups() btree.Set[*wakeup] {
	return btree.New(16, func(x, y *wakeup) bool {
		if c := cmp.Or(cmp.Compare(x.at, y.at), cmp.Compare(x.queue, y.queue)); c != 0 {
			return c < 0
		}
		if x.lane == nil || y.lane == nil {
			return x.lane == nil && y.lane != nil
		}
		return cmp.Or(cmp.Compare(x.lane.kind, y.lane.kind), cmp.Compare(x.lane.priority, y.lane.priority),
			cmp.Compare(x.lane.part.StoredID(), y.lane.part.StoredID())) < 0
	})
}

// park removes a throttled keyed lane from its class's trees until its limits may allow a grant.
// Its tasks keep their sequence numbers.
func (d *Dispatcher) park(l *Lane, f blockage) {
	l.removeFromTrees()
	q := d.names.Queues[l.queue]
	w := &wakeup{at: f.until, limiter: f.limiter, queue: l.queue, lane: l, queueIndex: len(q.parked)}
	if w.limiter != nil {
		w.at, w.limiterIndex = 0, len(w.limiter.parked)
		w.limiter.parked = append(w.limiter.parked, w)
	} else {
		d.wakeups.ReplaceOrInsert(w)
	}
	q.parked = append(q.parked, w)
	l.parked = w
}

// unpark cancels a lane's wakeup, if it has one. The caller returns the lane to the trees with
// reposition.
func (d *Dispatcher) unpark(l *Lane) {
	w := l.parked
	if w == nil {
		return
	}
	l.parked = nil
	if w.limiter != nil {
		last := w.limiter.parked[len(w.limiter.parked)-1]
		last.limiterIndex = w.limiterIndex
		w.limiter.parked[w.limiterIndex] = last
		w.limiter.parked = w.limiter.parked[:len(w.limiter.parked)-1]
	} else {
		d.wakeups.Delete(w)
	}
	q := d.names.Queues[w.queue]
	last := q.parked[len(q.parked)-1]
	last.queueIndex = w.queueIndex
	q.parked[w.queueIndex] = last
	q.parked = q.parked[:len(q.parked)-1]
}

// unparkAll reconsiders the parked lanes of a queue after a limit has changed. Lanes that are
// throttled as before stay parked, which costs a tenth of moving them.
func (d *Dispatcher) unparkAll(q *Queue) {
	for i := len(q.parked) - 1; i >= 0; i-- { // backward, because unpark moves the last element to i
		w := q.parked[i]
		l := w.lane
		if f := d.partitionLimits(q, d.names.kindOfLane(l.kind), l.part.Name); f.blocked && f.limiter == w.limiter && (f.limiter != nil || f.until == w.at) {
			continue
		}
		d.unpark(l)
		d.reposition(l)
	}
	d.Look(q)
}

// wakeDue reconsiders the lanes and queues whose throttling has ended.
func (d *Dispatcher) wakeDue() {
	for {
		w, ok := d.wakeups.Min()
		if !ok || w.at > d.state.NowMS {
			return
		}
		q := d.names.Queues[w.queue]
		if w.lane != nil {
			d.unpark(w.lane)
			d.reposition(w.lane)
		} else {
			d.wakeups.DeleteMin()
			q.wake = nil
		}
		d.Look(q)
	}
}

// setWake schedules a queue to be examined at a time, and replaces any earlier wakeup. A time of 0
// only cancels.
func (d *Dispatcher) setWake(q *Queue, at int64) {
	if q.wake != nil {
		d.wakeups.Delete(q.wake)
		q.wake = nil
	}
	if at > 0 {
		q.wake = &wakeup{at: at, queue: q.ID}
		d.wakeups.ReplaceOrInsert(q.wake)
	}
}
