package sdk

import (
	"context"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// A handler that awaits another job keeps its slot, which that job may need. The worker reports
// such waits as progress, so that an explanation can point out the deadlock.

// awaiting tells the cluster that the handler, if ctx is a handler's, is blocked on a job. The
// returned function ends that.
func awaiting(ctx context.Context, job string) (done func()) {
	a, ok := ctx.Value(attemptKey{}).(*attempt)
	if !ok {
		return func() {}
	}
	a.session.setAwaited(a, job, true)
	return func() { a.session.setAwaited(a, job, false) }
}

func (s *session) setAwaited(a *attempt, job string, waits bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if waits {
		a.awaits++
	} else {
		a.awaits--
	}
	if !s.runs(a) || !waits && a.awaits > 0 {
		return
	}
	p := &apiv1.Progress{Fence: a.fence.proto(), Done: a.progress.GetDone(), Total: a.progress.GetTotal(), Note: a.progress.GetNote()}
	if waits {
		p.Awaiting = job
	}
	s.progress[a.fence], a.progress = p, p
	s.flushSoon()
}
