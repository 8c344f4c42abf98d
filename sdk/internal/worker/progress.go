package worker

import (
	"context"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// Heartbeat resends the attempt's progress, or an empty one, if it has a heartbeat timeout.
func (a *Attempt) Heartbeat() {
	if a.msg.HeartbeatMs == 0 {
		return
	}
	s := a.session
	s.mu.Lock()
	defer s.mu.Unlock()
	if a.progress == nil {
		a.progress = &apiv1.Progress{Fence: a.fence.proto()}
	}
	if s.runs(a) {
		a.queueProgress(a.progress)
	}
}

// A handler that awaits another job keeps its slot, which that job may need. The worker reports
// such waits as progress, so that an explanation can point out the deadlock.

// Awaiting tells the cluster that the handler, if ctx is a handler's, is blocked on a job. The
// returned function ends that.
func Awaiting(ctx context.Context, job string) (done func()) {
	a, ok := Find(ctx)
	if !ok {
		return func() {}
	}
	a.setAwaited(job, true)
	return func() { a.setAwaited(job, false) }
}

func (a *Attempt) setAwaited(job string, waits bool) {
	s := a.session
	s.mu.Lock()
	defer s.mu.Unlock()
	if waits {
		a.awaits++
	} else {
		a.awaits--
	}
	if !s.runs(a) || (!waits && a.awaits > 0) {
		return
	}
	p := a.copyProgress()
	p.Awaiting = ""
	if waits {
		p.Awaiting = job
	}
	a.queueProgress(p)
}

// copyProgress returns the latest report for a change, since the stream may be encoding the
// original. Precondition: session.mu is held.
func (a *Attempt) copyProgress() *apiv1.Progress {
	p := a.progress
	return &apiv1.Progress{Fence: a.fence.proto(), Done: p.GetDone(), Total: p.GetTotal(), Note: p.GetNote(), Awaiting: p.GetAwaiting(), Step: p.GetStep()}
}

// SetProgress is sdk.Progress.
func (a *Attempt) SetProgress(done, total uint64, note string) {
	p := &apiv1.Progress{Fence: a.fence.proto(), Done: done, Total: total, Note: note}
	s := a.session
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.runs(a) {
		p.Awaiting, p.Step = a.progress.GetAwaiting(), a.progress.GetStep()
		a.queueProgress(p)
	}
}

// queueProgress makes p the latest report, and sends it soon. Precondition: mu is held.
func (a *Attempt) queueProgress(p *apiv1.Progress) {
	a.progress = p
	a.session.sender.progress[a.fence] = p
	a.session.sender.flushSoon()
}
