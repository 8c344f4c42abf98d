// Package valuecache lets the tasks of a process use one copy of a value that is expensive to load.
package valuecache

import (
	"context"
	"maps"
	"sync"
	"time"
)

// linger is how long a value outlives its last user. Without it, a worker with one slot would load
// the value for every task.
const linger = 30 * time.Second

// Cache holds values while they are in use. It is safe for concurrent use, and its zero value is
// empty.
type Cache struct {
	mu      sync.Mutex
	entries map[any]*entry
}

type entry struct {
	// The cache's mutex guards these.
	job       string // of the latest user
	users     int
	idleSince time.Time

	lock  chan struct{} // guards value; a channel, so that a canceled task stops waiting
	value any
}

// Get returns the value of a key, which stays in use until ctx is done. Only one caller loads at a
// time. An error is not shared, because it may be the cancellation of that caller alone.
func (c *Cache) Get(ctx context.Context, job string, key any, load func() (any, error)) (any, error) {
	e := c.acquire(job, key)
	context.AfterFunc(ctx, func() { c.release(key, e) })
	select {
	case e.lock <- struct{}{}:
		defer func() { <-e.lock }()
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
	if e.value == nil {
		value, err := load()
		if err != nil {
			return nil, err
		}
		e.value = value
	}
	return e.value, nil
}

func (c *Cache) acquire(job string, key any) *entry {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.entries == nil {
		c.entries = map[any]*entry{}
	}
	e := c.entries[key]
	if e == nil {
		// A series of short jobs must not pile up their values.
		maps.DeleteFunc(c.entries, func(_ any, old *entry) bool { return old.users == 0 && old.job != job })
		e = &entry{lock: make(chan struct{}, 1)}
		c.entries[key] = e
	}
	e.job = job
	e.users++
	return e
}

func (c *Cache) release(key any, e *entry) {
	c.mu.Lock()
	defer c.mu.Unlock()
	e.users--
	if e.users == 0 {
		e.idleSince = time.Now()
		time.AfterFunc(linger, func() { c.expire(key) })
	}
}

func (c *Cache) expire(key any) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if e := c.entries[key]; e != nil && e.users == 0 && time.Since(e.idleSince) >= linger {
		delete(c.entries, key)
	}
}
