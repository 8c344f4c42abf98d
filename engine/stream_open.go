package engine

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/fsm/fsmpb"
)

// Hello is the first message of a worker's stream.
type Hello struct {
	Session uint64             // resume this session if the state still has it; 0 = open one
	Held    []fsm.Fence        // attempts that the worker is running
	Open    *fsmpb.OpenSession // nil: only resume, or fail with ErrSessionClosed
	// Grace is how long the session survives the loss of this connection. Default: one second.
	Grace time.Duration
	Polls bool          // the stream serves one poll, and the worker reports through OpenSender
	Wait  time.Duration // with Polls: how long the poll may wait, during which the worker may be silent
	// Sequence numbers a worker's hellos. One that arrives after a later one fails. 0 is not compared.
	Sequence          uint64
	ReportsLostLeases bool // the worker tells a lost lease from a release
	// Pace, if set, is called when the session is attached. One log entry attaches up to a thousand,
	// whose callers would otherwise all continue at once.
	Pace func(context.Context) error
}

// Welcome is the answer to a Hello.
type Welcome struct {
	Session uint64
	Key     uint64        // how the worker must name the session; see SessionOf
	TTL     time.Duration // the session is lost after this much silence
	Resumed bool
	Drop    []fsm.Fence // held attempts that the session has no lease for; the worker must stop them
}

// OpenStream resumes the session of a Hello, or opens one, and connects to it. An older stream of
// the same session ends with ErrStreamReplaced. A session is not resumed if Hello.Open names
// another namespace, worker, queues or tasks. The caller reads the stream by Ready and Take, and
// must Detach or Abandon it at the end.
func (e *Engine) OpenStream(ctx context.Context, h Hello) (*Stream, Welcome, error) {
	if err := e.CheckRunning(); err != nil { // resuming a session needs no command
		return nil, Welcome{}, err
	}
	s := &Stream{
		e: e, ready: make(chan struct{}, 1), ttl: time.Duration(h.Open.GetTtlMs()) * time.Millisecond,
		grace: cmp.Or(h.Grace, reconnectGrace), key: h.Open.GetKey(), polls: h.Polls, wait: h.Wait, sequence: h.Sequence,
	}
	var queues []string
	for _, q := range h.Open.GetQueues() {
		s.slots += int(q.GetSlots())
		queues = append(queues, q.GetQueue())
	}
	if h.Open != nil {
		s.scope = scopeOf(queues, h.Open.GetKinds())
		s.owner = ownerOf(h.Open.GetNamespace(), h.Open.GetWorker(), s.scope)
	}
	if n := h.Open.GetSlots(); n > 0 {
		s.slots = int(n) // the queues share these slots; their own numbers are weights
	}
	resumed := false
	if h.Session != 0 {
		err := e.resume(ctx, h.Session, s)
		if err != nil && !errors.Is(err, ErrSessionUnknown) {
			return nil, Welcome{}, err
		}
		resumed = err == nil
	}
	if !resumed && h.Open == nil {
		return nil, Welcome{}, ErrSessionClosed
	}
	if !resumed {
		if err := e.open(ctx, h.Open, s); err != nil {
			return nil, Welcome{}, err
		}
	}
	err := s.Renew(ctx)
	if err == nil && h.Pace != nil {
		release := e.Hold(s.Session())
		err = h.Pace(ctx)
		release()
	}
	if err != nil {
		s.Abandon()
		return nil, Welcome{}, err
	}
	drop, err := s.catchUp(h.Held)
	if err != nil {
		s.Abandon()
		return nil, Welcome{}, err
	}
	sess := s.session.Load()
	if resumed && h.Open != nil && !h.ReportsLostLeases {
		sess.resumedIndex.Store(s.connectedIndex)
	}
	return s, Welcome{Session: sess.id, Key: sess.key, TTL: sess.ttl, Resumed: resumed, Drop: drop}, nil
}

// OpenSender returns a stream for one request of a polling worker. It carries reports and their
// acknowledgments, but no grants: those stay with the session's poll. It needs no Detach.
func (e *Engine) OpenSender(ctx context.Context, session uint64) (*Stream, error) {
	if err := e.CheckRunning(); err != nil {
		return nil, err
	}
	s := &Stream{e: e, ready: make(chan struct{}, 1), sendOnly: true}
	err := e.resume(ctx, session, s)
	switch {
	case errors.Is(err, ErrSessionUnknown):
		return s, ErrSessionClosed
	case err != nil:
		return s, err
	}
	return s, s.Renew(ctx)
}

// open connects a stream to a new session. A worker that changes its route abandons one hello and
// sends another with the same nonce. If the first one's session is being closed, the second must
// wait for that and open its own, or it would start tasks and lose them at once.
func (e *Engine) open(ctx context.Context, cmd *fsmpb.OpenSession, s *Stream) error {
	for range 3 {
		if err := e.openOnce(ctx, cmd, s); err != nil || s.session.Load() != nil {
			return err
		}
	}
	return ErrSessionClosed
}

func (e *Engine) openOnce(ctx context.Context, cmd *fsmpb.OpenSession, s *Stream) error {
	reply := make(callerReply, 1)
	r, err := e.newRequest(cmd.GetNamespace(), []*fsmpb.Command{
		{Kind: &fsmpb.Command_OpenSession{OpenSession: cmd}},
	}, reply)
	if err != nil {
		return err
	}
	r.opens = s
	if err := e.send(ctx, urgent, r, reply); err != nil {
		e.inbox.post(&abandon{s})
		return err
	}
	if no := r.answers[0].Refusal; no != nil {
		return no
	}
	return nil
}

func (e *Engine) resume(ctx context.Context, id uint64, s *Stream) error {
	m := &attach{id: id, stream: s, reply: make(chan error, 1)}
	e.inbox.post(m)
	select {
	case err := <-m.reply:
		return err
	case <-ctx.Done():
		s.Abandon()
		return context.Cause(ctx)
	}
}

// attach connects a stream to an existing session.
type attach struct {
	id     uint64
	stream *Stream
	reply  chan error // capacity 1
}

func (m *attach) deliver(e *Engine) {
	sess := e.sessions.byID[m.id]
	if sess == nil || sess.closing || !sess.admits(m.stream) {
		m.reply <- ErrSessionUnknown
		return
	}
	if sess.outdates(m.stream) {
		m.reply <- ErrStreamReplaced
		return
	}
	if m.stream.sendOnly {
		e.markAttached(sess) // the worker is alive, whatever happened to its poll
		m.stream.session.Store(sess)
	} else {
		e.connect(sess, m.stream)
	}
	m.reply <- nil
}

func (m *attach) refuse(err error) { m.reply <- err }

// abandon closes the session that a caller opened and did not wait for. One that the caller only
// found by its nonce may be running tasks, and is left for its worker to resume.
type abandon struct{ stream *Stream }

func (m *abandon) deliver(e *Engine) {
	if !m.stream.created {
		(&detach{stream: m.stream}).deliver(e)
	} else if sess := m.stream.session.Load(); sess != nil && sess.stream == m.stream && !sess.closing {
		e.closeSession(sess, false)
	}
}

func (m *abandon) refuse(error) {}
