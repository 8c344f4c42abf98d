package problems

import (
	"context"
	"fmt"
	"runtime/debug"
	"sync"
	"time"
)

const (
	// A result is reused for restFactor times its own duration, which costs 1% of a core. maxRest
	// keeps a repaired problem from outlasting the delay of the alert. It is exceeded only where the
	// computation would otherwise take over a tenth of a core.
	restFactor    = 100
	maxRest       = 30 * time.Second
	minRestFactor = 9
	// maxExpired is how long an expired result can stand in for one that is being computed.
	maxExpired = 5 * time.Minute
	// cheap is the duration up to which a result is not reused at all.
	cheap = 50 * time.Millisecond
)

// Paced computes a value on demand, but rests between computations in proportion to their cost. A
// small cluster thus gets fresh results, and a large one cheap ones. It is safe for concurrent use.
type Paced[T any] struct {
	Compute func() (T, error)

	mu      sync.Mutex
	running chan struct{} // closed when the computation under way ends; nil if there is none
	value   T
	err     error
	expires time.Time
}

// Get returns the value, which callers must not change. If ctx ends first, the computation
// continues for later callers, and Get returns the previous value unless that expired over
// maxExpired ago.
func (p *Paced[T]) Get(ctx context.Context) (value T, err error) {
	p.mu.Lock()
	if p.running == nil && !time.Now().Before(p.expires) {
		p.running = make(chan struct{})
		go p.refresh()
	}
	running := p.running
	p.mu.Unlock()
	if running != nil {
		select {
		case <-running:
		case <-ctx.Done():
		}
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if ctx.Err() != nil && time.Since(p.expires) > maxExpired {
		return value, ctx.Err()
	}
	return p.value, p.err
}

func (p *Paced[T]) refresh() {
	start := time.Now()
	value, err := p.compute()
	p.mu.Lock()
	defer p.mu.Unlock()
	p.value, p.err = value, err
	p.expires = time.Now()
	// An error is not reused either: a snapshot may just have replaced the state.
	if took := time.Since(start); took > cheap && err == nil {
		p.expires = p.expires.Add(p.rest(took))
	}
	close(p.running)
	p.running = nil
}

func (p *Paced[T]) rest(took time.Duration) time.Duration {
	return max(min(restFactor*took, maxRest), minRestFactor*took)
}

// compute recovers as a request's goroutine would: a bug in a diagnosis must not end every node.
func (p *Paced[T]) compute() (value T, err error) {
	defer func() {
		if r := recover(); r != nil {
			err = fmt.Errorf("internal error: %v\n%s", r, debug.Stack())
		}
	}()
	return p.Compute()
}
