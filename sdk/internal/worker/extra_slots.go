package worker

import (
	"context"
	"time"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// A compensation is a plain task, so it keeps its slot while it waits for the reply to a request.
// If compensations took all slots, their recipients could never reply. The worker therefore has one
// more slot for each compensation that waits. Prefetching could not do that: it is off for shared
// slots and under limits.

// lendAfter is how long a compensation waits before it lends its slot, so that a quick reply costs
// no log entries.
const lendAfter = 50 * time.Millisecond

// extraSlots counts the slots of a session beyond its configuration.
type extraSlots struct {
	session *session
	total   int
	// unsent has the queues whose slots have ever changed, and is true if the leader has yet to be
	// told.
	unsent map[string]bool
}

// LendWhileWaiting lends the slot of the compensation that ctx belongs to, if any, until done is
// called.
func LendWhileWaiting(ctx context.Context) (done func()) {
	a, _ := Find(ctx)
	if a == nil || a.msg.Outcome == nil {
		return func() {}
	}
	lent := make(chan bool, 1)
	timer := time.AfterFunc(lendAfter, func() { lent <- a.session.extra.add(a.msg.Queue, 1) })
	return func() {
		if !timer.Stop() && <-lent {
			a.session.extra.add(a.msg.Queue, -1)
		}
	}
}

// add changes the slots of a queue, and reports whether the cluster's limit allows that.
func (e *extraSlots) add(queue string, n int) bool {
	s := e.session
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.scheduler.slots+e.total+n > MaxSlots {
		return false
	}
	if e.unsent == nil {
		e.unsent = map[string]bool{}
	}
	e.total += n
	e.unsent[queue] = true
	if l := s.scheduler.lanes[queue]; l != nil {
		l.slots += n
		if next := s.scheduler.promote(l); next != nil {
			s.pool.start(next)
		}
	}
	s.sender.wakeUp()
	return true
}

// take adds the changed numbers of slots to m. Precondition: mu is held.
func (e *extraSlots) take(m *apiv1.WorkRequest) {
	for queue, unsent := range e.unsent {
		if !unsent {
			continue
		}
		e.unsent[queue] = false
		slots := e.session.scheduler.slots + e.total
		if l := e.session.scheduler.lanes[queue]; l != nil {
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
