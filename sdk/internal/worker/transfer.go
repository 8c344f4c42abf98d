package worker

import (
	"cmp"
	"context"
	"errors"
	"time"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/wire"
)

// keepUpload keeps an uploaded result until its report is acknowledged. The cluster deletes an
// upload that no report has claimed for an hour, and an outage may last longer.
func (s *session) keepUpload(a *Attempt, result []byte) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.runs(a) {
		s.uploads[a.fence] = result
	}
}

// uploadAgain replaces a report whose upload has expired. The old one stays in reports meanwhile,
// so that the attempt counts as held.
func (s *session) uploadAgain(old *apiv1.Report, result []byte) {
	wanted := func() bool { return s.life.Err() == nil }
	value, err := s.client.Upload(s.life, result, wanted)
	for errors.Is(err, context.DeadlineExceeded) && wanted() {
		value, err = s.client.Upload(s.life, result, wanted)
	}
	r := lostLease(old.Fence, old.Task)
	if err == nil {
		r = &apiv1.Report{Fence: old.Fence, Task: old.Task, Outcome: &apiv1.Report_Result{Result: value}}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if f := fenceOf(old.Fence); s.reports[f] == old {
		delete(s.uploads, f)
		s.post(f, r)
	}
}

// noteResentReports is called for each new link. A large report that outlives one link after another
// cannot pass, although the leader is within reach. Precondition: mu is held.
func (s *session) noteResentReports() {
	earlier := s.resentSince
	s.resentSince = map[fence]time.Time{}
	for f, r := range s.reports {
		isSetAside := s.oversized[f].report == r // that has its own warning
		if r.SizeVT() < largeReport || isSetAside {
			continue
		}
		s.resentSince[f] = cmp.Or(earlier[f], time.Now())
		s.client.NoteRetriedUpload(s.resentSince[f], wire.ErrSilent)
	}
}

// noteAbandonedTransfer warns about a task that the worker gives back, since the cluster counts no
// failure for it.
func (a *Attempt) noteAbandonedTransfer(err error) {
	if !a.interrupted() && a.session.client.IsTransferWarningDue() {
		a.session.log.Warn("a large input or result cannot be transferred, so its task will run again",
			"job", a.msg.Job, "task", a.msg.Kind, "error", err)
	}
}

// pauseAfterRejection spaces the tries of a transfer that is rejected at once, as by a proxy without a
// route for it. It returns false if ctx ends first.
func pauseAfterRejection(ctx context.Context) bool {
	select {
	case <-time.After(rejectionPause):
		return true
	case <-ctx.Done():
		return false
	}
}

const (
	rejectionPause = 2 * time.Second
	largeReport    = 32 << 10 // a smaller one passes any link on which the worker can connect
)
