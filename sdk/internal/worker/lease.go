package worker

import (
	"time"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/internal/sdkerr"
)

// A worker whose lease has run out cannot tell whether the cluster is down, and will keep its
// leases for it, or is only out of its reach, and has given its tasks to others. Most tasks may run
// twice, so they continue. Those that must not overlap with their successors stop.

// lease tracks the heartbeats of a session, and how long the leader keeps its tasks for it.
type lease struct {
	session   *session
	ttl, beat time.Duration
	beatSent  time.Time // of the unacknowledged heartbeat, or zero
	// until is the earliest time at which the leader may reassign this session's tasks: the send
	// time of the last acknowledged heartbeat plus the TTL.
	until        time.Time
	timer        *time.Timer // fires at until
	beatsPaused  bool        // see pauseHeartbeats
	stalledUntil time.Time   // see noteStall; zero once the stall is over
}

// start begins the lease of a new link, whose hello was sent at that time. Precondition: mu is
// held.
func (l *lease) start(w *apiv1.Welcome, sent time.Time) {
	l.beatSent, l.stalledUntil = time.Time{}, time.Time{}
	l.ttl = time.Duration(w.TtlMs) * time.Millisecond
	l.beat = time.Duration(w.HeartbeatMs) * time.Millisecond
	if l.beat <= 0 {
		l.beat = max(l.ttl/3, 100*time.Millisecond)
	}
	l.renew(sent)
}

// renew extends the lease from the send time of an acknowledged message. Precondition: mu is held.
func (l *lease) renew(sent time.Time) {
	l.until = sent.Add(l.ttl)
	l.session.shutdown.noteChange()
	left := time.Until(l.until)
	if l.timer == nil {
		l.timer = time.AfterFunc(left, l.expire)
		return
	}
	l.timer.Reset(left)
}

// extend is like renew, for a response that a later one may have overtaken. Precondition: mu is
// held.
func (l *lease) extend(sent time.Time) {
	if sent.Add(l.ttl).After(l.until) {
		l.renew(sent)
	}
}

// isOver reports whether the lease has run out. Precondition: mu is held.
func (l *lease) isOver() bool { return !l.beatsPaused && !time.Now().Before(l.until) }

// expire runs when the lease runs out.
func (l *lease) expire() {
	s := l.session
	s.mu.Lock()
	defer s.mu.Unlock()
	if !l.isOver() {
		return
	}
	s.scheduler.releaseAllUnstarted()
	stopped := 0
	for _, a := range s.running {
		if a.exclusive() || s.worker.isolated.Load() {
			a.cancel(sdkerr.ErrLeaseLost)
			stopped++
		}
	}
	if len(s.running) > 0 {
		s.log.Warn("no response from the cluster within the lease TTL: canceling the tasks that must not overlap",
			"canceled", stopped, "continuing", len(s.running)-stopped)
	}
	if s.link != nil {
		s.link.suspect()
	}
}

// noteStall records that a stream which had stopped responding delivers messages again. They may be
// old, and the leader may have timed out their assignments and dispatched the tasks elsewhere. So
// the worker starts nothing until a heartbeat that it sends now is answered.
func (l *lease) noteStall() {
	s := l.session
	s.mu.Lock()
	defer s.mu.Unlock()
	l.stalledUntil = time.Now()
	s.sender.wakeUp()
}

// unconfirmed reports whether the worker needs the response to a heartbeat before it may start a
// task. Precondition: mu is held.
func (l *lease) unconfirmed() bool {
	return l.isOver() || !l.stalledUntil.IsZero()
}

// confirm handles the link's response to a heartbeat or poll that was sent at that time.
// Precondition: mu is held.
func (l *lease) confirm(sent time.Time) {
	if !sent.Before(l.stalledUntil) {
		l.stalledUntil = time.Time{}
		l.session.shutdown.noteChange()
	}
	l.extend(sent)
}

// noteAnswer handles the link's response to its heartbeat. Precondition: mu is held.
func (l *lease) noteAnswer() {
	if l.beatSent.IsZero() {
		return
	}
	l.confirm(l.beatSent)
	l.beatSent = time.Time{}
	if l.unconfirmed() {
		l.session.sender.wakeUp()
	}
}

// pauseHeartbeats stops the heartbeats of an idle worker while the simulated network is stable, and
// restarts them otherwise. The caller must send a heartbeat when the returned channel, which may be
// nil, is closed.
func (l *lease) pauseHeartbeats(beats *time.Ticker) (over <-chan struct{}) {
	s := l.session
	stability := s.client.Stability()
	if !stability.Simulated() {
		return nil
	}
	over = stability.Stable()
	s.mu.Lock()
	defer s.mu.Unlock()
	allAnswered := len(s.reports.all)+len(s.logs.all) == 0 && l.beatSent.IsZero()
	pause := over != nil && allAnswered && !l.coversAttempt()
	if pause != l.beatsPaused {
		l.beatsPaused = pause
		l.renew(time.Now())
		beats.Stop()
		if !pause {
			beats.Reset(l.beat)
		}
	}
	if pause {
		return over
	}
	return nil
}

// coversAttempt reports whether a running attempt still has its lease. A test may keep one without
// a lease for months of virtual time. Precondition: mu is held.
func (l *lease) coversAttempt() bool {
	for _, a := range l.session.running {
		if !a.leaseLost.Load() {
			return true
		}
	}
	return false
}

// exclusive reports whether the attempt must not overlap. Precondition: mu is held.
func (a *Attempt) exclusive() bool { return !a.msg.MayOverlap || a.compensated }

// IsExclusive reports whether the worker stops the attempt when it cannot renew its lease.
func (a *Attempt) IsExclusive() bool {
	a.session.mu.Lock()
	defer a.session.mu.Unlock()
	return a.exclusive()
}
