package engine

import (
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/fsm/fsmpb"
)

const (
	// maxDeliveries is how often one attempt is sent to a supervised worker. A repeat is needed
	// after a lost response, but a worker that cannot report also runs the task each time.
	maxDeliveries = 5
	// A supervised worker may release one task maxReleases times, and any number of times within
	// maxReleasePeriod, as while a service that the task needs is down.
	maxReleases      = 10
	maxReleasePeriod = 24 * time.Hour
	// maxReleasedTasks limits the tasks whose releases are counted, beyond the session's slots.
	maxReleasedTasks = 1024
	// timeoutGrace is how long after its timeout an attempt's result still counts, as in the SDKs.
	timeoutGrace = 10 * time.Second
)

// supervision does for a worker without an SDK what an SDK does itself: it enforces timeouts, and
// ends attempts that the worker would repeat forever. Such a worker starts each task on receipt.
//
// It is not replicated. A new leader counts from zero, and leaves attempts that it has not
// delivered to the state machine's timer, so an attempt may fail late but never early.
type supervision struct {
	mu         sync.Mutex // guards the fields below
	deliveries map[fsm.Fence]*sentAttempt
	releases   map[fsm.TaskRef]releaseCount
}

type releaseCount struct {
	n     int
	first time.Duration // by mono
}

type sentAttempt struct {
	task    fsm.TaskRef
	count   int
	counted bool          // count includes the latest delivery
	sent    time.Duration // the latest time, by mono
	timeout time.Duration // 0: it has none, or the attempt was reported or has timed out
	told    bool          // the worker was asked to stop it
}

// Deliverable returns the grants that may be sent to a supervised worker, and fails the others.
// held and grants together must list all leases of the session.
func (s *Stream) Deliverable(held []fsm.Fence, grants []fsm.Grant) []fsm.Grant {
	v := &s.session.Load().supervision
	v.mu.Lock()
	defer v.mu.Unlock()
	before := v.deliveries
	v.deliveries = make(map[fsm.Fence]*sentAttempt, len(before))
	for _, f := range held {
		if d := before[f]; d != nil {
			v.deliveries[f] = d
		}
	}
	return slices.DeleteFunc(grants, func(g fsm.Grant) bool {
		d := before[g.Fence]
		if d == nil {
			return false
		}
		v.deliveries[g.Fence], d.timeout = d, 0 // the worker is not running it
		if d.count < maxDeliveries {
			return false
		}
		s.Fail(g, &fsmpb.Error{Type: "fanfold.NotReported", Message: fmt.Sprintf(
			"the task was sent to its worker %d times, and the worker neither listed it as running nor sent a valid report; see that worker's log",
			d.count)}, false)
		return true
	})
}

// Delivered records that an attempt is being sent to a supervised worker, and starts its timeout.
// Unless certain is set, it may yet be cut from the response, and does not count as a delivery.
func (s *Stream) Delivered(g *fsm.Grant, certain bool) {
	v := &s.session.Load().supervision
	v.mu.Lock()
	defer v.mu.Unlock()
	d := v.deliveries[g.Fence]
	if d == nil {
		d = &sentAttempt{task: g.Task}
		v.deliveries[g.Fence] = d // Deliverable has made the map
	}
	if certain {
		d.count++
	}
	d.sent, d.timeout = s.e.mono(), time.Duration(g.TimeoutMS)*time.Millisecond
	d.told, d.counted = false, certain
}

// Withheld reverts Delivered for attempts that did not reach the worker because of a node's trouble.
func (s *Stream) Withheld(fences []fsm.Fence) {
	v := &s.session.Load().supervision
	v.mu.Lock()
	defer v.mu.Unlock()
	for _, f := range fences {
		if d := v.deliveries[f]; d != nil && d.counted {
			d.count, d.counted, d.timeout = d.count-1, false, 0
		}
	}
}

// UntilOverdue returns how long it is until Overdue has news, and at most limit.
func (s *Stream) UntilOverdue(limit time.Duration) time.Duration {
	v := &s.session.Load().supervision
	v.mu.Lock()
	defer v.mu.Unlock()
	now := s.e.mono()
	for _, d := range v.deliveries {
		switch left := d.timeout - (now - d.sent); {
		case d.timeout == 0:
		case d.told:
			limit = min(limit, left+timeoutGrace)
		default:
			limit = min(limit, left)
		}
	}
	return max(limit, 0)
}

