package worker

import (
	"slices"
	"time"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// Tasks that take microseconds finish long before the next ones arrive from the leader, so slots
// sit idle and each log entry carries only a few results. A worker with short tasks therefore
// prefetches: it requests more tasks than it has slots, and queues them locally. It derives the
// number for each queue from measured durations, and promptly releases tasks that get stuck behind
// a slow one. RabbitMQ and Celery leave this number to the user.

const (
	prefetchAhead   = 10 * time.Millisecond // how much work to prefetch
	prefetchShort   = 5 * time.Millisecond  // longer tasks are not prefetched
	prefetchHold    = 50 * time.Millisecond // a task that has waited this long is released
	prefetchPause   = time.Second           // prefetch is then halved for this long, doubling each time,
	prefetchPauseTo = time.Minute           // up to this
	prefetchReset   = 10                    // the doubling resets after this many pauses' time without a release
	prefetchBytes   = 4 << 20               // total size of prefetched inputs
	prefetchSample  = 16                    // minimum tasks per measurement
)

// lane is the worker's state for one queue. Its fields are guarded by session.mu.
type lane struct {
	queue   string
	slots   int
	limit   int // upper limit of asked
	busy    int // attempts that hold a slot
	stuck   int // attempts whose handlers are stuck
	lent    int // functions that have lent their slots during a journal write
	waiting []*Attempt
	// resuming holds the functions whose writes are answered, and that wait for a slot.
	resuming []*journalWrite
	timer    *time.Timer // fires when the longest wait is overdue; nil before first use

	asked   int  // the prefetch count requested from the leader
	changed bool // asked must be sent
	sent    bool // a count has been sent in this session
	pause   time.Duration
	until   time.Time // the end of the pause
	ceiling int       // upper limit of asked during the pause

	// The current measurement: the number, total duration and total input size of finished
	// attempts, and whether all slots were busy at some point.
	n     int
	took  time.Duration
	bytes int
	full  bool
}

// place starts an attempt, or queues it until its lane has a free slot. Precondition: mu is held.
func (s *session) place(a *Attempt) {
	s.running[a.fence] = a
	l := s.lanes[a.msg.Queue]
	if l == nil { // the queues share slots
		s.begin(a)
		return
	}
	a.lane = l
	if l.busy < l.slots {
		l.take(a)
		s.begin(a)
		return
	}
	a.waitingSince = time.Now()
	l.waiting = append(l.waiting, a)
	s.watchWaits(l)
}

// watchWaits starts a lane's timer when its first attempt has begun to wait. Precondition: mu is held.
func (s *session) watchWaits(l *lane) {
	switch {
	case len(l.waiting)+len(l.resuming) > 1:
	case l.timer == nil:
		l.timer = time.AfterFunc(prefetchHold, func() { s.overdue(l) })
	default:
		l.timer.Reset(prefetchHold)
	}
}

// take gives a slot to an attempt.
func (l *lane) take(a *Attempt) {
	a.hasSlot = true
	if a.batch != nil {
		a.size = a.batch.bytes()
	} else if a.function.Load() == nil {
		a.size = len(a.msg.Input)
	}
	l.busy++
	l.full = l.full || l.busy+l.lent >= l.slots
}

// freeSlot frees the slot of a finished attempt, and returns the waiting attempt that inherits it,
// if any. Precondition: mu is held.
func (s *session) freeSlot(a *Attempt, took time.Duration) *Attempt {
	s.unwatch(a)
	l := a.lane
	if l == nil || (!a.hasSlot && a.function.Load() == nil) {
		return nil
	}
	if a.hasSlot {
		a.hasSlot = false
		l.busy--
	}
	l.n++
	l.took += took - a.timeInWrites()
	l.bytes += a.size
	if l.n >= max(prefetchSample, min(l.slots, l.limit)) && l.adapt(time.Now()) {
		s.wakeUp()
	}
	return s.promote(l)
}

// vacate frees the slot of an attempt that has lost its lease but is still running. The leader
// considers the slot free, and the task that it sends next must not wait for a handler that may
// never return. Precondition: mu is held.
func (s *session) vacate(a *Attempt) {
	if a.lane == nil || !a.hasSlot {
		return
	}
	a.hasSlot = false
	a.lane.busy--
	s.vacant = append(s.vacant, a.lane)
}

// fillVacated gives vacated slots to waiting attempts. Call it after all revokes of a message.
// Precondition: mu is held.
func (s *session) fillVacated() {
	for _, l := range s.vacant {
		if b := s.promote(l); b != nil {
			s.begin(b)
		}
	}
	s.vacant = s.vacant[:0]
}

// promote gives a free slot to the longest-waiting attempt. It returns that attempt if the caller
// must start it, and otherwise nil. Precondition: mu is held.
func (s *session) promote(l *lane) *Attempt {
	for len(l.resuming) > 0 && l.busy < l.slots && (len(l.waiting) == 0 || !l.waiting[0].waitingSince.Before(l.resuming[0].attempt.waitingSince)) {
		w := l.resuming[0]
		l.resuming[0], l.resuming = nil, l.resuming[1:]
		s.resume(w)
	}
	if len(l.waiting) == 0 || l.busy >= l.slots {
		return nil
	}
	if s.leaseOver() { // the process was paused; other workers may have the tasks
		s.releaseAllUnstarted()
		return nil
	}
	b := l.waiting[0]
	l.waiting[0] = nil
	l.waiting = l.waiting[1:]
	l.take(b)
	return b
}

// adapt ends a measurement and updates the prefetch count. It reports whether the leader must be
// told.
func (l *lane) adapt(now time.Time) bool {
	want, full := l.want(), l.full
	l.n = 0
	l.took = 0
	l.bytes = 0
	l.full = false
	if now.Before(l.until) {
		want = min(want, l.ceiling)
	}
	switch {
	case want > l.asked && !full: // no backlog
		return false
	case want > l.asked/2 && want < l.asked*2: // too small a change for a log entry
		return false
	case want == l.asked:
		return false
	}
	l.asked, l.changed = want, true
	return true
}

// want returns the prefetch count that suits the measured tasks.
func (l *lane) want() int {
	mean := max(l.took/time.Duration(l.n), time.Microsecond)
	if mean > prefetchShort {
		return 0
	}
	want := min(l.limit, int(prefetchAhead/mean)*l.slots)
	if size := l.bytes / l.n; size > 0 {
		want = min(want, prefetchBytes/size)
	}
	if want < l.slots/4 {
		return 0
	}
	return want
}

// overdue releases a lane's prefetched tasks once the oldest has waited for prefetchHold, makes its
// resuming functions yield, and suspends prefetching.
func (s *session) overdue(l *lane) {
	s.mu.Lock()
	defer s.mu.Unlock()
	var waited time.Duration
	if len(l.waiting) > 0 {
		waited = time.Since(l.waiting[0].waitingSince)
	} else if len(l.resuming) == 0 {
		return
	}
	if len(l.resuming) > 0 {
		waited = max(waited, time.Since(l.resuming[0].attempt.waitingSince))
	}
	if waited < prefetchHold {
		l.timer.Reset(prefetchHold - waited)
		return
	}
	for _, w := range l.resuming {
		s.answerWrite(w, true)
	}
	l.resuming = nil
	s.log.Debug("releasing prefetched tasks because the running tasks are slow", "queue", l.queue, "tasks", len(l.waiting))
	s.releaseWaiting(l)
	l.suspend()
	s.noteChange()
}

// A durable function spends most of a short step waiting for the commit of its journal write. It
// lends its slot for that time, so that prefetched tasks can use it and the writes share log entries.

// lend frees the slot of a function until reclaim. Precondition: mu is held.
func (s *session) lend(w *journalWrite) {
	a, l := w.attempt, w.attempt.lane
	if l == nil || !a.hasSlot {
		return
	}
	a.hasSlot, w.lent = false, true
	l.busy--
	l.lent++
	if b := s.promote(l); b != nil {
		s.begin(b)
	}
}

// reclaim lets a function continue after its write, as soon as it has a slot again. Precondition: mu
// is held.
func (s *session) reclaim(w *journalWrite) {
	a, l := w.attempt, w.attempt.lane
	if w.lent {
		l.lent--
	}
	switch {
	case l == nil:
		s.answerWrite(w, false)
	case l.busy < l.slots || s.isOver(w):
		s.resume(w)
	default:
		a.waitingSince = time.Now()
		l.resuming = append(l.resuming, w)
		s.watchWaits(l)
	}
}

// resume gives a function a free slot, unless its attempt is over, and lets it continue.
// Precondition: mu is held.
func (s *session) resume(w *journalWrite) {
	over := s.isOver(w)
	if !over {
		w.attempt.lane.take(w.attempt)
	}
	s.answerWrite(w, over)
}

// isOver reports whether the attempt of an acknowledged write has ended. Precondition: mu is held.
func (s *session) isOver(w *journalWrite) bool {
	a := w.attempt
	endedByWrite := w.ack.Accepted && (w.msg.Suspend || w.msg.NextInput != nil)
	return endedByWrite || a.leaseLost.Load() || s.running[a.fence] != a
}

// suspend turns prefetching off until a measurement finds short tasks again, and halves it for an
// exponentially growing pause. Tasks also become overdue when none is slow, because the worker has
// fewer CPUs than slots. Turning it off for the whole pause would cost most of the throughput then.
func (l *lane) suspend() {
	if l.asked > 0 { // otherwise the tasks were already on their way
		l.ceiling = l.asked / 2
	}
	l.asked, l.changed = 0, true
	now := time.Now()
	if now.Before(l.until) {
		return
	}
	if now.Sub(l.until) > prefetchReset*l.pause {
		l.pause = 0
	}
	l.pause = min(max(2*l.pause, prefetchPause), prefetchPauseTo)
	l.until = now.Add(l.pause)
}

// releaseWaiting releases all prefetched tasks of a lane. Precondition: mu is held.
func (s *session) releaseWaiting(l *lane) {
	for _, a := range l.waiting {
		s.releaseUnstarted(a)
	}
	l.waiting = nil
}

// releaseUnstarted releases an attempt that has not started. Precondition: mu is held.
func (s *session) releaseUnstarted(a *Attempt) {
	s.dismiss(a, nil)
	if a.batch != nil {
		a.batch.releaseUnstarted()
		return
	}
	s.post(a.fence, unstarted(a.msg.Fence, a.msg.Task))
}

// dismiss drops an attempt that has not started, without a report. Precondition: mu is held.
func (s *session) dismiss(a *Attempt, cause error) {
	a.reported.Store(true)
	a.cancel(cause)
	delete(s.running, a.fence)
}

// releaseAllUnstarted releases all tasks that have not started. Precondition: mu is held.
func (s *session) releaseAllUnstarted() {
	for _, l := range s.lanes {
		s.releaseWaiting(l)
	}
	for _, a := range s.running {
		if a.batch != nil {
			a.batch.releaseUnstarted()
		}
	}
}

// withdraw removes an attempt from its lane's waiting list, and reports whether it was there.
// Precondition: mu is held.
func (s *session) withdraw(a *Attempt) bool {
	if a.lane == nil || a.hasSlot {
		return false
	}
	i := slices.Index(a.lane.waiting, a)
	if i < 0 {
		return false
	}
	a.lane.waiting = slices.Delete(a.lane.waiting, i, i+1)
	return true
}

// takePrefetch adds the changed prefetch counts to m. Precondition: mu is held.
func (s *session) takePrefetch(m *apiv1.WorkRequest) {
	for _, l := range s.lanes {
		if l.changed && !s.draining {
			l.changed, l.sent = false, true
			m.Prefetch = append(m.Prefetch, &apiv1.QueueSlots{Queue: l.queue, Slots: uint32(l.asked)})
		}
	}
}

// resetPrefetch prepares for a new stream. A resumed session sends its counts again, because they
// may have been lost with the old stream. A new session starts at zero. Precondition: mu is held.
func (s *session) resetPrefetch(resumed bool) {
	for _, l := range s.lanes {
		if resumed {
			l.changed = l.changed || l.sent
		} else {
			l.asked = 0
			l.changed = false
			l.sent = false
		}
	}
}
