package sdk

import (
	"context"
	"time"

	"connectrpc.com/connect"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// On a slow link, heartbeats wait behind large results on the stream. The lease would run out, which
// stops the tasks that must not overlap, and starts the upload again on another stream. So the
// worker sends heartbeats in requests of their own, for as long as the stream delivers messages.

// maxSlowUpload limits that time, because keep-alive messages do not prove that the upload advances.
const maxSlowUpload = 5 * time.Minute

// slowUpload is the state of those heartbeats. Guarded by session.mu.
type slowUpload struct {
	since   time.Time // of the first one after the stream's latest answer, or zero
	beating bool      // one is unanswered
}

// outlastUpload sends such a heartbeat if one is due. m has just arrived on the link's stream, and
// its assignments already belong to their attempts.
func (s *session) outlastUpload(l *workLink, m *apiv1.WorkResponse) {
	s.mu.Lock()
	defer s.mu.Unlock()
	u := &l.upload
	isAnswer := m.Heartbeat || len(m.Acks) > 0
	if isAnswer {
		u.since = time.Time{}
	}
	// The stream's own heartbeat is late once two fifths of the lease have passed. An empty message
	// hints at a full link sooner, where even a new connection takes seconds.
	dueAfter := s.ttl * 2 / 5
	if !isAnswer && len(m.Assignments)+len(m.Revokes) == 0 {
		dueAfter = s.ttl / 5
	}
	isDue := time.Until(s.leaseUntil) < s.ttl-dueAfter
	// After a stall or a pause, only the stream can show that its assignments are current.
	if !isDue || u.beating || s.unconfirmed() || s.unansweredBytes() < largeReport {
		return
	}
	if u.since.IsZero() {
		u.since = time.Now()
	}
	waited := time.Since(u.since)
	if waited > maxSlowUpload {
		return
	}
	if waited > s.beat && s.worker.client.transferWarnings.isDue() {
		s.log.Warn("the upload of a large value is slow; other results wait behind it, and their tasks' timeouts " +
			"keep running: lower the worker's concurrency, or return less")
	}
	u.beating = true
	go s.beatBeside(l, s.ttl, &apiv1.SendWorkRequest{
		Session: s.id, Namespace: s.worker.client.cfg.Namespace,
		Work: &apiv1.WorkRequest{Heartbeat: true}, Held: s.held(),
	})
}

// unansweredBytes returns the size of the unacknowledged reports and journal writes.
// Precondition: mu is held.
func (s *session) unansweredBytes() (size int) {
	for _, r := range s.reports {
		size += r.SizeVT()
	}
	for _, w := range s.journals.all {
		size += w.msg.SizeVT()
	}
	return size
}

// beatBeside sends one heartbeat beside the stream. After a failure, the next message causes another.
func (s *session) beatBeside(l *workLink, limit time.Duration, q *apiv1.SendWorkRequest) {
	ctx, cancel := context.WithTimeout(l.ctx, limit)
	defer cancel()
	sent := time.Now()
	res, err := l.api.SendWork(ctx, connect.NewRequest(q))
	if err == nil {
		// The response overtakes the stream's revocations, so it repeats them.
		s.receive(&apiv1.WorkResponse{Revokes: res.Msg.Revokes})
		s.polled(nil, sent)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	l.upload.beating = false
}