// Overdue returns the delivered attempts that the worker must stop because of their timeout. It
// fails those whose grace period is over too.
func (s *Stream) Overdue() (stop []fsm.Revoke) {
	v := &s.session.Load().supervision
	v.mu.Lock()
	defer v.mu.Unlock()
	now := s.e.mono()
	for f, d := range v.deliveries {
		if d.timeout > 0 && now-d.sent >= d.timeout {
			stop = append(stop, fsm.Revoke{Session: s.Session(), Fence: f, Task: d.task, Cause: "TIMEOUT"})
			d.told = true
			s.timeOut(f, d, timeoutGrace)
		}
	}
	return stop
}

// An Ending is the kind of a worker's report.
type Ending int

// The endings.
const (
	EndsWithResult Ending = iota
	EndsWithFailure
	EndsWithRelease
)

// Supervise checks a report before it is passed to Report. It fails an attempt whose result is too
// late, or that is released at its timeout or too often, so that the report is rejected as STALE.
// It does nothing for a worker that is not supervised.
func (s *Stream) Supervise(f fsm.Fence, how Ending) {
	sess := s.session.Load()
	v := &sess.supervision
	v.mu.Lock()
	defer v.mu.Unlock()
	d := v.deliveries[f]
	if d == nil {
		return
	}
	switch how {
	case EndsWithResult:
		s.timeOut(f, d, timeoutGrace)
	case EndsWithRelease:
		if !s.timeOut(f, d, d.earlyTimer()) && v.releasedTooOften(d.task, sess.slots, s.e.mono()) {
			s.Fail(fsm.Grant{Session: sess.id, Fence: f, Task: d.task}, &fsmpb.Error{Type: "fanfold.Released", Message: fmt.Sprintf(
				"the worker has kept releasing the task for %.0f hours; it should report an error for a task that it cannot run",
				maxReleasePeriod.Hours())}, false)
		}
		delete(v.deliveries, f) // a repeated request must not count again
	}
	d.timeout = 0
}

// SuperviseGoodbye fails the attempts that Goodbye would otherwise release at their timeout.
func (s *Stream) SuperviseGoodbye() {
	v := &s.session.Load().supervision
	v.mu.Lock()
	defer v.mu.Unlock()
	for f, d := range v.deliveries {
		s.timeOut(f, d, d.earlyTimer())
	}
}

// earlyTimer is the slack for a worker that stops an attempt at its timeout. It is negative,
// because the worker's timer may be coarse or fast.
func (d *sentAttempt) earlyTimer() time.Duration { return -d.timeout / 50 }

// releasedTooOften counts a release, and reports whether it is over the limits.
func (v *supervision) releasedTooOften(task fsm.TaskRef, slots int, now time.Duration) bool {
	r, counted := v.releases[task]
	if !counted {
		r.first = now
		if v.releases == nil || len(v.releases) >= slots+maxReleasedTasks {
			v.releases = make(map[fsm.TaskRef]releaseCount)
		}
	}
	r.n++
	v.releases[task] = r
	return r.n > maxReleases && now-r.first >= maxReleasePeriod
}

// timeOut fails an attempt if it has exceeded its timeout by slack, and reports whether it has. The
// attempt keeps its slot until the worker reports it.
func (s *Stream) timeOut(f fsm.Fence, d *sentAttempt, slack time.Duration) bool {
	if d.timeout == 0 || s.e.mono()-d.sent < d.timeout+slack {
		return false
	}
	s.e.enqueue(s.namespace(), &fsmpb.Command{Kind: &fsmpb.Command_FailTask{FailTask: &fsmpb.FailTask{
		Session: s.Session(), Fence: f.Proto(), Task: d.task.Proto(), Timeout: true, Stuck: true,
		Error: &fsmpb.Error{Type: "fanfold.Timeout", Message: fmt.Sprintf("the attempt exceeded its timeout of %v", d.timeout)},
	}}})
	d.timeout = 0
	return true
}
