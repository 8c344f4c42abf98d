package worker

import (
	"time"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/internal/sdkerr"
)

// A worker whose lease has run out cannot tell whether the cluster is down, and will keep its
// leases for it, or is only out of its reach, and has given its tasks to others. Most tasks may run
// twice, so they continue. Those that must not overlap with their successors stop.

// exclusive reports whether the attempt must not overlap. Precondition: mu is held.
func (a *Attempt) exclusive() bool { return !a.msg.MayOverlap || a.compensated }

// renew extends the lease from the send time of an acknowledged message. Precondition: mu is held.
func (s *session) renew(sent time.Time) {
	s.leaseUntil = sent.Add(s.ttl)
	s.noteChange()
	left := time.Until(s.leaseUntil)
	if s.lease == nil {
		s.lease = time.AfterFunc(left, s.expire)
		return
	}
	s.lease.Reset(left)
}

// extend is like renew, for a response that a later one may have overtaken. Precondition: mu is held.
func (s *session) extend(sent time.Time) {
	if sent.Add(s.ttl).After(s.leaseUntil) {
		s.renew(sent)
	}
}

// leaseOver reports whether the lease has run out. Precondition: mu is held.
func (s *session) leaseOver() bool { return !s.beatsPaused && !time.Now().Before(s.leaseUntil) }

// expire runs when the lease runs out.
func (s *session) expire() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.leaseOver() {
		return
	}
	s.releaseAllUnstarted()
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

// lostLease returns the report for an attempt whose handler has started, and that the worker gives
// up because it could not reach the cluster.
func lostLease(f *apiv1.Fence, t *apiv1.Task) *apiv1.Report {
	r := released(f, t)
	r.LeaseLost = true
	return r
}

// IsExclusive reports whether the worker stops the attempt when it cannot renew its lease.
func (a *Attempt) IsExclusive() bool {
	a.session.mu.Lock()
	defer a.session.mu.Unlock()
	return a.exclusive()
}
