package conn

import (
	"context"
	"sync"
)

// Lifetime is the life of a client's connections. It ends when the client has been closed and
// nothing holds it. It is safe for concurrent use.
type Lifetime struct {
	ctx context.Context
	end context.CancelFunc

	mu     sync.Mutex // guards what follows
	holds  int
	closed bool
}

// NewLifetime returns a Lifetime that nothing holds.
func NewLifetime() *Lifetime {
	l := new(Lifetime)
	l.ctx, l.end = context.WithCancel(context.Background())
	return l
}

// Context returns a context that is canceled at the end of the lifetime.
func (l *Lifetime) Context() context.Context { return l.ctx }

// Hold postpones the end until release is called, once. It does not revive a lifetime that has ended.
func (l *Lifetime) Hold() (release func()) {
	l.change(1, false)
	return func() { l.change(-1, false) }
}

// Close ends the lifetime as soon as nothing holds it.
func (l *Lifetime) Close() { l.change(0, true) }

func (l *Lifetime) change(holds int, closed bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.holds, l.closed = l.holds+holds, l.closed || closed
	if l.closed && l.holds == 0 {
		l.end()
	}
}
