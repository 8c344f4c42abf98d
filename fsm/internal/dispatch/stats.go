package dispatch

import (
	"cmp"
	"slices"

	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/meter"
)

// Throttle is what holds back the waiting tasks of a route and partition, as memory has it.
type Throttle struct {
	Held    bool
	Limit   *fsmpb.Limit // nil: a handler has reported a rate limit
	UntilMS int64        // when there is room, unix ms; 0: when a lease ends
	// PerPartition is false if the answer is the same for every partition.
	PerPartition bool
	QueuePaused  bool
}

// ThrottleOf reports which limit holds back a task. Of several, it is the one that lasts longest.
func (d *Dispatcher) ThrottleOf(r meter.Route, partition string) (t Throttle) {
	queue, kind := d.names.QueueIDs[[2]string{r.Namespace, r.Queue}], d.names.KindIDs[[2]string{r.Namespace, r.Task}]
	if queue == 0 || kind == 0 {
		return t
	}
	q, now := d.names.Queues[queue], d.state.NowMS
	t.QueuePaused, t.PerPartition = q.Paused, len(d.pauses) > 0
	if until := d.pauses[pauseKey{kind, partition}]; until > now {
		t.Held, t.UntilMS = true, until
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

// SessionCount returns the number of live sessions that offer the kind.
func (k *Kind) SessionCount() uint64 { return k.sessions }
