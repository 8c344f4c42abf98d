package worker

import (
	"cmp"
	"context"
	"time"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/internal/conn"
)

// On a slow link, heartbeats wait behind large results. The lease would run out, which stops the
// tasks that must not overlap. So the worker sends heartbeats beside its link, in requests of their own.

const (
	// maxSlowUpload limits that time, because nothing proves that the upload advances.
	maxSlowUpload = 5 * time.Minute
	// checksPerTTL is how often the worker looks for such an upload while reports are unanswered.
	checksPerTTL = 15
	// sideBeatsPerTTL is the pace of those heartbeats. They do not wait for each other: a full link
	// loses packets, and TCP then takes longer than the lease to repeat one.
	sideBeatsPerTTL = 8
	// connectionLasts is how long the connection of such a heartbeat is assumed. A proxy closes an
	// unused one after about a minute.
	connectionLasts = 30 * time.Second
	// maxHold is how long a message waits for that connection, which a proxy may have given to a
	// frozen node.
	maxHold = time.Second
)

// slowUpload is the state of those requests. Guarded by session.mu.
type slowUpload struct {
	watched  bool      // a check is pending
	heard    bool      // the link has delivered a message since the last check
	heardAt  time.Time // of the last check that found heard set
	since    time.Time // of the first check that found large reports after the link's last answer, or zero
	lastBeat time.Time // to the current node
	// beatEnded is closed when that heartbeat has been answered, or has failed.
	beatEnded chan struct{}
}

// note is called for each message of the link. It reads no clock, because it is on every task's path.
func (u *slowUpload) note(m *apiv1.WorkResponse) {
	u.heard = true
	if m.Heartbeat || len(m.Acks) > 0 {
		u.since = time.Time{}
	}
}

// watchUpload is called when a message has taken reports or journal writes of that size. The first
// heartbeat starts with a large one. If that heartbeat probably needs a new connection, the message
// must wait for it: on a full link, a TLS handshake can outlast the lease.
// Precondition: mu is held.
func (s *session) watchUpload(size int) {
	if size == 0 || s.link == nil {
		return
	}
	s.scheduleCheck()
	if size < largeReport || !s.isSideBeatDue() {
		return
	}
	previous := s.slow.lastBeat
	s.checkUpload()
	if s.slow.lastBeat.Sub(previous) > connectionLasts {
		s.link.firstBeat = s.slow.beatEnded
	}
}

// awaitFirstBeat delays a message for which watchUpload has asked that.
func (s *session) awaitFirstBeat(l *workLink, m *apiv1.WorkRequest) {
	ended := l.firstBeat
	l.firstBeat = nil
	if ended == nil || m.Goodbye {
		return
	}
	select {
	case <-ended:
	case <-l.ctx.Done():
	case <-time.After(min(s.ttl/checksPerTTL, maxHold)):
	}
}

// Precondition: mu is held.
func (s *session) scheduleCheck() {
	if s.slow.watched {
		return
	}
	s.slow.watched = true
	time.AfterFunc(s.ttl/checksPerTTL, func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.slow.watched = false
		s.checkUpload()
	})
}

// Precondition: mu is held.
func (s *session) isSideBeatDue() bool { return time.Since(s.slow.lastBeat) >= s.ttl/sideBeatsPerTTL }

// checkUpload sends the requests that are due. Precondition: mu is held.
func (s *session) checkUpload() {
	u, now := &s.slow, time.Now()
	if u.heard {
		u.heard, u.heardAt = false, now
	}
	s.forgetArrivedLogs()
	parts, size := s.unansweredParts()
	// The next link sends the reports again, and thereby resumes the checks.
	isCutOff := !s.connected && s.leaseOver()
	if size < largeReport || isCutOff || s.life.Err() != nil {
		u.since = time.Time{}
		return
	}
	s.scheduleCheck()
	u.since = cmp.Or(u.since, now)
	waited := now.Sub(u.since)
	// The assignments on a stream that has stalled may be out of date, so its lease must end.
	isStalled := !s.link.polling && now.Sub(u.heardAt) > s.ttl
	if isStalled || s.leaseOver() || waited > maxSlowUpload {
		return
	}
	if s.isSideBeatDue() {
		u.lastBeat = now
		u.beatEnded = make(chan struct{})
		go s.beatBeside(2*s.ttl, u.beatEnded) // it may first wait a TTL for a connection
	}
	if waited >= s.ttl/checksPerTTL && !s.link.polling {
		s.sendCopies(parts)
	}
}

// sendBeside makes one request by the route of the latest link, which may end meanwhile.
func (s *session) sendBeside(
	ctx context.Context, limit time.Duration, m *apiv1.WorkRequest,
) (*apiv1.WorkResponse, error) {
	s.mu.Lock()
	api, q := s.link.api, s.request(m)
	if m.Heartbeat {
		q.Held = s.held()
	}
	s.mu.Unlock()
	ctx, cancel := conn.Patiently(ctx, limit)
	defer cancel()
	res, err := api.SendWork(ctx, q)
	if err != nil {
		return nil, err
	}
	return res, nil
}

// beatBeside sends one heartbeat. It ends no stall, because it says nothing about the link's messages.
func (s *session) beatBeside(limit time.Duration, ended chan<- struct{}) {
	defer close(ended)
	began := time.Now()
	ctx, sent := conn.WithSendTime(s.life)
	res, err := s.sendBeside(ctx, limit, &apiv1.WorkRequest{Heartbeat: true})
	if err != nil {
		return
	}
	client := s.client
	client.Router().NoteDelay(time.Since(began))
	s.mu.Lock()
	defer s.mu.Unlock()
	// The response overtakes the link's revocations, so it repeats them.
	s.apply(&apiv1.WorkResponse{Revokes: res.Revokes})
	s.extend(sent())
	if since := s.slow.since; !since.IsZero() && time.Since(since) > s.ttl/2 && client.IsTransferWarningDue() {
		s.log.Warn("the upload of a large value is slow; other large results wait behind it, and their tasks' " +
			"timeouts keep running: lower the worker's concurrency, or return less; if its lease runs out, lengthen it")
	}
}

// messagePart is a report or a journal write.
type messagePart struct {
	report *apiv1.Report
	write  *apiv1.JournalWrite
}

func (p messagePart) size() int { return p.report.SizeVT() + p.write.SizeVT() }

func (p messagePart) fence() fence { return fenceOf(cmp.Or(p.report.GetFence(), p.write.GetFence())) }

// isUnanswered reports whether the part still waits for its acknowledgment. Precondition: mu is held.
func (s *session) isUnanswered(p messagePart) bool {
	if p.write != nil {
		w := s.journals.all[p.fence()]
		return w != nil && w.msg == p.write
	}
	return p.report != nil && s.reports[p.fence()] == p.report
}

// unansweredParts returns the unacknowledged parts and their size, without those that a proxy rejects.
// Precondition: mu is held.
func (s *session) unansweredParts() (all []messagePart, size int) {
	for f, r := range s.reports {
		if s.oversized[f].report != r {
			all = append(all, messagePart{report: r})
		}
	}
	for f, w := range s.journals.all {
		if s.oversized[f].write != w.msg {
			all = append(all, messagePart{write: w.msg})
		}
	}
	for _, p := range all {
		size += p.size()
	}
	return all, size
}
