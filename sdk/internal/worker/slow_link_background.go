package worker

import (
	"cmp"
	"context"
	"slices"
	"time"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/wire"
	"github.com/fanfold/fanfold/sdk/internal/conn"
)

// A polling worker's requests have short timeouts, so that a frozen node holds up no report. On a
// slow link, a large report would never meet them. So when its tries have timed out, it is uploaded
// in the background, where nothing small waits behind it. It gets one patient request. That one may
// be lost, so short duplicates follow at growing intervals.

const (
	shortTries     = 3               // see needsMoreTries
	patientTimeout = 2 * time.Minute // a node waits no longer for the body of a request
	// An upload that takes longer shows a slow link. It is also the first interval.
	quickRequest = time.Second
	// The cluster repeats a task that is not reported 20 s after its timeout.
	maxDuplicateInterval = 15 * time.Second
)

// backgroundUpload belongs to the session, because a full link can break one workLink after
// another. Guarded by session.mu.
type backgroundUpload struct {
	queue    []queuedPart  // the first is under way
	lastTook time.Duration // of the request that delivered the previous part; 0 before the first
	// cancelFirst ends the requests for the first part.
	cancelFirst context.CancelFunc
}

type queuedPart struct {
	messagePart
	log *apiv1.TaskLog // of a report; may be nil
}

// hasLargePart reports whether a background upload could take something from m. It takes nothing
// from a goodbye, which would end the session first.
func hasLargePart(m *apiv1.WorkRequest) bool {
	isLargeReport := func(r *apiv1.Report) bool { return r.SizeVT() >= largeReport }
	isLargeWrite := func(w *apiv1.JournalWrite) bool { return w.SizeVT() >= largeReport }
	hasOne := slices.ContainsFunc(m.Reports, isLargeReport) || slices.ContainsFunc(m.JournalWrites, isLargeWrite)
	return hasOne && !m.Goodbye
}

// needsMoreTries reports whether a large message that began at that time gets more than shortTries.
// They help against a frozen node. But on a slow link, they would waste most of a drain.
func (sl *slowLink) needsMoreTries(began time.Time) bool {
	return sl.session.client.Router().SuspectsNode(began) && !sl.session.shutdown.isStopping()
}

// startBackgroundUpload takes the large parts out of a message that has timed out.
func (sl *slowLink) startBackgroundUpload(m *apiv1.WorkRequest) {
	s := sl.session
	s.mu.Lock()
	defer s.mu.Unlock()
	if sl.background == nil {
		sl.background = &backgroundUpload{cancelFirst: func() {}}
		go sl.uploadAll(sl.background)
	}
	sl.takeLargeParts(m, true)
}

// joinBackgroundUpload takes the parts out of a new message that are already queued. While the link
// is slow, it takes the other large ones too.
func (sl *slowLink) joinBackgroundUpload(m *apiv1.WorkRequest) {
	s := sl.session
	s.mu.Lock()
	defer s.mu.Unlock()
	if b := sl.background; b != nil {
		sl.takeLargeParts(m, b.lastTook == 0 || b.lastTook > quickRequest)
	}
}

// Precondition: mu is held, and there is a background upload.
func (sl *slowLink) takeLargeParts(m *apiv1.WorkRequest, takesNew bool) {
	sl.replaceRevokedReports(m)
	b := sl.background
	take := func(p messagePart) bool {
		isQueued := slices.ContainsFunc(b.queue, func(q queuedPart) bool { return q.messagePart == p })
		if !isQueued && (!takesNew || p.size() < largeReport) {
			return false
		}
		next := queuedPart{messagePart: p}
		if i := slices.Index(m.Logs, sl.session.reports.finalLogs[p.fence()]); i >= 0 && p.report != nil {
			next.log = m.Logs[i]
			m.Logs = slices.Concat(m.Logs[:i], m.Logs[i+1:])
		}
		if !isQueued {
			b.queue = append(b.queue, next)
		}
		return true
	}
	takeReport := func(r *apiv1.Report) bool { return take(messagePart{report: r}) }
	takeWrite := func(w *apiv1.JournalWrite) bool { return take(messagePart{write: w}) }
	m.Reports = slices.DeleteFunc(m.Reports, takeReport)
	m.JournalWrites = slices.DeleteFunc(m.JournalWrites, takeWrite)
}

// endBackgroundUpload drops the queue, if there is one. Precondition: mu is held.
func (sl *slowLink) endBackgroundUpload() {
	if sl.background == nil {
		return
	}
	sl.background.cancelFirst()
	sl.background = nil
	sl.session.sender.wakeUp() // a goodbye may be waiting
}

