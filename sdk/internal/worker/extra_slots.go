package worker

import (
	"context"
	"time"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// A compensation is a plain task, so it keeps its slot while it waits for the reply to a request. If
// compensations took all slots, their recipients could never reply. The worker therefore has one more slot
// for each compensation that waits. Prefetching could not do that: it is off for shared slots and under
// limits.

// lendAfter is how long a compensation waits before it lends its slot, so that a quick reply costs no
// log entries.
const lendAfter = 50 * time.Millisecond

// extraSlots counts the slots of a session beyond its configuration. Guarded by session.mu.
type extraSlots struct {
	total int
	// unsent has the queues whose slots have ever changed, and is true if the leader has yet to be told.
	unsent map[string]bool
}

// LendWhileWaiting lends the slot of the compensation that ctx belongs to, if any, until done is called.
func LendWhileWaiting(ctx context.Context) (done func()) {
	a, _ := Find(ctx)
	if a == nil || a.msg.Outcome == nil {
		return func() {}
	}
	lent := make(chan bool, 1)
	timer := time.AfterFunc(lendAfter, func() { lent <- a.session.addSlots(a.msg.Queue, 1) })
	return func() {
		if !timer.Stop() && <-lent {
			a.session.addSlots(a.msg.Queue, -1)
		}
	}
}

// addSlots changes the slots of a queue, and reports whether the cluster's limit allows that.
func (s *session) addSlots(queue string, n int) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.slots+s.extra.total+n > MaxSlots {
		return false
	}
	if s.extra.unsent == nil {
		s.extra.unsent = map[string]bool{}
	}
	s.extra.total += n
	s.extra.unsent[queue] = true
	if l := s.lanes[queue]; l != nil {
		l.slots += n
		if next := s.promote(l); next != nil {
			s.begin(next)
		}
	}
	s.wakeUp()
	return true
}

// takeSlots adds the changed numbers of slots to m. Precondition: mu is held.
func (s *session) takeSlots(m *apiv1.WorkRequest) {
	for queue, unsent := range s.extra.unsent {
		if !unsent {
			continue
		}
		s.extra.unsent[queue] = false
		slots := s.slots + s.extra.total
		if l := s.lanes[queue]; l != nil {
			slots = l.slots
		}
		m.Slots = append(m.Slots, &apiv1.QueueSlots{Queue: queue, Slots: uint32(slots)})
	}
}

// resend prepares for a new stream, since a change may have been lost with the old one.
func (e *extraSlots) resend() {
	for queue := range e.unsent {
		e.unsent[queue] = true
	}
}
