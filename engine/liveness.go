package engine

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/fsm/fsmpb"
)

// This file has the transitions of a session that the package comment lists.
//
// A leader that forgot its predecessor's observations would keep a dead worker's lease alive for as
// long as leaders change. So the state stores since when each session that is not attached has been
// silent, and the time of the newest entry tells the next leader how long that was. A stored
// silence must be cleared before the worker is told that its lease is renewed, or the next leader
// could end that lease early.

const (
	// livenessEvery is how often the loop checks the sessions. A session is closed up to this much
	// late.
	livenessEvery = 250 * time.Millisecond
	// reconnectGrace is how long a directly connected worker may take to reconnect. The operating
	// system closes the connection of a process that dies, and a live worker never closes its own.
	reconnectGrace = time.Second
	// maxSilenceLag is the longest time by which the stored silence may lag behind.
	maxSilenceLag = 2 * time.Second
)

// liveness is what the leader knows about whether a session's worker is alive. Fields that are not
// atomic belong to the loop.
type liveness struct {
	lastHeard atomic.Int64 // by mono; earlier than the term by the silence under earlier leaders
	waiting   atomic.Int32 // requests of the worker that this leader holds up; silence does not count meanwhile
	// stored is set while the state may hold a silence. The loop sets it before it reads lastHeard, and
	// Renew reads it after writing lastHeard, so one of them sees the other.
	stored atomic.Bool

	away        bool          // not attached, in the state or in a queued command
	changes     uint64        // counts those commands
	forgiven    bool          // a pause of this process has voided the stored silence
	reconnectBy time.Duration // if disconnected, the end of the grace period, by mono; otherwise 0
	renewals    []chan error  // calls of Renew that wait for stored to be cleared
}

func (l *liveness) silence(now time.Duration) time.Duration {
	return now - time.Duration(l.lastHeard.Load())
}

// detachSessions proposes the first entry of a term, which makes every session silent. nowMS and
// wallMS are the times of the previous entry. A suspended engine proposes it too if the cluster's
// version has it, so that the end of the upgrade dispatches nothing to workers that are gone.
func (e *Engine) detachSessions(nowMS, wallMS int64) error {
	if len(e.sessions.byID) == 0 || e.cfg.Machine.Version() < fsm.VersionSilence {
		return nil
	}
	for _, sess := range e.sessions.byID {
		sess.away = true
		sess.stored.Store(true)
	}
	r, err := e.newRequest("", []*fsmpb.Command{
		{Kind: &fsmpb.Command_DetachSessions{DetachSessions: &fsmpb.DetachSessions{ServingMs: e.stamp().nowMS}}},
	}, noReply{})
	if err != nil {
		return fmt.Errorf("engine: detach sessions: %w", err)
	}
	r.next = 1
	before := stamp{nowMS: nowMS, wallMS: wallMS, twoTimes: true}
	e.proposeEntry(&entry{data: append(before.append(nil), r.frames...), parts: []part{{r, 1}}, commands: 1}, before)
	e.due.owed = true
	return nil
}

// Heard records that the worker is alive. Any message of the worker counts.
func (s *Stream) Heard() { s.session.Load().lastHeard.Store(int64(s.e.mono())) }

