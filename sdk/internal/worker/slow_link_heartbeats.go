package worker

import (
	"cmp"
	"time"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/internal/conn"
)

// On a slow link, heartbeats wait behind large results. The lease would run out, which stops the
// tasks that must not overlap. So the worker sends heartbeats beside its link, in requests of their
// own.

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

// sideBeats is the state of those requests. Guarded by session.mu.
type sideBeats struct {
	watched  bool      // a check is pending
	heard    bool      // the link has delivered a message since the last check
	heardAt  time.Time // of the last check that found heard set
	since    time.Time // of the first check that found large reports after the link's last answer, or zero
	lastBeat time.Time // to the current node
	// beatEnded is closed when that heartbeat has been answered, or has failed.
	beatEnded chan struct{}
}

// note is called for each message of the link. It reads no clock, because it is on every task's
// path.
func (sl *slowLink) note(m *apiv1.WorkResponse) {
	sl.beats.heard = true
	if m.Heartbeat || len(m.Acks) > 0 {
		sl.beats.since = time.Time{}
	}
}

// watchUpload is called when a message has taken reports or journal writes of that size. The first
// heartbeat starts with a large one. If that heartbeat probably needs a new connection, the message
// must wait for it: on a full link, a TLS handshake can outlast the lease.
// Precondition: mu is held.
func (sl *slowLink) watchUpload(size int) {
	if size == 0 || sl.session.link == nil {
		return
	}
	sl.scheduleCheck()
	if size < largeReport || !sl.isSideBeatDue() {
		return
	}
	previous := sl.beats.lastBeat
	sl.checkUpload()
	if sl.beats.lastBeat.Sub(previous) > connectionLasts {
		sl.session.link.firstBeat = sl.beats.beatEnded
	}
}

// awaitFirstBeat delays a message for which watchUpload has asked that.
func (sl *slowLink) awaitFirstBeat(l *workLink, m *apiv1.WorkRequest) {
	ended := l.firstBeat
	l.firstBeat = nil
	if ended == nil || m.Goodbye {
		return
	}
	select {
	case <-ended:
	case <-l.ctx.Done():
	case <-time.After(min(sl.session.lease.ttl/checksPerTTL, maxHold)):
	}
}

// Precondition: mu is held.
func (sl *slowLink) scheduleCheck() {
	s := sl.session
	if sl.beats.watched {
		return
	}
	sl.beats.watched = true
	time.AfterFunc(s.lease.ttl/checksPerTTL, func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		sl.beats.watched = false
		sl.checkUpload()
	})
}

// Precondition: mu is held.
func (sl *slowLink) isSideBeatDue() bool {
	return time.Since(sl.beats.lastBeat) >= sl.session.lease.ttl/sideBeatsPerTTL
}

// checkUpload sends the requests that are due. Precondition: mu is held.
func (sl *slowLink) checkUpload() {
	s := sl.session
	u, now := &sl.beats, time.Now()
	if u.heard {
		u.heard, u.heardAt = false, now
	}
	sl.forgetArrivedLogs()
	parts, size := sl.unansweredParts()
	// The next link sends the reports again, and thereby resumes the checks.
	isCutOff := !s.connected && s.lease.isOver()
	if size < largeReport || isCutOff || s.life.Err() != nil {
		u.since = time.Time{}
		return
	}
	sl.scheduleCheck()
	u.since = cmp.Or(u.since, now)
	waited := now.Sub(u.since)
	// The assignments on a stream that has stalled may be out of date, so its lease must end.
	isStalled := !s.link.polling && now.Sub(u.heardAt) > s.lease.ttl
	if isStalled || s.lease.isOver() || waited > maxSlowUpload {
		return
	}
	if sl.isSideBeatDue() {
		u.lastBeat = now
		u.beatEnded = make(chan struct{})
		go sl.beatBeside(2*s.lease.ttl, u.beatEnded) // it may first wait a TTL for a connection
	}
	if waited >= s.lease.ttl/checksPerTTL && !s.link.polling {
		sl.sendCopies(parts)
	}
}

// beatBeside sends one heartbeat. It ends no stall, because it says nothing about the link's
// messages.
func (sl *slowLink) beatBeside(limit time.Duration, ended chan<- struct{}) {
	s := sl.session
	defer close(ended)
	began := time.Now()
	ctx, sent := conn.WithSendTime(s.life)
	res, err := sl.sendBeside(ctx, limit, &apiv1.WorkRequest{Heartbeat: true})
	if err != nil {
		return
	}
	client := s.client
	client.Router().NoteDelay(time.Since(began))
	s.mu.Lock()
	defer s.mu.Unlock()
	// The response overtakes the link's revocations, so it repeats them.
	s.apply(&apiv1.WorkResponse{Revokes: res.Revokes})
	s.lease.extend(sent())
	if since := sl.beats.since; !since.IsZero() && time.Since(since) > s.lease.ttl/2 && client.IsTransferWarningDue() {
		s.log.Warn("the upload of a large value is slow; other large results wait behind it, and their tasks' " +
			"timeouts keep running: lower the worker's concurrency, or return less; if its lease runs out, lengthen it")
	}
}
