package worker

import (
	"slices"
	"time"
)

// scheduler gives slots to attempts, and holds the prefetched ones until a slot is free.
type scheduler struct {
	session *session
	slots   int              // as configured; it never changes
	lanes   map[string]*lane // by queue; nil if the queues share slots
	vacant  []*lane          // lanes in which the current message has vacated a slot
}

func newScheduler(s *session) scheduler {
	cfg := &s.worker.Config
	if cfg.Slots > 0 { // the queues share the slots by weight
		return scheduler{session: s, slots: cfg.Slots}
	}
	sc := scheduler{session: s, lanes: make(map[string]*lane, len(cfg.Queues))}
	for _, n := range cfg.Queues {
		sc.slots += n
	}
	for q, n := range cfg.Queues {
		limit := max(0, min(cfg.Prefetch, (MaxSlots-sc.slots)/len(cfg.Queues)))
		sc.lanes[q] = &lane{queue: q, slots: n, limit: limit}
	}
	return sc
}

// place starts an attempt, or queues it until its lane has a free slot. Precondition: mu is held.
func (sc *scheduler) place(a *Attempt) {
	s := sc.session
	s.running[a.fence] = a
	l := sc.lanes[a.msg.Queue]
	if l == nil { // the queues share slots
		s.pool.start(a)
		return
	}
	a.lane = l
	if l.busy < l.slots {
		l.take(a)
		s.pool.start(a)
		return
	}
	a.waitingSince = time.Now()
	l.waiting = append(l.waiting, a)
	sc.watchWaits(l)
}

// watchWaits starts a lane's timer when its first attempt has begun to wait. Precondition: mu is
// held.
func (sc *scheduler) watchWaits(l *lane) {
	switch {
	case len(l.waiting)+len(l.resuming) > 1:
	case l.timer == nil:
		l.timer = time.AfterFunc(prefetchHold, func() { sc.overdue(l) })
	default:
		l.timer.Reset(prefetchHold)
	}
}

// freeSlot frees the slot of a finished attempt, and returns the waiting attempt that inherits it,
// if any. Precondition: mu is held.
func (sc *scheduler) freeSlot(a *Attempt, took time.Duration) *Attempt {
	sc.session.watchdog.unwatch(a)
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
		sc.session.sender.wakeUp()
	}
	return sc.promote(l)
}

// vacate frees the slot of an attempt that has lost its lease but is still running. The leader
// considers the slot free, and the task that it sends next must not wait for a handler that may
// never return. Precondition: mu is held.
func (sc *scheduler) vacate(a *Attempt) {
	if a.lane == nil || !a.hasSlot {
		return
	}
	a.hasSlot = false
	a.lane.busy--
	sc.vacant = append(sc.vacant, a.lane)
}

// fillVacated gives vacated slots to waiting attempts. Call it after all revokes of a message.
// Precondition: mu is held.
func (sc *scheduler) fillVacated() {
	for _, l := range sc.vacant {
		if b := sc.promote(l); b != nil {
			sc.session.pool.start(b)
		}
	}
	sc.vacant = sc.vacant[:0]
}

// promote gives a free slot to the longest-waiting attempt. It returns that attempt if the caller
// must start it, and otherwise nil. Precondition: mu is held.
func (sc *scheduler) promote(l *lane) *Attempt {
	for len(l.resuming) > 0 && l.busy < l.slots && (len(l.waiting) == 0 || !l.waiting[0].waitingSince.Before(l.resuming[0].attempt.waitingSince)) {
		w := l.resuming[0]
		l.resuming[0] = nil
		l.resuming = l.resuming[1:]
		sc.resume(w)
	}
	if len(l.waiting) == 0 || l.busy >= l.slots {
		return nil
	}
	if sc.session.lease.isOver() { // the process was paused; other workers may have the tasks
		sc.releaseAllUnstarted()
		return nil
	}
	b := l.waiting[0]
	l.waiting[0] = nil
	l.waiting = l.waiting[1:]
	l.take(b)
	return b
}

