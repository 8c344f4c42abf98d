package worker

import (
	"slices"

	"github.com/oklog/ulid/v2"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/wire"
)

// A proxy with a low body limit can reject a single report or journal write. The work is done, so
// the worker uploads its values in pieces. If it is still too large, the limit may be raised, so the
// worker sets it aside and sends the others. Each heartbeat tries only the smallest, because a proxy
// may block a client that causes many errors.

// oversizedParts holds what is set aside, by attempt.
type oversizedParts struct {
	session *session
	all     map[fence]oversized
}

// oversized is a report or a journal write that is set aside until it is answered.
type oversized struct {
	report *apiv1.Report
	write  *apiv1.JournalWrite
	size   int
}

// setAside takes the only report or journal write out of a message that is too large. A report
// of several items is queued again as one report for each.
func (op *oversizedParts) setAside(m *apiv1.WorkRequest) {
	s := op.session
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, w := range m.JournalWrites {
		f := fenceOf(w.Fence)
		switch pending := s.journal.all[f]; {
		case pending == nil || pending.msg != w:
		case sizeOfLargeValues(w) > 0 && s.uploader.all[f] == nil:
			s.journal.upload(pending)
		default:
			op.all[f] = oversized{write: w, size: w.SizeVT()}
			op.warn(w.Task)
		}
	}
	for _, r := range m.Reports {
		op.setReportAside(r)
	}
	m.Reports, m.JournalWrites = nil, nil
}

// Precondition: mu is held.
func (op *oversizedParts) setReportAside(r *apiv1.Report) {
	s := op.session
	f := fenceOf(r.Fence)
	if s.reports.all[f] != r {
		return
	}
	delete(s.reports.finalLogs, f) // they went ahead of the report
	if r.Items != nil {
		delete(s.reports.all, f)
		s.uploader.forget(f)
		s.reports.split(r)
		return
	}
	if len(r.GetResult().GetInline()) > smallValue && s.uploader.all[f] == nil {
		s.reports.upload(f, r)
		return
	}
	op.all[f] = oversized{report: r, size: r.SizeVT()}
	op.warn(r.Task)
}

// Without this warning, the job would seem to hang in its task.
func (op *oversizedParts) warn(task *apiv1.Task) {
	if !op.session.client.IsTransferWarningDue() {
		return
	}
	op.session.log.Warn("a result cannot be delivered; still retrying",
		"job", jobOfTask(task), "error", wire.ErrBodyTooLarge)
}

// warnOfWrites is for a drain that ends before they could be sent.
func (op *oversizedParts) warnOfWrites() {
	s := op.session
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, o := range op.all {
		if o.write != nil {
			s.journal.warnOfUnrecorded(o.write)
		}
	}
}

func jobOfTask(task *apiv1.Task) string {
	var job ulid.ULID
	copy(job[:], task.GetJob())
	return job.String()
}

// retry queues the smallest of what was set aside. Precondition: mu is held.
func (op *oversizedParts) retry() {
	s := op.session
	var next oversized
	for _, o := range op.all {
		if next.size == 0 || o.size < next.size {
			next = o
		}
	}
	switch q := &s.journal; {
	case next.report != nil && !slices.Contains(s.reports.waiting, next.report):
		s.reports.waiting = append(s.reports.waiting, next.report)
	case next.write != nil && !slices.Contains(q.waiting, next.write):
		q.waiting = append(q.waiting, next.write)
	}
}

// noteAnswered tries the next one at once if the answered one had been set aside. Precondition: mu
// is held.
func (op *oversizedParts) noteAnswered(ack *apiv1.Ack) {
	f := fenceOf(ack.Fence)
	if o, ok := op.all[f]; ok && o.write.GetSequence() == ack.JournalWrite {
		delete(op.all, f)
		op.retry()
		op.session.sender.wakeUp()
	}
}

// drop frees the slot of a revoked attempt. Its work has run, so it ends like one whose
// upload was given up. Precondition: mu is held.
func (op *oversizedParts) drop(f fence) {
	o := op.all[f]
	delete(op.all, f)
	switch {
	case o.report != nil:
		op.session.reports.post(f, lostLease(o.report.Fence, o.report.Task))
	case o.write != nil:
		op.session.journal.giveUp(o.write)
	}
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