// Renew is Heard for a message whose response renews the worker's lease. Once it has returned, no
// leader closes the session for silence within a TTL of the call. It blocks only if the session was
// not attached.
func (s *Stream) Renew(ctx context.Context) error {
	s.Heard()
	sess := s.session.Load()
	if !sess.stored.Load() {
		return nil
	}
	sess.waiting.Add(1)
	defer sess.waiting.Add(-1)
	for sess.stored.Load() {
		m := &renewal{stream: s, reply: make(chan error, 1)}
		s.e.inbox.post(m)
		select {
		case err := <-m.reply:
			if err != nil {
				return err
			}
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
	return nil
}

// renewal attaches a session. It is answered when the last command that does so has been applied.
type renewal struct {
	stream *Stream
	reply  chan error // capacity 1
}

func (m *renewal) deliver(e *Engine) {
	switch sess := m.stream.session.Load(); {
	case e.sessions.byID[sess.id] != sess || sess.closing:
		m.reply <- ErrSessionClosed
	case sess.stream != m.stream && !m.stream.sendOnly:
		m.reply <- ErrStreamReplaced
	case !sess.stored.Load():
		m.reply <- nil
	default:
		sess.renewals = append(sess.renewals, m.reply)
		e.markAttached(sess)
	}
}

func (m *renewal) refuse(err error) { m.reply <- err }

// Hold stops counting the silence of a session, if it exists, until release is called. It is for a
// request of its worker that this node keeps waiting, or a message that is still arriving. It is safe
// for concurrent use.
func (e *Engine) Hold(session uint64) (release func()) {
	sess := e.sessions.find(session)
	if sess == nil {
		return func() {}
	}
	sess.waiting.Add(1)
	return func() { sess.waiting.Add(-1) }
}

// markAttached is called when the leader has read a request of the session's worker.
func (e *Engine) markAttached(sess *session) {
	sess.lastHeard.Store(int64(e.mono()))
	sess.reconnectBy = 0
	if sess.away {
		sess.away = false
		sess.changes++
		e.enqueueFor(&attached{sess: sess, change: sess.changes}, sess.namespace, connectedCommand(&fsmpb.SetConnected{Session: sess.id, Connected: true}))
	}
}

// attached receives the outcome of the command that markAttached has queued.
type attached struct {
	sess   *session
	change uint64
}

func (a *attached) settle(r *request, err error) {
	sess := a.sess
	switch {
	case err != nil:
		err = ErrNotLeader // the worker tries again at the next leader
	case r.answers[0].Refusal != nil:
		err = ErrSessionClosed
	case a.change == sess.changes:
		sess.stored.Store(false)
	case !sess.away:
		return // a later command will answer
	}
	for _, reply := range sess.renewals {
		reply <- err
	}
	sess.renewals = nil
}

// markAway stops grants to a session, and stores its silence. That of a disconnected session counts
// from the end of its stream, which lets a reader of the log tell the two states apart.
func (e *Engine) markAway(sess *session) {
	c := &fsmpb.SetConnected{Session: sess.id}
	sess.stored.Store(true)
	if sess.reconnectBy == 0 {
		c.SilentMs = sess.silence(e.mono()).Milliseconds()
	}
	sess.away = true
	sess.changes++
	e.enqueue(sess.namespace, connectedCommand(c))
}

func connectedCommand(c *fsmpb.SetConnected) *fsmpb.Command {
	return &fsmpb.Command{Kind: &fsmpb.Command_SetConnected{SetConnected: c}}
}

// Detach ends a stream that the other end has closed, which suggests that the worker has died. The
// session gets no more grants, and is closed unless another stream resumes it within Hello.Grace.
func (s *Stream) Detach() { s.e.inbox.post(&detach{stream: s, grace: s.grace}) }

// Abandon ends a stream for a reason that says nothing about its worker. The session gets no more
// grants, and has the rest of its TTL to be resumed.
func (s *Stream) Abandon() { s.e.inbox.post(&detach{stream: s}) }

type detach struct {
	stream *Stream
	grace  time.Duration // 0: only the TTL applies
}

func (m *detach) deliver(e *Engine) {
	sess := m.stream.session.Load()
	if sess == nil || sess.stream != m.stream {
		return
	}
	sess.stream = nil
	if e.sessions.byID[sess.id] != sess || sess.closing {
		return
	}
	sess.unsent = m.stream.takeUnsent()
	if m.grace > 0 {
		sess.reconnectBy = e.mono() + m.grace
	}
	e.markAway(sess)
}

func (m *detach) refuse(error) {}

// Expire closes a session as lost, without waiting for its TTL. The caller must know that the
// worker's process has ended.
func (e *Engine) Expire(session uint64) { e.inbox.post(expiry(session)) }

type expiry uint64

func (m expiry) deliver(e *Engine) {
	if sess := e.sessions.byID[uint64(m)]; sess != nil && !sess.closing {
		e.closeSession(sess, true)
	}
}

func (expiry) refuse(error) {}

// PollWait returns how long a poll that asks for wait may wait in a session with this TTL.
func PollWait(wait, ttl time.Duration) time.Duration { return min(wait, ttl*2/3) }

// overdue reports whether a message of the worker is missing. Workers send a heartbeat every third
// of the TTL, unless a poll is waiting.
func (sess *session) overdue(now time.Duration) bool {
	interval := sess.ttl / 3
	if sess.stream != nil {
		interval = max(interval, PollWait(sess.stream.wait, sess.ttl))
	}
	return sess.silence(now) > interval+sess.ttl/6
}

func (s *sessions) untilCheck(now time.Duration) time.Duration {
	return max(0, s.lastCheck+livenessEvery-now)
}

// needsChecks reports whether a session has no stream, is silent, or has an attempt with a
// heartbeat timeout or an upload.
func (s *sessions) needsChecks() bool {
	for _, sess := range s.byID {
		if sess.stream == nil || sess.away || sess.progress.hasHeartbeats() {
			return true
		}
	}
	return false
}

// expired records a liveness check, and returns the sessions that have exceeded their TTL or their
// grace period.
//
// A long gap between two checks means that this process was stopped or starved. The heartbeats of
// that time are unread in socket buffers, so a session whose TTL is under twice the gap gets a new
// TTL. If reliable is set (see Config.Reliable), so does every session that has a stream.
func (s *sessions) expired(now time.Duration, reliable bool) (lost []*session) {
	gap := now - s.lastCheck
	s.lastCheck = now
	for _, sess := range s.byID {
		waiting := sess.waiting.Load() > 0
		if sess.reconnectBy > 0 && (gap > reconnectGrace/2 || waiting) {
			sess.reconnectBy = max(sess.reconnectBy, now+reconnectGrace)
		}
		switch {
		case gap > sess.ttl/2:
			sess.lastHeard.Store(int64(now))
			sess.forgiven = sess.away
		case waiting, reliable && sess.stream != nil:
			sess.lastHeard.Store(int64(now))
		case sess.closing:
		case sess.silence(now) > sess.ttl, sess.reconnectBy > 0 && now > sess.reconnectBy:
			lost = append(lost, sess)
		}
	}
	slices.SortFunc(lost, byID)
	return lost
}

func byID(a, b *session) int { return cmp.Compare(a.id, b.id) }

// checkSessions makes the transitions that are due to the passing of time.
func (e *Engine) checkSessions(now time.Duration) {
	for _, sess := range e.sessions.expired(now, e.reliable != nil) {
		e.cfg.Logger.Info("session lost", "session", sess.id, "silent_for", sess.silence(now))
		e.releaseUnsent(sess)
		e.closeSession(sess, true)
	}
	e.storeSilence(now)
}

// releaseUnsent requeues the tasks of a lost session that never left this leader, so that they
// count no crash. That is safe only now, when no stream can send them any more.
func (e *Engine) releaseUnsent(sess *session) {
	if sess.stream != nil {
		sess.unsent = sess.stream.takeUnsent()
	}
	var cmds []*fsmpb.Command
	for _, g := range fsm.EachGrant(sess.unsent) {
		cmds = append(cmds, releaseUnstarted(g))
	}
	if len(cmds) > 0 {
		e.markAway(sess) // or it could be granted them again
		e.enqueue(sess.namespace, cmds...)
	}
}

// storeSilence brings the state up to date with the sessions' silence.
func (e *Engine) storeSilence(now time.Duration) {
	var silent, heard []*session
	counting := false
	for _, sess := range e.sessions.byID {
		overdue := sess.overdue(now)
		isBack := sess.stream != nil && !overdue && !sess.forgiven
		switch {
		case sess.closing:
		case sess.away && isBack:
			heard = append(heard, sess)
		case sess.away && sess.forgiven, !sess.away && overdue:
			silent = append(silent, sess)
		case sess.away:
			counting = true
		}
		sess.forgiven = false
	}
	slices.SortFunc(heard, byID)
	for _, sess := range heard {
		e.markAttached(sess)
	}
	slices.SortFunc(silent, byID)
	for _, sess := range silent {
		e.markAway(sess)
	}
	// The silence since the last entry is forgotten when the term ends. Keep that a small part of
	// the term, however short it turns out to be.
	if counting && e.stamp().nowMS-e.due.last.nowMS >= min(now/8, maxSilenceLag).Milliseconds() {
		e.due.owed = true
	}
}
