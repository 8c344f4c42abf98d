package sdk

import (
	"slices"

	"github.com/oklog/ulid/v2"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/wire"
)

// A proxy with a low body limit can reject a single report. The work is done, and the limit may be
// raised, so the worker sets that report aside and sends the others. Each heartbeat tries only one
// such report, because a proxy may block a client that causes many errors.

// setAside takes the only report or journal write out of a message that is too large.
func (s *session) setAside(m *apiv1.WorkRequest) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, w := range m.JournalWrites {
		s.acknowledge(&apiv1.Ack{Fence: w.Fence, JournalWrite: w.Sequence, Code: "OVERLOADED"})
		s.warnOversized(w.Task)
	}
	for _, r := range m.Reports {
		s.setReportAside(r)
	}
	m.Reports, m.JournalWrites = nil, nil
}

// Precondition: mu is held.
func (s *session) setReportAside(r *apiv1.Report) {
	f := fenceOf(r.Fence)
	if s.reports[f] != r {
		return
	}
	delete(s.finalLogs, f) // they went ahead of the report
	if r.Items != nil {
		delete(s.reports, f)
		s.splitReport(r)
		return
	}
	if !slices.Contains(s.oversized, r) {
		s.oversized = append(s.oversized, r)
	}
	s.warnOversized(r.Task)
}

// Without this warning, the job would seem to hang in its task.
func (s *session) warnOversized(task *apiv1.Task) {
	if !s.worker.client.transferWarnings.isDue() {
		return
	}
	var job ulid.ULID
	copy(job[:], task.GetJob())
	s.log.Warn("a result cannot be delivered; still retrying", "job", job.String(), "error", wire.ErrBodyTooLarge)
}

// retryOversized queues the report that has waited longest. Precondition: mu is held.
func (s *session) retryOversized() {
	if len(s.oversized) == 0 {
		return
	}
	next := s.oversized[0]
	s.oversized = append(s.oversized[1:], next)
	s.waiting = append(s.waiting, next)
}

// resumeOversized queues the other reports that were set aside, if the answered one was among them.
// Precondition: mu is held.
func (s *session) resumeOversized(answered *apiv1.Report) {
	at := slices.Index(s.oversized, answered)
	if at < 0 {
		return
	}
	s.waiting = append(s.waiting, slices.Delete(s.oversized, at, at+1)...)
	s.oversized = nil
	s.wakeUp()
}

// divideLog returns a log that is too large as smaller ones. A single line is dropped.
func divideLog(l *apiv1.TaskLog) []*apiv1.TaskLog {
	first := &apiv1.TaskLog{Fence: l.Fence, Task: l.Task, Dropped: l.Dropped}
	if len(l.Lines) == 1 {
		first.Dropped++
		return []*apiv1.TaskLog{first}
	}
	half := len(l.Lines) / 2
	first.Lines = l.Lines[:half]
	return []*apiv1.TaskLog{first, {Fence: l.Fence, Task: l.Task, Lines: l.Lines[half:]}}
}
