package reqlimit

import (
	"context"
	"sync"
)

// Slots is a weighted semaphore of which one caller can take only three quarters, so that its
// stalled requests leave room for the others. It is safe for concurrent use.
type Slots struct {
	total int64

	mu    sync.Mutex // guards the fields below
	used  int64
	held  map[string]int64 // by caller
	freed chan struct{}    // closed at the next release; nil if nobody waits
}

// NewSlots returns a semaphore with total slots.
func NewSlots(total int64) *Slots { return &Slots{total: total, held: map[string]int64{}} }

// Acquire takes n slots for a caller, waiting for them until ctx ends. A caller that holds none
// may exceed its share. release may be called more than once.
func (s *Slots) Acquire(ctx context.Context, caller string, n int64) (release func(), ok bool) {
	for {
		freed := s.take(caller, n)
		if freed == nil {
			return s.releaser(caller, n), true
		}
		select {
		case <-freed:
		case <-ctx.Done():
			return nil, false
		}
	}
}

// TryAcquire is like Acquire, but does not wait.
func (s *Slots) TryAcquire(caller string, n int64) (release func(), ok bool) {
	if s.take(caller, n) != nil {
		return nil, false
	}
	return s.releaser(caller, n), true
}

func (s *Slots) releaser(caller string, n int64) func() {
	return sync.OnceFunc(func() { s.release(caller, n) })
}

// take returns nil if it has taken the slots, and otherwise a channel that says when to try again.
func (s *Slots) take(caller string, n int64) <-chan struct{} {
	s.mu.Lock()
	defer s.mu.Unlock()
	if held := s.held[caller]; s.used+n <= s.total && (held == 0 || held+n <= s.total*3/4) {
		s.used += n
		s.held[caller] += n
		return nil
	}
	if s.freed == nil {
		s.freed = make(chan struct{})
	}
	return s.freed
}

func (s *Slots) release(caller string, n int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.used -= n
	s.held[caller] -= n
	if s.held[caller] == 0 {
		delete(s.held, caller)
	}
	if s.freed != nil {
		close(s.freed)
		s.freed = nil
	}
}
