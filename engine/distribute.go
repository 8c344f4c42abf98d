package engine

import "github.com/fanfold/fanfold/fsm"

// distribute passes the events of a result on to streams and waiters.
func (e *Engine) distribute(res *fsm.Result) {
	e.distributed = res.Index
	e.trackTaskHeartbeats(res)
	for i := range res.Grants {
		if s := e.streamOf(res.Grants[i].Session); s != nil {
			s.grant(&res.Grants[i])
		} else if sess := e.sessions.byID[res.Grants[i].Session]; sess != nil {
			sess.unsent = append(sess.unsent, res.Grants[i])
		}
	}
	for i := range res.Revokes {
		if s := e.streamOf(res.Revokes[i].Session); s != nil {
			s.mu.Lock()
			s.out.Revokes = append(s.out.Revokes, res.Revokes[i])
			s.mu.Unlock()
		}
	}
	if res.Bulk {
		select {
		case e.bulks <- struct{}{}:
		default:
		}
	}
	if res.Webhooks {
		select {
		case e.webhooks <- struct{}{}:
		default:
		}
	}
	e.watched.finished(res.Finished)
	e.watched.touched(res.Touched)
	e.watched.touched(res.Concluded)
}

// streamOf returns a session's stream, and marks it for a wake-up at the end of the loop iteration.
// It returns nil if the session is disconnected. Its grants then stay in the state, and are sent
// when it reconnects.
func (e *Engine) streamOf(id uint64) *Stream {
	sess := e.sessions.byID[id]
	if sess == nil || sess.stream == nil {
		return nil
	}
	e.markDirty(sess.stream)
	return sess.stream
}

func (e *Engine) markDirty(s *Stream) {
	if !s.dirty {
		s.dirty = true
		e.dirty = append(e.dirty, s)
	}
}

// wakeStreams wakes each stream once for everything that this loop iteration has added to its
// outbox.
func (e *Engine) wakeStreams() {
	for i, s := range e.dirty {
		s.dirty = false
		s.signal()
		e.dirty[i] = nil
	}
	e.dirty = e.dirty[:0]
}
