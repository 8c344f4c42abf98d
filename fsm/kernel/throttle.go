package kernel

import (
	"slices"

	"github.com/fanfold/fanfold/fsm/fsmpb"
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
func (m *Machine) ThrottleOf(r Route, partition string) (t Throttle) {
	m.applying.Lock()
	defer m.applying.Unlock()
	queue, kind := m.Names.QueueIDs[[2]string{r.Namespace, r.Queue}], m.Names.kindIDs[[2]string{r.Namespace, r.Task}]
	if queue == 0 || kind == 0 {
		return t
	}
	q, now := m.Names.Queues[queue], m.State.NowMS
	t.QueuePaused, t.PerPartition = q.Paused, len(m.pauses) > 0
	if until := m.pauses[pauseKey{kind, partition}]; until > now {
		t.Held, t.UntilMS = true, until
	}
	for _, l := range slices.Concat(q.limits, m.Names.Kinds[kind].limits) {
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
	t.UntilMS = m.State.Shown(t.UntilMS)
	return t
}
