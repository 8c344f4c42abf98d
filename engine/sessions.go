package engine

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/fsm/fsmpb"
)

// sessions mirrors the state's sessions, and adds what only the leader knows: their streams and
// last heartbeats. Heartbeats are not replicated, because a thousand workers would cost a thousand
// entries every few seconds. liveness.go stores only their absence.
type sessions struct {
	byID      map[uint64]*session
	lastCheck time.Duration
	shared    sync.Map // a copy of byID, for goroutines other than the loop
	ids       sync.Map // session IDs by session.key, likewise
}

type session struct {
	id        uint64
	key       uint64 // see SessionOf
	namespace string
	owner     owner
	scope     scope
	ttl       time.Duration
	slots     int
	stream    *Stream // nil: not connected
	sequence  uint64  // the highest Hello.Sequence so far
	closing   bool    // CloseSession is queued or in flight
	// unsent holds the grants that no stream has taken since the last one was connected.
	unsent []fsm.Grant
	// resumedIndex is the log index at which a worker that does not report lost leases last
	// reconnected.
	resumedIndex atomic.Uint64
	// drained is closed when this leader has applied the session's first DrainSession.
	drained     chan struct{}
	drainedOnce sync.Once

	liveness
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
		ttl := time.Duration(v.TTLMS) * time.Millisecond
		sess := s.add(v.ID, v.Namespace, scopeOf(queues, v.Kinds), ttl, slots, now)
		s.setKey(sess, v.Key)
		sess.away = v.Away
		sess.lastHeard.Store(int64(now - time.Duration(v.SilentMS)*time.Millisecond))
		sess.owner = ownerOf(v.Namespace, v.Worker, sess.scope)
	}
}

// add publishes a session. Its scope must be complete by then, because other goroutines check tokens
// against it.
func (s *sessions) add(
	id uint64, namespace string, of scope, ttl time.Duration, slots int, now time.Duration,
) *session {
	sess := &session{id: id, namespace: namespace, scope: of, ttl: ttl, slots: slots, drained: make(chan struct{})}
	sess.lastHeard.Store(int64(now))
	if len(s.byID) == 0 {
		s.lastCheck = now
	}
	s.byID[id] = sess
	s.shared.Store(id, sess)
	return sess
}

// find returns a session, or nil. It is safe for concurrent use.
func (s *sessions) find(id uint64) *session {
	found, _ := s.shared.Load(id)
	sess, _ := found.(*session)
	return sess
}

// namespaceOf returns a session's namespace, or "" if it does not exist. It is safe for concurrent
// use.
func (s *sessions) namespaceOf(id uint64) string {
	if sess := s.find(id); sess != nil {
		return sess.namespace
	}
	return ""
}

func (s *sessions) end(err error) {
	for _, sess := range s.byID {
		if sess.stream != nil {
			sess.stream.end(err)
		}
	}
}

// closeSession ends a session that is lost, or else one whose worker was never welcomed.
func (e *Engine) closeSession(sess *session, lost bool) {
	sess.closing = true
	e.enqueue(sess.namespace, closeCommand(sess.id, lost, !lost))
}

func closeCommand(id uint64, lost, unstarted bool) *fsmpb.Command {
	return &fsmpb.Command{Kind: &fsmpb.Command_CloseSession{CloseSession: &fsmpb.CloseSession{Session: id, Lost: lost, Unstarted: unstarted}}}
}

// enqueue queues commands of the engine itself, whose answers are discarded.
func (e *Engine) enqueue(namespace string, cmds ...*fsmpb.Command) {
	e.enqueueFor(noReply{}, namespace, cmds...)
}

func (e *Engine) enqueueFor(to reply, namespace string, cmds ...*fsmpb.Command) {
	r, err := e.newRequest(namespace, cmds, to)
	if err != nil {
		e.cfg.Logger.Error("cannot propose a command", "error", err)
		to.settle(new(request), err)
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
		sess = e.sessions.add(a.Session, r.namespace, r.opens.scope, r.opens.ttl, r.opens.slots, e.mono())
		sess.owner, r.opens.created = r.opens.owner, true
		e.sessions.setKey(sess, r.opens.key)
	}
	if sess.owner != r.opens.owner || sess.outdates(r.opens) { // another worker has used the same nonce, or the hello is late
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
	s.connectedIndex, s.inherited = e.distributed, sess.unsent
	if old := sess.stream; old != nil && old != s {
		s.inherited = append(s.inherited, old.takeUnsent()...)
		old.end(ErrStreamReplaced)
	}
	sess.stream, sess.sequence = s, max(sess.sequence, s.sequence)
	sess.unsent = nil
	e.markAttached(sess)
	s.session.Store(sess)
}

// outdates reports whether the worker has sent a later hello than that of s.
func (sess *session) outdates(s *Stream) bool { return s.sequence != 0 && s.sequence < sess.sequence }

// closed removes the sessions that a result has closed.
func (e *Engine) closed(ids []uint64) {
	for _, id := range ids {
		if sess := e.sessions.byID[id]; sess != nil {
			delete(e.sessions.byID, id)
			e.sessions.shared.Delete(id)
			e.sessions.ids.Delete(sess.key)
			if sess.stream != nil {
				sess.stream.end(ErrSessionClosed)
			}
		}
	}
}
