package dispatch

import (
	"cmp"
	"slices"

	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/headcache"
	"github.com/fanfold/fanfold/fsm/internal/nodestats"
)

// Throttle describes what is delaying the waiting tasks of one route and fairness key. Held is true
// if a limit, or a pause that a handler asked for, delays them.
type Throttle struct {
	Held    bool
	Limit   *fsmpb.Limit // nil: a handler has reported a rate limit
	UntilMS int64        // wall time at which it ends, unix ms; 0: when a lease ends
	// PerPartition is false if the answer is the same for every partition.
	PerPartition bool
	QueuePaused  bool
}

// ThrottleOf reports which limit throttles the tasks of a route and a fairness key. If several do,
// it reports the one that lasts longest.
func (d *Dispatcher) ThrottleOf(r nodestats.Route, partition string) (t Throttle) {
	queue, kind := d.names.QueueIDs[[2]string{r.Namespace, r.Queue}], d.names.KindIDs[[2]string{r.Namespace, r.Task}]
	if queue == 0 || kind == 0 {
		return t
	}
	q, now := d.names.Queues[queue], d.state.NowMS
	t.QueuePaused, t.PerPartition = q.Paused, len(d.pauses) > 0
	if until := d.pauses[pauseKey{kind, partition}]; until > now {
		t.Held, t.UntilMS = true, until
	}
	for _, paused := range [...]string{"", partition} {
		if until := d.pauses[pauseKey{kind, AllPartitions + paused}]; until > max(now, t.UntilMS) {
			t.Held, t.Limit, t.UntilMS = true, d.names.Kinds[kind].PauseLimit(paused), until
		}
	}
	for _, l := range slices.Concat(q.limits, d.names.Kinds[kind].limits) {
		s := l.States[""]
		if l.Per {
			s, t.PerPartition = l.States[partition], true
		}
		if s == nil {
			continue
		}
		if ok, until := s.Room(now); !ok && (!t.Held || until > t.UntilMS) {
			t.Held, t.Limit, t.UntilMS = true, l.Proto(), until
		}
	}
	t.UntilMS = d.state.Shown(t.UntilMS)
	return t
}

// SlotCount returns the slots of the workers that serve the queue. Shared slots count for each of
// their queues.
func (q *Queue) SlotCount() (n uint64) {
	for _, g := range q.slotGroups {
		n += uint64(cmp.Or(g.Session.Shared, g.Slots))
	}
	return n
}

// GrantCount returns how many leases the queue has granted since the machine was opened.
func (q *Queue) GrantCount() uint64 { return q.grants }

// GrantCounts returns the GrantCount of each queue, by ID. It is not stored, so RestoreGrantCounts
// carries it across a reload.
func (n *Registry) GrantCounts() []uint64 {
	counts := make([]uint64, len(n.Queues))
	for _, q := range n.Queues[1:] {
		counts[q.ID] = q.grants
	}
	return counts
}

// RestoreGrantCounts sets the counts that GrantCounts has returned.
func (n *Registry) RestoreGrantCounts(counts []uint64) {
	for _, q := range n.Queues[1:min(len(counts), len(n.Queues))] {
		q.grants = counts[q.ID]
	}
}

// OldestSeq returns the lowest sequence number among the queue's waiting tasks, or 0 if there is
// none. It considers only tasks in memory, and no parked lanes.
func (q *Queue) OldestSeq() (seq uint64) {
	older := func(i headcache.Item, ok bool) {
		if ok && (seq == 0 || i.Minor < seq) {
			seq = i.Minor
		}
	}
	for _, c := range q.classes {
		older(c.plain.window.Items.Min())
		if c.byHead != nil {
			if l, ok := c.byHead.Min(); ok {
				older(l.head, true)
			}
		}
	}
	return seq
}

// maxParkedSeen limits the parked lanes that OldestThrottledSeq inspects, because it blocks Apply.
const maxParkedSeen = 1 << 15

// OldestThrottledSeq returns the lowest sequence number among the queue's throttled tasks, or 0 if
// there is none.
func (d *Dispatcher) OldestThrottledSeq(q *Queue) (seq uint64) {
	older := func(i headcache.Item, ok bool) {
		if ok && (seq == 0 || i.Minor < seq) {
			seq = i.Minor
		}
	}
	for _, w := range q.parked[:min(len(q.parked), maxParkedSeen)] {
		older(w.lane.window.Items.Min())
	}
	for _, c := range q.classes {
		k := d.names.kindOfLane(c.kind)
		overall := d.overallLimits(q, k).blocked
		if overall || d.partitionLimits(q, k, "").blocked {
			older(c.plain.window.Items.Min())
		}
		if c.byHead == nil {
			continue
		}
		// A throttled lane stays in the tree until a dispatch skips it and parks it.
		if l, ok := c.byHead.Min(); ok && (overall || d.partitionLimits(q, k, l.part.Name).blocked) {
			older(l.head, true)
		}
	}
	return seq
}
