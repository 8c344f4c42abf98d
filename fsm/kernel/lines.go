package kernel

import (
	"cmp"
	"slices"
)

// Line is a queue as this replica has it in memory. Who looks every few seconds reads nothing from the store.
type Line struct {
	Namespace, Name  string
	Waiting, Running uint64 // tasks; the waiting shards of a map are counted too
	Slots            uint64 // of the workers that serve it; what they share among queues counts for each
	Runnable         uint64 // waiting tasks that no pause or limit holds back; set only by Demand
	Paused           bool
	Begun            uint64 // leases since this replica was opened
	// OldestMS is since when the first task in line waits, by the elapsed time (View.NowMS); 0: none does.
	OldestMS int64
	// ThrottledMS is OldestMS among the tasks that a limit holds back.
	ThrottledMS int64
	// Full is the part of the queue's budget that is used: from 1 on it takes no jobs. 0: it has none.
	Full float64
}

// Lines returns the queues by namespace and name.
func (m *Machine) Lines() []Line { return m.lines(func(*Queue) uint64 { return 0 }) }

func (m *Machine) lines(runnable func(*Queue) uint64) []Line {
	m.applying.Lock()
	defer m.applying.Unlock()
	all := make([]Line, 0, len(m.Names.Queues))
	for _, q := range m.Names.Queues[1:] {
		l := Line{Namespace: q.Namespace, Name: q.Name, Waiting: q.Pending, Running: q.Started, Runnable: runnable(q), Paused: q.Paused, Begun: q.begun}
		for _, g := range q.slots {
			if g.s.Shared > 0 {
				l.Slots += uint64(g.s.Shared)
			} else {
				l.Slots += uint64(g.Slots)
			}
		}
		if first := q.first(); first != 0 {
			l.OldestMS = SinceMS(first)
		}
		l.ThrottledMS = SinceMS(m.firstThrottled(q))
		l.OldestMS = sooner(l.OldestMS, l.ThrottledMS)
		if q.Control != nil {
			l.Full = q.Control.Budget.full(q.Live)
		}
		all = append(all, l)
	}
	slices.SortFunc(all, func(a, b Line) int { return cmp.Or(cmp.Compare(a.Namespace, b.Namespace), cmp.Compare(a.Name, b.Name)) })
	return all
}

// Full is the part of the cluster's budget that is used, as Line.Full is that of a queue.
func (m *Machine) Full() float64 {
	m.applying.Lock()
	defer m.applying.Unlock()
	if m.Names.Budget == nil {
		return 0
	}
	return m.Names.Budget.Budget.full(Tally{m.Names.Total.Jobs, m.Names.Total.Bytes})
}

// full is the larger part of what is bounded.
func (b *FsmBudget) full(used Tally) (part float64) {
	if b.Jobs > 0 {
		part = float64(used.Jobs) / float64(b.Jobs)
	}
	if b.Bytes > 0 {
		part = max(part, float64(used.Bytes)/float64(b.Bytes))
	}
	return part
}

// first is the smallest place of the tasks that wait, as far as memory has them; 0: there is none.
func (q *Queue) first() (seq uint64) {
	older := func(i item, ok bool) {
		if ok && (seq == 0 || i.b < seq) {
			seq = i.b
		}
	}
	for _, c := range q.classes {
		older(c.plain.w.tree.Min())
		if c.byPlace != nil {
			if l, ok := c.byPlace.Min(); ok {
				older(l.head, true)
			}
		}
	}
	return seq
}
