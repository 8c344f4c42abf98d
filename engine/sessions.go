package engine

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/fsm/fsmpb"
)

// livenessEvery is how often the loop checks for expired sessions. A session is closed up to this
// much late.
const livenessEvery = 250 * time.Millisecond

// sessions mirrors the state's sessions, and adds what only the leader knows: their streams and
// last heartbeats. Heartbeats are not replicated, because a thousand workers would cost a thousand
// entries every few seconds. In exchange, a new leader gives every session a full TTL, so leases
// may end late but never early.
type sessions struct {
	byID       map[uint64]*session
	lastCheck  time.Duration
	namespaces sync.Map // by session ID, for goroutines other than the loop
	ids        sync.Map // session IDs by session.key, likewise
}

type session struct {
	id          uint64
	key         uint64 // see SessionOf
	namespace   string
	owner       owner
	ttl         time.Duration
	slots       int
	lastHeard   atomic.Int64  // time of the last message, by mono; written by the stream's goroutine
	stream      *Stream       // nil: not connected
	closing     bool          // CloseSession is queued or in flight
	away        bool          // marked as disconnected in the state, or about to be
	reconnectBy time.Duration // the deadline for a new stream, by mono; 0 if only the TTL applies

	progress    progressBoard
	supervision supervision
}

func (s *sessions) load(all []fsm.SessionView, now time.Duration) {
	s.byID = make(map[uint64]*session, len(all))
	s.lastCheck = now
	for _, v := range all {
		slots := 0
		var queues []string
		for _, q := range v.Queues {
			slots += int(q.Slots)
			queues = append(queues, q.Queue)
		}
		sess := s.add(v.ID, v.Namespace, time.Duration(v.TTLMS)*time.Millisecond, slots, now)
		s.setKey(sess, v.Key)
		sess.away = v.Away
		sess.owner = ownerOf(v.Namespace, v.Worker, queues, v.Kinds)
	}
}

func (s *sessions) add(id uint64, namespace string, ttl time.Duration, slots int, now time.Duration) *session {
	sess := &session{id: id, namespace: namespace, ttl: ttl, slots: slots}
	sess.lastHeard.Store(int64(now))
	if len(s.byID) == 0 {
		s.lastCheck = now
	}
	s.byID[id] = sess
	s.namespaces.Store(id, namespace)
	return sess
}

// namespaceOf returns a session's namespace, or "" if it does not exist. It is safe for concurrent
// use.
func (s *sessions) namespaceOf(id uint64) string {
	found, _ := s.namespaces.Load(id)
	namespace, _ := found.(string)
	return namespace
}

func (s *sessions) untilCheck(now time.Duration) time.Duration {
	return max(0, s.lastCheck+livenessEvery-now)
}

// needsChecks reports whether a session is disconnected or has an attempt with a heartbeat timeout.
func (s *sessions) needsChecks() bool {
	for _, sess := range s.byID {
		if sess.stream == nil || sess.progress.hasHeartbeats() {
			return true
		}
	}
	return false
}

// expired records a liveness check, and returns the sessions that have exceeded their TTL or their
// reconnect deadline.
//
// A long gap between two checks means that this process was stopped or starved. The heartbeats of
// that time are unread in socket buffers, so a session whose TTL is under twice the gap gets a new
// TTL. If reliable is set (see Config.Calm), so does every connected session.
func (s *sessions) expired(now time.Duration, reliable bool) (lost []*session) {
	gap := now - s.lastCheck
	s.lastCheck = now
	for _, sess := range s.byID {
		if sess.reconnectBy > 0 && gap > reconnectGrace/2 {
			sess.reconnectBy = max(sess.reconnectBy, now+reconnectGrace)
		}
		switch {
		case gap > sess.ttl/2, reliable && sess.stream != nil:
			sess.lastHeard.Store(int64(now))
		case sess.closing:
		case now-time.Duration(sess.lastHeard.Load()) > sess.ttl, sess.reconnectBy > 0 && now > sess.reconnectBy:
			lost = append(lost, sess)
		}
	}
	slices.SortFunc(lost, func(a, b *session) int { return int(min(max(int64(a.id)-int64(b.id), -1), 1)) })
	return lost
}

func (s *sessions) end(err error) {
	for _, sess := range s.byID {
		if sess.stream != nil {
			sess.stream.end(err)
		}
	}
}

// closeExpired proposes to close the expired sessions. Applying that command requeues their tasks
// and grants them to other workers.
func (e *Engine) closeExpired(now time.Duration) {
	for _, sess := range e.sessions.expired(now, e.reliable != nil) {
		e.cfg.Logger.Info("session lost", "session", sess.id, "silent_for", now-time.Duration(sess.lastHeard.Load()))
		e.closeSession(sess, true)
	}
}

func (e *Engine) closeSession(sess *session, lost bool) {
	sess.closing = true
	e.enqueue(sess.namespace, closeCommand(sess.id, lost))
}

func closeCommand(id uint64, lost bool) *fsmpb.Command {
	return &fsmpb.Command{Kind: &fsmpb.Command_CloseSession{CloseSession: &fsmpb.CloseSession{Session: id, Lost: lost}}}
}

// enqueue queues commands of the engine itself, whose answers are discarded.
func (e *Engine) enqueue(namespace string, cmds ...*fsmpb.Command) {
	r, err := newRequest(namespace, cmds, noReply{})
	if err != nil {
		e.cfg.Logger.Error("cannot marshal a command", "error", err)
		return
	}
	e.inbox.pushAlways(urgent, r)
}

// opened registers a session that the state machine has just created, or has found by its nonce.
func (e *Engine) opened(r *request) {
	a := r.answers[0]
	if a.Refusal != nil {
		return
	}
	sess, known := e.sessions.byID[a.Session]
	if !known {
		sess = e.sessions.add(a.Session, r.namespace, r.opens.ttl, r.opens.slots, e.mono())
		sess.owner, r.opens.created = r.opens.owner, true
		e.sessions.setKey(sess, r.opens.key)
	}
	if sess.owner != r.opens.owner { // another worker has used the same nonce
		return
	}
	switch gone := r.abandoned.Load(); {
	case gone && !known: // nobody would read its grants, so release them
		e.closeSession(sess, false)
	case !gone && !sess.closing:
		e.connect(sess, r.opens)
	}
}

// connect makes a stream the session's only one.
func (e *Engine) connect(sess *session, s *Stream) {
	if old := sess.stream; old != nil && old != s {
		old.end(ErrStreamReplaced)
	}
	sess.stream = s
	e.markConnected(sess)
	sess.lastHeard.Store(int64(e.mono()))
	s.session.Store(sess)
}

// closed removes the sessions that a result has closed.
func (e *Engine) closed(ids []uint64) {
	for _, id := range ids {
		if sess := e.sessions.byID[id]; sess != nil {
			delete(e.sessions.byID, id)
			e.sessions.namespaces.Delete(id)
			e.sessions.ids.Delete(sess.key)
			if sess.stream != nil {
				sess.stream.end(ErrSessionClosed)
			}
		}
	}
}