// overdue releases a lane's prefetched tasks once the oldest has waited for prefetchHold, makes its
// resuming functions yield, and suspends prefetching.
func (sc *scheduler) overdue(l *lane) {
	s := sc.session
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
		s.journal.answer(w, true)
	}
	l.resuming = nil
	s.log.Debug("releasing prefetched tasks because the running tasks are slow", "queue", l.queue, "tasks", len(l.waiting))
	sc.releaseWaiting(l)
	l.suspend()
	s.shutdown.noteChange()
}

// A durable function spends most of a short step waiting for the commit of its journal write. It
// lends its slot for that time, so that prefetched tasks can use it and the writes share log
// entries.

// lend frees the slot of a function until reclaim. Precondition: mu is held.
func (sc *scheduler) lend(w *journalWrite) {
	a, l := w.attempt, w.attempt.lane
	if l == nil || !a.hasSlot {
		return
	}
	a.hasSlot = false
	w.lent = true
	l.busy--
	l.lent++
	if b := sc.promote(l); b != nil {
		sc.session.pool.start(b)
	}
}

// reclaim lets a function continue after its write, as soon as it has a slot again. Precondition:
// mu is held.
func (sc *scheduler) reclaim(w *journalWrite) {
	a, l := w.attempt, w.attempt.lane
	if w.lent {
		l.lent--
	}
	switch {
	case l == nil:
		sc.session.journal.answer(w, false)
	case l.busy < l.slots || sc.isOver(w):
		sc.resume(w)
	default:
		a.waitingSince = time.Now()
		l.resuming = append(l.resuming, w)
		sc.watchWaits(l)
	}
}

// resume gives a function a free slot, unless its attempt is over, and lets it continue.
// Precondition: mu is held.
func (sc *scheduler) resume(w *journalWrite) {
	over := sc.isOver(w)
	if !over {
		w.attempt.lane.take(w.attempt)
	}
	sc.session.journal.answer(w, over)
}

// isOver reports whether the attempt of an acknowledged write has ended. Precondition: mu is held.
func (sc *scheduler) isOver(w *journalWrite) bool {
	a := w.attempt
	endedByWrite := w.ack.Accepted && (w.msg.Suspend || w.msg.NextInput != nil)
	return endedByWrite || a.leaseLost.Load() || sc.session.running[a.fence] != a
}

// releaseWaiting releases all prefetched tasks of a lane. Precondition: mu is held.
func (sc *scheduler) releaseWaiting(l *lane) {
	for _, a := range l.waiting {
		sc.releaseUnstarted(a)
	}
	l.waiting = nil
}

// releaseUnstarted releases an attempt that has not started. Precondition: mu is held.
func (sc *scheduler) releaseUnstarted(a *Attempt) {
	sc.dismiss(a, nil)
	if a.batch != nil {
		a.batch.releaseUnstarted()
		return
	}
	sc.session.reports.post(a.fence, unstarted(a.msg.Fence, a.msg.Task))
}

// dismiss drops an attempt that has not started, without a report. Precondition: mu is held.
func (sc *scheduler) dismiss(a *Attempt, cause error) {
	a.reported.Store(true)
	a.cancel(cause)
	delete(sc.session.running, a.fence)
}

// releaseAllUnstarted releases all tasks that have not started. Precondition: mu is held.
func (sc *scheduler) releaseAllUnstarted() {
	for _, l := range sc.lanes {
		sc.releaseWaiting(l)
	}
	for _, a := range sc.session.running {
		if a.batch != nil {
			a.batch.releaseUnstarted()
		}
	}
}

// withdraw removes an attempt from its lane's waiting list, and reports whether it was there.
// Precondition: mu is held.
func (sc *scheduler) withdraw(a *Attempt) bool {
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
