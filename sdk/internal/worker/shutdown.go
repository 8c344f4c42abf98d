package worker

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/fanfold/fanfold/sdk/internal/sdkerr"
	"github.com/fanfold/fanfold/sdk/internal/timeout"
)

// Go cannot stop a handler, and the process may live on after Run. Releasing such a task would start
// a second copy beside it. If that must not happen, the session outlives Run until the handler has
// stopped. Should the process end first, the leader knows that it was draining, and counts no crash.

const (
	// leaveTime limits the wait for the leader at the end of a drain. Without a response to the
	// goodbye, the session ends by its TTL.
	leaveTime = 2 * time.Second
	// drainWarning is how long a drain waits before it says for what.
	drainWarning = 2 * time.Second
	// maxNamedTasks limits the tasks in such a line.
	maxNamedTasks = 10
	// causeDrain is the cause of the revocation with which `fanfold chaos app` drains an attempt.
	causeDrain = "DRAIN"
)

// run is Worker.Run.
func (s *session) run(ctx context.Context) (err error) {
	d := &shutdown{session: s, disconnected: make(chan struct{})}
	go func() {
		defer close(d.disconnected)
		d.err = s.keepConnected(s.life)
	}()
	select {
	case <-d.disconnected:
		d.finish()
		return d.err
	case <-ctx.Done():
	case err = <-s.giveUp:
	}
	return errors.Join(err, d.drain())
}

// shutdown ends a session.
type shutdown struct {
	*session
	disconnected chan struct{} // closed when keepConnected has returned
	err          error         // its error; set before that
}

// drain waits for the running tasks, and then closes the session or leaves that to linger.
func (d *shutdown) drain() error {
	limit, began := d.worker.DrainTimeout, time.Now()
	d.log.Info("worker drains", "running", d.startDrain(), "timeout", limit)
	overBy := func(t time.Duration) bool { return d.await(d.isQuiet, time.After(t-time.Since(began))) }
	if !overBy(min(drainWarning, limit/2)) {
		d.warnOf("worker is shutting down, and waits for tasks: the grace period of its supervisor must exceed the drain timeout")
	}
	if !overBy(limit / 2) {
		d.cancelRepeatable()
	}
	if !overBy(limit) {
		d.warnOfOversizedWrites()
		if n := d.releaseAll(); n > 0 {
			d.log.Warn("releasing unfinished tasks", "tasks", n)
		}
	}
	select {
	case <-d.disconnected:
		d.finish()
		return d.err
	default:
	}
	if d.check(d.keepsNoLease) {
		d.leave()
		return nil
	}
	d.warnOf("worker has stopped, but tasks that must not overlap keep their leases until they return or the process ends")
	d.mu.Lock()
	d.stopped, d.drainSent = true, false
	d.mu.Unlock()
	d.noteStall() // the response to a new heartbeat shows that the leader knows of that
	d.await(func() bool { return d.allAnswered() && !d.unconfirmed() }, time.After(leaveTime))
	go d.linger(d.client.HoldConnections())
	return nil
}

// linger closes the session when its last handlers have stopped, and then releases the clients.
func (d *shutdown) linger(release func()) {
	d.await(d.keepsNoLease, nil)
	d.await(d.allAnswered, time.After(d.worker.LeaseTTL))
	d.leave()
	release()
}

// await waits until a condition holds or the connection has ended for good. It reports false if the
// timeout comes first.
func (d *shutdown) await(condition func() bool, timeout <-chan time.Time) bool {
	for !d.check(condition) {
		select {
		case <-d.changed:
		case <-d.disconnected:
			return true
		case <-timeout:
			return false
		}
	}
	return true
}

// check evaluates one of the following conditions, which need mu.
func (s *session) check(condition func() bool) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return condition()
}

func (s *session) isQuiet() bool { return len(s.running) == s.stuck && s.allAnswered() }

func (s *session) allAnswered() bool { return len(s.reports) == 0 }

func (s *session) keepsNoLease() bool {
	for _, a := range s.running {
		if a.keepsLease() {
			return false
		}
	}
	return true
}

// keepsLease reports whether a shutdown must not release the attempt. Precondition: mu is held.
func (a *Attempt) keepsLease() bool {
	mustNotOverlap := a.exclusive() || a.msg.AtMostOnce
	return mustNotOverlap && !a.leaseLost.Load()
}

