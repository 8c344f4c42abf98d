package worker

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/internal/lagtimeout"
	"github.com/fanfold/fanfold/sdk/internal/sdkerr"
)

// Go cannot stop a handler, and the process may live on after Run. Releasing such a task would
// start a second copy beside it. If that must not happen, the session outlives Run until the
// handler has stopped. Should the process end first, the leader knows that it was draining, and
// counts no crash.

const (
	// leaveTime limits the wait for the leader at the end of a drain. Without a response to the
	// goodbye, the session ends by its TTL.
	leaveTime = 2 * time.Second
	// stopTime is how long before the end of a drain its handlers are stopped. What they had done by
	// then is repeated, so they get as long as possible.
	stopTime = 5 * time.Second
	// drainWarning is how long a drain waits before it says for what.
	drainWarning = 2 * time.Second
	// maxNamedTasks limits the tasks in such a line.
	maxNamedTasks = 10
	// causeDrain is the cause of the revocation with which `fanfold chaos app` drains an attempt.
	causeDrain = "DRAIN"
)

// shutdown drains and ends a session.
type shutdown struct {
	session      *session
	stopping     <-chan struct{} // closed when the context of Run is done
	changed      chan struct{}   // capacity 1; an attempt has ended, or a report was answered
	disconnected chan struct{}   // closed when the connector has returned
	err          error           // its error; set before that

	// What follows is guarded by session.mu.

	draining    bool // accept no more tasks
	stopped     bool // the drain is over, but some tasks keep their leases
	drainSent   bool // the current stream has been told about the drain
	leaving     bool // send a goodbye once all reports are sent
	goodbyeSent bool
}

// drain waits for the running tasks, and then closes the session or leaves that to linger.
func (d *shutdown) drain() error {
	s := d.session
	limit, began := s.worker.DrainTimeout, time.Now()
	s.log.Info("worker drains", "running", d.startDrain(), "timeout", limit)
	overBy := func(t time.Duration) bool { return d.await(d.isQuiet, time.After(t-time.Since(began))) }
	if !overBy(min(drainWarning, limit/2)) {
		d.warnOf("worker is shutting down, and waits for tasks: the grace period of its supervisor must exceed the drain timeout")
	}
	if !overBy(max(limit/2, limit-stopTime)) {
		d.cancelRepeatable()
	}
	if !overBy(limit) {
		s.oversized.warnOfWrites()
		d.releaseAll(func(a *Attempt) bool { return a.keepsLease() || s.uploader.all[a.fence] != nil })
		d.awaitUploads()
		d.releaseAll((*Attempt).keepsLease) // the functions that were uploading
	}
	select {
	case <-d.disconnected:
		d.finish()
		return d.err
	default:
	}
	if s.check(d.keepsNoLease) {
		d.leave()
		return nil
	}
	d.warnOf("worker has stopped, but tasks that must not overlap keep their leases until they return or the process ends")
	s.mu.Lock()
	d.stopped = true
	d.drainSent = false
	s.mu.Unlock()
	s.lease.noteStall() // the response to a new heartbeat shows that the leader knows of that
	d.await(func() bool { return s.reports.allAnswered() && !s.lease.unconfirmed() }, time.After(leaveTime))
	go d.linger(s.client.HoldConnections())
	return nil
}

// linger closes the session when its last handlers have stopped, and then releases the clients.
func (d *shutdown) linger(release func()) {
	d.await(d.keepsNoLease, nil)
	d.awaitUploads()
	d.await(d.session.reports.allAnswered, time.After(d.session.worker.LeaseTTL))
	d.leave()
	release()
}

// awaitUploads waits for the results of finished handlers, for as long as their uploads advance.
func (d *shutdown) awaitUploads() {
	s := d.session
	isDone := func() bool { return len(s.uploader.all) == 0 }
	if !s.check(isDone) {
		d.warnOf("worker is shutting down, and waits for uploads: the grace period of its supervisor must cover them")
	}
	for left := time.Duration(1); left > 0 && !d.await(isDone, time.After(left)); {
		s.mu.Lock()
		left = s.uploader.timeLeft()
		s.mu.Unlock()
	}
}

