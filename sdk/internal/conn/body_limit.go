package conn

import (
	"errors"
	"sync"
	"time"

	"github.com/fanfold/fanfold/sdk/api/wire"
)

// A proxy's backends can have different body limits, so one response 413 proves little. But most
// proxies have one limit. Repeats then only occupy the link, and a proxy may block a client that
// causes many errors. So all requests share a few repeats, unless their size has passed before.
const (
	sharedRepeats, sharedRepeatsPeriod = 3, time.Minute
	sharedRepeatsWindow                = time.Second // from a request's first try
	triesOfKnownSize                   = 12
	// Before a request gives up, it waits to see whether others pass.
	bodyLimitPause = 200 * time.Millisecond
)

// bodyLimit is what a client has learned about a proxy's body limits.
type bodyLimit struct {
	mu            sync.Mutex
	largestPassed int
	repeatsLeft   int
	refillAt      time.Time
}

// PastBodyLimit calls send, which makes a request of about size bytes. It repeats that while a
// proxy may be wrong to find the request too large.
func (r *Router) PastBodyLimit(size int, send func() error) error {
	began := time.Now()
	for tries := 1; ; tries++ {
		err := send()
		if err == nil {
			r.bodyLimit.passed(size, tries)
		}
		if !errors.Is(err, wire.ErrBodyTooLarge) || !r.bodyLimit.awaitRepeat(size, tries, began) {
			return err
		}
	}
}

func (b *bodyLimit) passed(size, tries int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.largestPassed = max(b.largestPassed, size)
	if tries > 1 { // the limits do differ
		b.repeatsLeft = sharedRepeats
	}
}

// awaitRepeat returns whether a request that was rejected this often gets another try.
func (b *bodyLimit) awaitRepeat(size, tries int, began time.Time) bool {
	if tries >= triesOfKnownSize {
		b.forget()
		return false
	}
	if b.mayRepeat(size, began) {
		return true
	}
	time.Sleep(bodyLimitPause)
	return b.mayRepeat(size, began)
}

func (b *bodyLimit) mayRepeat(size int, began time.Time) bool {
	return b.hasPassed(size) || (time.Since(began) < sharedRepeatsWindow && b.takeRepeat())
}

// forget assumes that the limit has been lowered.
func (b *bodyLimit) forget() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.largestPassed = 0
}

func (b *bodyLimit) hasPassed(size int) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return size <= b.largestPassed
}

func (b *bodyLimit) takeRepeat() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	if now := time.Now(); now.After(b.refillAt) {
		b.repeatsLeft = sharedRepeats
		b.refillAt = now.Add(sharedRepeatsPeriod)
	}
	b.repeatsLeft--
	return b.repeatsLeft >= 0
}
