package resourcelimit

import (
	"container/list"
	"context"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"
)

const (
	// A transfer is stalled if it has not moved pieceBytes in stallTime. That matters only while its
	// memory is needed.
	pieceBytes = 256 << 10
	stallTime  = 2 * time.Second
	// urgentStallTime replaces stallTime while responses take twice their share of the memory.
	urgentStallTime = 100 * time.Millisecond
	// stallCheck is how often a waiting reservation looks for stalled transfers.
	stallCheck = 250 * time.Millisecond
)

// pool is the memory for transfers in one direction. Reservations are granted in order of arrival.
type pool struct {
	size     int64
	reserved *semaphore.Weighted
	aborted  atomic.Uint64

	mu      sync.Mutex // guards what follows
	blocked list.List  // of *blockedCall, the oldest first
	held    int64      // the sum of their bytes
}

// blockedCall is a Read or Write that holds memory while it waits for its client.
type blockedCall struct {
	transfer *Transfer
	since    time.Time
	bytes    int64 // memory that is not reserved
	element  *list.Element
}

func newPool(size int64) *pool { return &pool{size: size, reserved: semaphore.NewWeighted(size)} }

// reserve waits for room for n bytes, and returns the amount to release, or 0 if it gave up. A
// request that exceeds the pool is granted three quarters of it, so that smaller ones can go on.
func (p *pool) reserve(ctx context.Context, n int64, wait time.Duration) int64 {
	n = min(n, p.size-p.size/4)
	if p.reserved.TryAcquire(n) {
		return n
	}
	ctx, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	go func() {
		for {
			p.abortStalled(stallTime, 0)
			select {
			case <-ctx.Done():
				return
			case <-time.After(stallCheck):
			}
		}
	}()
	if p.reserved.Acquire(ctx, n) != nil {
		return 0
	}
	return n
}

// block records a call until unblock. If too much memory is held, it aborts stalled calls.
func (p *pool) block(c *blockedCall) {
	p.mu.Lock()
	c.element = p.blocked.PushBack(c)
	p.held += c.bytes
	held := p.held
	p.mu.Unlock()
	if held > p.size {
		p.abortStalled(stallTime, p.size)
	}
	if held > p.ceiling() {
		p.relieve()
	}
}

// ceiling is the memory of blocked calls above which the pool is overfull: twice their share.
func (p *pool) ceiling() int64 { return 2 * p.size }

// overfull reports whether the blocked calls hold more than the ceiling.
func (p *pool) overfull() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.held > p.ceiling()
}

// relieve aborts calls that have stalled only briefly, until the pool is no longer overfull.
func (p *pool) relieve() { p.abortStalled(urgentStallTime, p.ceiling()) }

func (p *pool) unblock(c *blockedCall) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.remove(c)
}

func (p *pool) remove(c *blockedCall) {
	if c.element != nil {
		p.blocked.Remove(c.element)
		p.held -= c.bytes
		c.element = nil
	}
}

// abortStalled aborts the calls that have made no progress for the given time. It stops once they
// hold less than keep.
func (p *pool) abortStalled(stalled time.Duration, keep int64) {
	var victims []*Transfer
	now := time.Now()
	p.mu.Lock()
	for e := p.blocked.Front(); e != nil && p.held >= keep; {
		c := e.Value.(*blockedCall)
		e = e.Next()
		if now.Sub(c.since) >= stalled {
			victims = append(victims, c.transfer)
			p.remove(c)
		}
	}
	p.mu.Unlock()
	for _, t := range victims {
		p.aborted.Add(1)
		t.abort()
	}
}
