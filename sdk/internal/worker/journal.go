package worker

import (
	"slices"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/internal/replay"
)

// journalWrite is a write for which a function waits. Until answered is closed, session.mu guards
// the fields after it.
type journalWrite struct {
	attempt  *Attempt
	msg      *apiv1.JournalWrite
	answered chan struct{}
	lent     bool // see scheduler.lend
	ack      *apiv1.Ack
	yield    bool // the function must give up its attempt; see journalQueue.answer
}

// journalQueue holds the unanswered writes of durable functions, as reportQueue holds reports.
type journalQueue struct {
	session        *session
	all            map[fence]*journalWrite
	waiting, later []*apiv1.JournalWrite
}

func (q *journalQueue) add(w *journalWrite) {
	s := q.session
	s.mu.Lock()
	defer s.mu.Unlock()
	q.all[w.attempt.fence] = w
	q.waiting = append(q.waiting, w.msg)
	// The leader marks only the next assignment, and the step to compensate may run in this one.
	if slices.ContainsFunc(w.msg.Records, replay.IsCompensation) {
		w.attempt.compensated = true
	}
	if w.msg.StepTimeoutMs == 0 { // without its slot, the function would have to repeat this write
		s.scheduler.lend(w)
	}
	s.sender.wakeUp()
}

// resend queues all writes for a new stream. Precondition: mu is held.
func (q *journalQueue) resend() {
	q.waiting, q.later = nil, nil
	for f, w := range q.all {
		if q.session.oversized.all[f].write == nil {
			q.waiting = append(q.waiting, w.msg)
		}
	}
}

// maxWriteBytes is the size of the writes after which a message takes no more of them.
const maxWriteBytes = 256 << 10

// take moves as many waiting writes to m as fit. Each follows the log lines of its attempt,
// because it may end the lease. It returns their size. Precondition: mu is held.
func (q *journalQueue) take(m *apiv1.WorkRequest) (size int) {
	n := 0
	for most := q.session.sender.reportsPerMessage(); n < len(q.waiting) && n < most && size < maxWriteBytes; n++ {
		w := q.waiting[n]
		size += w.SizeVT()
		if !w.Suspend && w.NextInput == nil {
			continue
		}
		if b := q.session.logs.take(fenceOf(w.Fence)); b != nil {
			m.Logs = append(m.Logs, b.msg)
			size = size + b.size
		}
	}
	if n > 0 {
		m.JournalWrites, q.waiting = q.waiting[:n:n], q.waiting[n:]
	}
	return size
}

// acknowledge handles the response to a write. Precondition: mu is held.
func (q *journalQueue) acknowledge(ack *apiv1.Ack) {
	f := fenceOf(ack.Fence)
	switch w := q.all[f]; {
	case w == nil || w.msg.Sequence != ack.JournalWrite: // it was sent twice
	case ack.Code == "AGAIN": // its log entry had no work budget left
		q.waiting = append(q.waiting, w.msg)
		q.session.sender.wakeUp()
	case !ack.Accepted && isTransient(ack.Code):
		q.later = append(q.later, w.msg)
	default:
		delete(q.all, f)
		w.ack = ack
		q.session.scheduler.reclaim(w)
	}
}

// retryRejected queues the temporarily rejected writes. Precondition: mu is held.
func (q *journalQueue) retryRejected() {
	q.waiting = append(q.waiting, q.later...)
	q.later = nil
}

// answer lets the function of an acknowledged write continue. Precondition: mu is held.
func (q *journalQueue) answer(w *journalWrite, withoutSlot bool) {
	// A lease that has already run out would not stop a function that has just become exclusive.
	w.yield = withoutSlot || q.session.shutdown.draining || (w.attempt.compensated && q.session.lease.isOver())
	close(w.answered)
}