// await waits until a condition holds or the connection has ended for good. It reports false if the
// timeout comes first.
func (d *shutdown) await(condition func() bool, timeout <-chan time.Time) bool {
	for !d.session.check(condition) {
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

// isQuiet and keepsNoLease need mu.
func (d *shutdown) isQuiet() bool {
	s := d.session
	return len(s.running) == s.watchdog.stuck && s.reports.allAnswered()
}

func (d *shutdown) keepsNoLease() bool {
	for _, a := range d.session.running {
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
func (d *shutdown) holdsOnlyUnstarted() bool {
	for _, r := range d.session.reports.all {
		if !r.Unstarted {
			return false
		}
	}
	return len(d.session.running) == 0
}

// noteChange makes a drain check its condition again. Precondition: mu is held.
func (d *shutdown) noteChange() {
	if d.draining {
		select {
		case d.changed <- struct{}{}:
		default:
		}
	}
}

// warnOf logs a message with what the session still holds.
func (d *shutdown) warnOf(message string) {
	s := d.session
	s.mu.Lock()
	defer s.mu.Unlock()
	var tasks []string
	for _, a := range s.running {
		tasks = append(tasks, fmt.Sprintf("%s (job %s)", a.msg.Kind, a.msg.Job))
	}
	slices.Sort(tasks)
	s.log.Warn(message, "running", len(tasks), "tasks", tasks[:min(len(tasks), maxNamedTasks)],
		"unanswered_reports", len(s.reports.all), "drain_timeout", s.worker.DrainTimeout)
}

func (d *shutdown) startDrain() (running int) {
	s := d.session
	s.mu.Lock()
	defer s.mu.Unlock()
	d.draining = true
	s.scheduler.releaseAllUnstarted()
	s.sender.wakeUp()
	return len(s.running)
}

// isStopping reports whether the shutdown has been asked for, even if the drain has not started
// yet.
func (d *shutdown) isStopping() bool {
	select {
	case <-d.stopping:
		return true
	default:
		return false
	}
}

// cancelRepeatable cancels the attempts that another worker can take over. Stopping an at-most-once
// task would only make it fail.
func (d *shutdown) cancelRepeatable() {
	for _, a := range d.session.attempts() {
		if !a.msg.AtMostOnce {
			a.cancel(sdkerr.ErrDraining)
		}
	}
}

// drainOne does to one attempt what a shutdown does to all, for a chaos test. Unlike a revocation,
// it starts no watchdog: a handler may rightly finish its work. Precondition: mu is held.
func (d *shutdown) drainOne(f fence) {
	s := d.session
	a := s.running[f]
	switch {
	case a == nil || a.msg.AtMostOnce:
	case s.scheduler.withdraw(a):
		s.scheduler.releaseUnstarted(a)
	default:
		a.cancel(sdkerr.ErrDraining)
	}
}

// releaseAll releases attempts without waiting for their handlers, except those that stay. It calls
// stays with mu held.
func (d *shutdown) releaseAll(stays func(*Attempt) bool) {
	d.cancelRepeatable()
	n := 0
	for _, a := range d.session.attempts() {
		if d.session.check(func() bool { return stays(a) }) || a.reported.Load() {
			continue
		}
		if a.batch != nil {
			a.reported.Store(true)
			d.release(a.batch)
		} else {
			a.reportAndStartNext(released(a.msg.Fence, a.msg.Task), 0)
		}
		n++
	}
	if n > 0 {
		d.session.log.Warn("releasing unfinished tasks", "tasks", n)
	}
}

func (d *shutdown) release(b *itemBatch) {
	s := d.session
	s.mu.Lock()
	defer s.mu.Unlock()
	b.release()
}

// leave says goodbye, and ends the session.
func (d *shutdown) leave() {
	s := d.session
	s.mu.Lock()
	d.leaving = true
	s.sender.wakeUp()
	s.mu.Unlock()
	stop := lagtimeout.AfterFunc(leaveTime, s.end)
	defer stop()
	<-d.disconnected // the leader closes the stream
	d.warnOfUndelivered()
	s.log.Info("worker stopped")
	d.finish()
}

// take adds the news of the shutdown to m. Precondition: mu is held.
func (d *shutdown) take(m *apiv1.WorkRequest) {
	if d.draining && !d.drainSent {
		m.Drain = true
		m.Stopped = d.stopped
		d.drainSent = true
	}
	isAllSent := len(d.session.reports.waiting) == 0
	if d.leaving && isAllSent && !d.goodbyeSent {
		m.Goodbye = true
		m.Unstarted = d.holdsOnlyUnstarted()
	}
}

// resend prepares for a new stream. Precondition: mu is held.
func (d *shutdown) resend() { d.drainSent, d.goodbyeSent = false, false }

func (d *shutdown) isGoodbyeSent() bool {
	s := d.session
	s.mu.Lock()
	defer s.mu.Unlock()
	return d.goodbyeSent
}

func (d *shutdown) setGoodbyeSent() {
	s := d.session
	s.mu.Lock()
	defer s.mu.Unlock()
	d.goodbyeSent = true
}

// warnOfUndelivered is for a session that has ended. The tasks' work is done, but may be lost.
func (d *shutdown) warnOfUndelivered() {
	s := d.session
	s.mu.Lock()
	defer s.mu.Unlock()
	n := 0
	for _, r := range s.reports.all {
		if !r.GetRelease() {
			n++
		}
	}
	if n > 0 {
		s.log.Warn("the shutdown has ended with unconfirmed results, whose tasks may run again", "results", n)
	}
}

// finish stops what is left of a session whose connection has ended.
func (d *shutdown) finish() {
	s := d.session
	d.startDrain()
	for _, a := range s.attempts() {
		a.cancel(sdkerr.ErrDraining)
	}
	s.end()
	s.stopTimers()
	close(s.over)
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
	s.shutdown.drainOne(owner.fence)
	return errors.Is(context.Cause(a.ctx), sdkerr.ErrDraining)
}
