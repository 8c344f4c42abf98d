package engine

import (
	"context"

	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/fsm/fsmpb"
)

// Evict ends a lease of the stream's session without counting an attempt or telling the worker, and
// reports whether the lease was valid. After an error, it may or may not have ended. Evict is for
// fault injection, and must not be used on an at-most-once task.
//
// The session is away during that entry's dispatch, so that any other free worker gets the task.
func (s *Stream) Evict(ctx context.Context, f fsm.Fence, task fsm.TaskRef) (valid bool, err error) {
	reply := &eviction{stream: s, done: make(chan error, 1)}
	away := connectedCommand(&fsmpb.SetConnected{Session: s.Session()})
	s.e.enqueueFor(reply, s.namespace(), away, releaseCommand(s.Session(), f, task))
	select {
	case err := <-reply.done:
		return reply.valid, err
	case <-ctx.Done():
		return false, context.Cause(ctx)
	}
}

// eviction receives the outcome of Evict's commands, and lets the session have tasks again.
type eviction struct {
	stream *Stream
	valid  bool
	done   chan error // capacity 1
}

func (v *eviction) settle(r *request, err error) {
	if err != nil {
		v.done <- ErrNotLeader // the next leader attaches the session
		return
	}
	if sess := v.stream.session.Load(); !sess.away {
		v.stream.e.enqueue(sess.namespace, connectedCommand(&fsmpb.SetConnected{Session: sess.id, Connected: true}))
	}
	v.valid = r.answers[1].Refusal == nil
	v.done <- nil
}

// Wake signals Ready, for a fault injector that has a delayed message to add.
func (s *Stream) Wake() { s.signal() }