// holdsOnlyUnstarted reports whether the leader has the outcome of every attempt that has started.
// Its other leases are assignments that crossed the drain. Precondition: mu is held.
func (s *session) holdsOnlyUnstarted() bool {
	for _, r := range s.reports {
		if !r.Unstarted {
			return false
		}
	}
	return len(s.running) == 0
}

// noteChange makes a drain check its condition again. Precondition: mu is held.
func (s *session) noteChange() {
	if s.draining {
		select {
		case s.changed <- struct{}{}:
		default:
		}
	}
}

// warnOf logs a message with what the session still holds.
func (s *session) warnOf(message string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	var tasks []string
	for _, a := range s.running {
		tasks = append(tasks, fmt.Sprintf("%s (job %s)", a.msg.Kind, a.msg.Job))
	}
	slices.Sort(tasks)
	s.log.Warn(message, "running", len(tasks), "tasks", tasks[:min(len(tasks), maxNamedTasks)],
		"unanswered_reports", len(s.reports), "drain_timeout", s.worker.DrainTimeout)
}

func (s *session) startDrain() (running int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.draining = true
	s.releaseAllUnstarted()
	s.wakeUp()
	return len(s.running)
}

// isStopping reports whether the shutdown has been asked for, even if the drain has not started yet.
func (s *session) isStopping() bool {
	select {
	case <-s.stopping:
		return true
	default:
		return false
	}
}

// cancelRepeatable cancels the attempts that another worker can take over. Stopping an at-most-once
// task early would only make it fail.
func (s *session) cancelRepeatable() {
	for _, a := range s.attempts() {
		if !a.msg.AtMostOnce {
			a.cancel(sdkerr.ErrDraining)
		}
	}
}

// drainOne does to one attempt what a shutdown does to all, for a chaos test. Unlike a revocation, it
// starts no watchdog: a handler may rightly finish its work. Precondition: mu is held.
func (s *session) drainOne(f fence) {
	a := s.running[f]
	switch {
	case a == nil || a.msg.AtMostOnce:
	case s.withdraw(a):
		s.releaseUnstarted(a)
	default:
		a.cancel(sdkerr.ErrDraining)
	}
}

// releaseAll cancels the running attempts. It releases those that may overlap without waiting for
// their handlers, and returns their number.
func (s *session) releaseAll() (n int) {
	for _, a := range s.attempts() {
		a.cancel(sdkerr.ErrDraining)
		if s.check(a.keepsLease) {
			continue
		}
		if a.batch != nil {
			s.release(a.batch)
		} else {
			a.reportAndStartNext(released(a.msg.Fence, a.msg.Task), 0)
		}
		n++
	}
	return n
}

func (s *session) release(b *itemBatch) {
	s.mu.Lock()
	defer s.mu.Unlock()
	b.release()
}

// leave says goodbye, and ends the session.
func (d *shutdown) leave() {
	d.mu.Lock()
	d.leaving = true
	d.wakeUp()
	d.mu.Unlock()
	stop := timeout.AfterFunc(leaveTime, d.end)
	defer stop()
	<-d.disconnected // the leader closes the stream
	d.warnOfUndelivered()
	d.log.Info("worker stopped")
	d.finish()
}

// warnOfUndelivered is for a session that has ended. The tasks' work is done, but may be lost.
func (s *session) warnOfUndelivered() {
	s.mu.Lock()
	defer s.mu.Unlock()
	n := 0
	for f, r := range s.reports {
		if !r.GetRelease() && s.revokedReports[f] != r {
			n++
		}
	}
	if n > 0 {
		s.log.Warn("the shutdown has ended with unconfirmed results, whose tasks may run again: "+
			"on a slow link, lengthen the drain timeout", "results", n)
	}
}

// finish stops what is left of a session whose connection has ended.
func (d *shutdown) finish() {
	d.startDrain()
	for _, a := range d.attempts() {
		a.cancel(sdkerr.ErrDraining)
	}
	d.end()
	d.stopLease()
	close(d.over)
}

// Drain does to the attempt what its worker's shutdown would. It reports whether that has canceled
// the attempt, which it has not if the task is at-most-once, or if the attempt has ended or was
// canceled before.
func (a *Attempt) Drain() bool {
	s := a.session
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.runs(a) || a.ctx.Err() != nil {
		return false
	}
	owner := a
	if a.partOf != nil { // the session knows only the batch, whose context its items share
		owner = a.partOf.owner
	}
	s.drainOne(owner.fence)
	return errors.Is(context.Cause(a.ctx), sdkerr.ErrDraining)
}
