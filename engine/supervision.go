package engine

import (
	"fmt"
	"maps"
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
	// maxReleases is how often a supervised worker may release one task.
	maxReleases = 10
	// maxReleasedTasks limits the tasks whose releases are counted, beyond the session's slots.
	maxReleasedTasks = 1024
	// timeoutSlack is the time for an attempt's input and result to travel.
	timeoutSlack = 2 * time.Second
)

// supervision does for a worker without an SDK what an SDK does itself: it enforces timeouts, and
// ends attempts that the worker would repeat forever. Such a worker starts each task on receipt.
//
// It is not replicated. A new leader counts from zero, and leaves attempts that it has not delivered
// to the state machine's timer, so an attempt may fail late but never early.
type supervision struct {
	mu         sync.Mutex // guards the fields below
	deliveries map[fsm.Fence]*sentAttempt
	releases   map[fsm.TaskRef]int
}

type sentAttempt struct {
	task    fsm.TaskRef
	count   int
	sent    time.Duration // the latest time, by mono
	timeout time.Duration // 0: it has none, or the attempt was reported or has timed out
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
func (s *Stream) Delivered(g *fsm.Grant) {
	v := &s.session.Load().supervision
	v.mu.Lock()
	defer v.mu.Unlock()
	d := v.deliveries[g.Fence]
	if d == nil {
		d = &sentAttempt{task: g.Task}
		v.deliveries[g.Fence] = d // Deliverable has made the map
	}
	d.count++
	d.sent, d.timeout = s.e.mono(), time.Duration(g.TimeoutMS)*time.Millisecond
}

// UntilOverdue returns how long it is until TimeOutOverdue has work, and at most limit.
func (s *Stream) UntilOverdue(limit time.Duration) time.Duration {
	v := &s.session.Load().supervision
	v.mu.Lock()
	defer v.mu.Unlock()
	now := s.e.mono()
	for _, d := range v.deliveries {
		if d.timeout > 0 {
			limit = min(limit, d.sent-now+d.timeout+timeoutSlack)
		}
	}
	return max(limit, 0)
}

// TimeOutOverdue fails the delivered attempts that have exceeded their timeout, and returns them.
func (s *Stream) TimeOutOverdue() (stop []fsm.Revoke) {
	v := &s.session.Load().supervision
	v.mu.Lock()
	defer v.mu.Unlock()
	for f, d := range v.deliveries {
		if s.timeOut(f, d, timeoutSlack) {
			stop = append(stop, fsm.Revoke{Session: s.Session(), Fence: f, Task: d.task, Cause: "TIMEOUT"})
		}
	}
	return stop
}

// Supervise checks the reports of a message before they are passed to Report, and before Goodbye if
// closing is set. It fails the attempts that are late or were released too often, so that their
// reports are rejected as STALE. It does nothing for a worker that is not supervised.
func (s *Stream) Supervise(reports []*fsmpb.Command, fences []fsm.Fence, closing bool) {
	sess := s.session.Load()
	v := &sess.supervision
	v.mu.Lock()
	defer v.mu.Unlock()
	for i, f := range fences {
		d := v.deliveries[f]
		switch {
		case d == nil:
			continue
		case reports[i].GetCompleteTask() != nil:
			s.timeOut(f, d, timeoutSlack)
		case reports[i].GetReleaseTask() != nil:
			if !s.timeOut(f, d, earlyTimer(d)) && v.countRelease(d.task, sess.slots) > maxReleases {
				s.Fail(fsm.Grant{Session: sess.id, Fence: f, Task: d.task}, &fsmpb.Error{Type: "fanfold.Released", Message: fmt.Sprintf(
					"the worker released the task more than %d times; it should report an error for a task that it cannot run", maxReleases)}, false)
			}
			delete(v.deliveries, f) // a repeated request must not count again
		}
		d.timeout = 0
	}
	if closing {
		for _, f := range slices.SortedFunc(maps.Keys(v.deliveries), fsm.Fence.Compare) {
			s.timeOut(f, v.deliveries[f], earlyTimer(v.deliveries[f]))
		}
	}
}

// earlyTimer is the slack for a worker that stops an attempt at its timeout. It is negative,
// because the worker's timer may be coarse or fast.
func earlyTimer(d *sentAttempt) time.Duration { return -d.timeout / 50 }

func (v *supervision) countRelease(task fsm.TaskRef, slots int) int {
	if v.releases == nil || v.releases[task] == 0 && len(v.releases) >= slots+maxReleasedTasks {
		v.releases = make(map[fsm.TaskRef]int)
	}
	v.releases[task]++
	return v.releases[task]
}

// timeOut fails an attempt if it has exceeded its timeout by slack, and reports whether it has. The
// attempt keeps its slot until the worker reports it.
func (s *Stream) timeOut(f fsm.Fence, d *sentAttempt, slack time.Duration) bool {
	if d.timeout == 0 || s.e.mono()-d.sent < d.timeout+slack {
		return false
	}
	s.e.enqueue(s.namespace(), &fsmpb.Command{Kind: &fsmpb.Command_FailTask{FailTask: &fsmpb.FailTask{
		Session: s.Session(), Fence: f.Proto(), Task: d.task.Proto(), Timeout: true, Stuck: s.e.cfg.Machine.Version() >= fsm.VersionAnnounce,
		Error: &fsmpb.Error{Type: "fanfold.Timeout", Message: fmt.Sprintf("the attempt exceeded its timeout of %v", d.timeout)},
	}}})
	d.timeout = 0
	return true
}