// uploadAll runs until the background upload has ended.
func (sl *slowLink) uploadAll(b *backgroundUpload) {
	s := sl.session
	s.mu.Lock()
	defer s.mu.Unlock()
	for sl.background == b && len(b.queue) > 0 {
		p, began := b.queue[0], time.Now()
		interval := min(max(b.lastTook, quickRequest), maxDuplicateInterval)
		ctx, cancel := context.WithCancel(s.life)
		b.cancelFirst = cancel
		s.mu.Unlock()
		answer, err := sl.upload(ctx, p.message(), interval)
		cancel() // the other requests are no longer needed
		s.mu.Lock()
		switch {
		case sl.background != b:
		case len(b.queue) == 0 || b.queue[0] != p: // its attempt was revoked
		case err == nil:
			b.queue = b.queue[1:]
			b.lastTook = max(answer.took, time.Nanosecond)
			sl.note(answer.response)
			s.apply(answer.response)
		case time.Since(began) >= patientTimeout: // the others may pass
			b.queue = append(b.queue[1:], p)
		default:
			sl.requeue(b.queue)
			b.queue = nil
		}
	}
	if sl.background == b {
		sl.endBackgroundUpload()
	}
}

func (p queuedPart) message() *apiv1.WorkRequest {
	if p.write != nil {
		return &apiv1.WorkRequest{JournalWrites: []*apiv1.JournalWrite{p.write}}
	}
	m := &apiv1.WorkRequest{Reports: []*apiv1.Report{p.report}}
	if p.log != nil {
		m.Logs = []*apiv1.TaskLog{p.log}
	}
	return m
}

// requeue gives parts back to the link, which knows what to do about an error. Precondition: mu is
// held.
func (sl *slowLink) requeue(parts []queuedPart) {
	s := sl.session
	for _, p := range parts {
		if p.write != nil {
			s.journal.waiting = append(s.journal.waiting, p.write)
		} else {
			s.reports.waiting = append(s.reports.waiting, p.report)
		}
	}
}

// uploadAnswer is the response to one request of an upload. Its duration leaves out the requests
// that were lost before it, which say nothing about the link's speed.
type uploadAnswer struct {
	response *apiv1.WorkResponse
	took     time.Duration
}

// upload returns the first answer to the patient request or a duplicate, or the patient request's
// error. The other requests continue until the caller ends ctx.
func (sl *slowLink) upload(ctx context.Context, m *apiv1.WorkRequest, interval time.Duration) (uploadAnswer, error) {
	answered, failed := make(chan uploadAnswer), make(chan error, 1)
	send := func(limit time.Duration) error {
		sent := time.Now()
		res, err := sl.sendBeside(ctx, limit, m)
		if err != nil {
			return err
		}
		select {
		case answered <- uploadAnswer{res, time.Since(sent)}:
		case <-ctx.Done():
		}
		return nil
	}
	go func() { failed <- send(patientTimeout) }()
	client := sl.session.client
	for began := time.Now(); ; {
		select {
		case answer := <-answered:
			return answer, nil
		case err := <-failed:
			return uploadAnswer{}, cmp.Or(err, ctx.Err())
		case <-time.After(interval):
		}
		interval = min(2*interval, maxDuplicateInterval)
		client.NoteRetriedUpload(began, wire.ErrSilent)
		if !client.Router().IsLinkFull() { // otherwise the patient request is under way
			go send(min(interval, conn.TryTimeout))
		}
	}
}

// The leader rejects the report of a revoked attempt. On a slow link, the results behind a large
// one could time out meanwhile. So a polling worker sends a release instead. A stream cannot take
// back what it has written.

// noteRevokedReport is called when the leader has revoked an attempt. Precondition: mu is held.
func (sl *slowLink) noteRevokedReport(f fence) {
	r := sl.session.reports.all[f]
	// In a report of several items, the others may still count.
	if len(r.GetResult().GetInline()) < largeReport || r.Items != nil {
		return
	}
	sl.revokedReports[f] = r
	b := sl.background
	if b == nil {
		return
	}
	i := slices.IndexFunc(b.queue, func(q queuedPart) bool { return q.report == r })
	if i < 0 {
		return
	}
	if i == 0 {
		b.cancelFirst()
	}
	b.queue = slices.Delete(b.queue, i, i+1)
	sl.session.reports.post(f, lostLease(r.Fence, r.Task))
}

// replaceRevokedReports turns those of m into releases, and reports whether there were any.
// Precondition: mu is held.
func (sl *slowLink) replaceRevokedReports(m *apiv1.WorkRequest) (found bool) {
	for i, r := range m.Reports {
		if f := fenceOf(r.Fence); sl.revokedReports[f] == r {
			m.Reports[i] = lostLease(r.Fence, r.Task)
			sl.session.reports.all[f] = m.Reports[i]
			found = true
		}
	}
	return found
}
