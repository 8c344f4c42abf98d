package worker

import (
	"iter"
	"slices"

	"google.golang.org/protobuf/proto"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/wire"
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
	// The leader marks only the next assignment, and the step to compensate may run in this one.
	if slices.ContainsFunc(w.msg.Records, replay.IsCompensation) {
		w.attempt.compensated = true
	}
	if w.msg.StepTimeoutMs == 0 { // without its slot, the function would have to repeat this write
		s.scheduler.lend(w)
	}
	if s.uploader.admit(w.attempt.fence, sizeOfLargeValues(w.msg)) {
		q.enqueue(w.msg)
	} else {
		q.upload(w)
	}
}

func (q *journalQueue) enqueue(m *apiv1.JournalWrite) {
	q.waiting = append(q.waiting, m)
	q.session.sender.wakeUp()
}

// valuesOf returns the values of a write, some of which are nil.
func valuesOf(m *apiv1.JournalWrite) iter.Seq2[int, *apiv1.Value] {
	return func(yield func(int, *apiv1.Value) bool) {
		for i, r := range m.Records {
			if !yield(i, r.Value) {
				return
			}
		}
		yield(len(m.Records), m.NextInput)
	}
}

// sizeOfLargeValues returns how much of a write can be uploaded ahead of it.
func sizeOfLargeValues(m *apiv1.JournalWrite) (size int) {
	for _, v := range valuesOf(m) {
		if n := len(v.GetInline()); n > smallValue {
			size += n
		}
	}
	return size
}

// upload sends the large values of a write ahead of it. Precondition: mu is held.
func (q *journalQueue) upload(w *journalWrite) {
	bare, u := w.msg, new(upload)
	places := map[int]int{} // in u.docs, by the position in the write
	// Blobs go first, because the leader keeps smaller values only for minutes.
	for _, above := range []int{wire.MaxInline, smallValue} {
		for i, v := range valuesOf(bare) {
			if len(v.GetInline()) > above {
				places[i] = len(u.docs)
				u.docs = append(u.docs, v.Inline)
				v.Inline = nil
			}
		}
	}
	u.finished = &apiv1.Finished{Fence: bare.Fence, Task: bare.Task, JournalWrite: bare.Sequence}
	u.deliver = func(refs []*apiv1.Value) {
		w.msg = proto.CloneOf(bare) // a link may still be encoding an earlier delivery
		for i, v := range valuesOf(w.msg) {
			if n, isUploaded := places[i]; isUploaded {
				proto.Merge(v, refs[n])
			}
		}
		q.enqueue(w.msg)
	}
	u.giveUp = func() { q.giveUp(bare) }
	if w.attempt.revoked.Load() {
		u.giveUp()
		return
	}
	if t := w.attempt.hardTimeout; t != nil { // the write's entries start it again
		t.Stop()
	}
	q.session.uploader.start(u)
}

// giveUp ends the write of a revoked attempt that has not reached the leader. Precondition: mu is held.
func (q *journalQueue) giveUp(m *apiv1.JournalWrite) {
	q.warnOfUnrecorded(m)
	q.acknowledge(&apiv1.Ack{Fence: m.Fence, JournalWrite: m.Sequence, Code: "STALE", Message: "the attempt has ended"})
}

// warnOfUnrecorded names the steps of a dropped write, whose effects the cluster will not know of.
func (q *journalQueue) warnOfUnrecorded(m *apiv1.JournalWrite) {
	for _, r := range m.Records {
		if r.Kind != "step" {
			continue
		}
		q.session.log.Warn("a step has run, but its result has not reached the cluster: if the job continues, the step "+
			"may run again; otherwise its effect stays, unless durable.CompensateWithKey came before the step",
			"job", jobOfTask(m.Task), "step", r.Name)
	}
}

// resend queues all writes for a new stream. Precondition: mu is held.
func (q *journalQueue) resend() {
	q.waiting, q.later = nil, nil
	for f, w := range q.all {
		if q.session.oversized.all[f].write == nil && !q.session.uploader.isUploading(f) {
			q.waiting = append(q.waiting, w.msg)
		}
	}
}

// maxWriteBytes is the size of the writes after which a message takes no more of them.
const maxWriteBytes = 256 << 10

// take moves as many waiting writes to m as fit. Each follows the log lines of its attempt,
// because it may end the lease. Precondition: mu is held.
func (q *journalQueue) take(m *apiv1.WorkRequest) {
	n, size := 0, 0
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
}

// acknowledge handles the response to a write. Precondition: mu is held.
func (q *journalQueue) acknowledge(ack *apiv1.Ack) {
	f := fenceOf(ack.Fence)
	switch w := q.all[f]; {
	case w == nil || w.msg.Sequence != ack.JournalWrite: // it was sent twice
	case ack.Code == "NOT_FOUND" && q.session.uploader.restart(f):
	case q.session.uploader.isUploading(f) && (ack.Code == "AGAIN" || isTransient(ack.Code)): // from before a restart
	case ack.Code == "AGAIN": // its log entry had no work budget left
		q.enqueue(w.msg)
	case !ack.Accepted && isTransient(ack.Code):
		q.later = append(q.later, w.msg)
	default:
		delete(q.all, f)
		q.session.uploader.forget(f)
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
