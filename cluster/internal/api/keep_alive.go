package api

import (
	"context"
	"sync"
	"time"

	"github.com/fanfold/fanfold/sdk/api/wire"
)

// keepAliveEvery is the interval of keep-alive messages; see wire.KeepAliveHeader.
const keepAliveEvery = time.Second

// wantsKeepAlives reports whether the client of a stream has asked for keep-alive messages.
func wantsKeepAlives(ctx context.Context) bool {
	c := connectionOf(ctx)
	return c != nil && c.r.Header.Get(wire.KeepAliveHeader) != ""
}

// keepAlives returns a channel that ticks when a worker's stream must send an empty message. It is
// nil unless the worker asked for keep-alives.
func keepAlives(ctx context.Context) (due <-chan time.Time, stop func()) {
	if !wantsKeepAlives(ctx) {
		return nil, func() {}
	}
	ticker := time.NewTicker(keepAliveEvery)
	return ticker.C, ticker.Stop
}

// sender is the sending side of a stream.
type sender[T any] interface {
	Send(*T) error
}

// withKeepAlives makes a waiting client's stream send an empty message every second, if the client
// has asked for that. The handler must send only through the result, and call stop before it returns.
//
// The messages do not come from the handler's own loop, because an overloaded leader can block that
// loop for seconds in a linearizable read. The client would then reopen the stream, repeat the read,
// and never get its result.
func withKeepAlives[T any](ctx context.Context, stream sender[T]) (_ sender[T], stop func()) {
	if !wantsKeepAlives(ctx) {
		return stream, func() {}
	}
	s := &keptAlive[T]{stream: stream}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.timer = time.AfterFunc(keepAliveEvery, s.sendKeepAlive)
	return s, s.stop
}

// keptAlive is a stream that a handler and a timer share.
type keptAlive[T any] struct {
	mu      sync.Mutex // guards what follows
	stream  sender[T]
	timer   *time.Timer
	stopped bool
}

func (s *keptAlive[T]) Send(msg *T) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.stream.Send(msg)
}

// sendKeepAlive need not report a failed write: net/http then cancels the request's context, which
// ends the handler.
func (s *keptAlive[T]) sendKeepAlive() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.stopped {
		return
	}
	if err := s.stream.Send(new(T)); err == nil {
		s.timer.Reset(keepAliveEvery)
	}
}

// stop waits for a message in flight, because nothing may use a stream after its handler returns.
func (s *keptAlive[T]) stop() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.stopped = true
	s.timer.Stop()
}
