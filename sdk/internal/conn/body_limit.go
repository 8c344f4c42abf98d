package conn

import (
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/fanfold/fanfold/sdk/api/wire"
)

// A proxy's backends can have different body limits, so one response 413 proves little. But most
// proxies have one limit. Repeats then only occupy the link, and a proxy may block a client that
// causes many errors. So all requests share a few repeats.
//
// A request that passes after one of at most its size was rejected shows that the limits do differ.
// Up to its size, repeats are then called checks, and continue until so many fail that the limit
// must have been lowered.
const (
	sharedRepeats, sharedRepeatsPeriod = 3, time.Minute
	sharedRepeatsWindow                = time.Second // from a request's first try
	sharedChecks                       = 11
	// A request waits this long for the checks of others, which an outage can hold up.
	checkWait, checkWaitStep = 5 * time.Second, 10 * time.Millisecond
	maxTries                 = 24
	// Before a request gives up, it waits to see whether others pass.
	bodyLimitPause = 200 * time.Millisecond
)

// bodyLimit is what a client has learned about a proxy's body limits.
type bodyLimit struct {
	mu               sync.Mutex
	smallestRejected int // 0 before the first rejection
	largestPassed    int // of the requests that show that the limits differ
	repeatsLeft      int
	refillAt         time.Time
	checksRunning    int
	failedChecks     []int // sizes; they start over when a request as large as one of them passes
}

// PastBodyLimit calls send, which makes a request of about size bytes. It repeats that while a
// proxy may be wrong to find the request too large.
func (r *Router) PastBodyLimit(size int, send func() error) error {
	b := &r.bodyLimit
	began := time.Now()
	isCheck := false
	for tries := 1; ; tries++ {
		err := send()
		if err == nil {
			b.passed(size, tries)
		}
		rejected := errors.Is(err, wire.ErrBodyTooLarge)
		if rejected {
			b.rejected(size)
		}
		if isCheck {
			b.endCheck(size, rejected)
		}
		lowered := isCheck && !b.hasPassed(size)
		if !rejected || lowered || !b.awaitRepeat(size, tries, began) {
			return err
		}
		isCheck = b.hasPassed(size)
		if isCheck && !b.awaitCheck(size) {
			return err
		}
	}
}

func (b *bodyLimit) passed(size, tries int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.smallestRejected > 0 && size >= b.smallestRejected {
		b.largestPassed = max(b.largestPassed, size)
	}
	if len(b.failedChecks) > 0 && size >= slices.Min(b.failedChecks) {
		b.failedChecks = nil
	}
	if tries > 1 { // the limits do differ
		b.repeatsLeft = sharedRepeats
	}
}

func (b *bodyLimit) rejected(size int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.smallestRejected == 0 || size < b.smallestRejected {
		b.smallestRejected = size
	}
}

// awaitRepeat returns whether a request that was rejected this often gets another try.
func (b *bodyLimit) awaitRepeat(size, tries int, began time.Time) bool {
	if tries >= maxTries {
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

// awaitCheck begins a check, unless those of other requests show first that the limit was lowered.
func (b *bodyLimit) awaitCheck(size int) bool {
	deadline := time.Now().Add(checkWait)
	for b.hasPassed(size) {
		if b.beginCheck(time.Now().After(deadline)) {
			return true
		}
		time.Sleep(checkWaitStep)
	}
	return false
}

func (b *bodyLimit) beginCheck(overdue bool) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.checksRunning+len(b.failedChecks) >= sharedChecks && !overdue {
		return false
	}
	b.checksRunning++
	return true
}

func (b *bodyLimit) endCheck(size int, rejected bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.checksRunning--
	if rejected {
		b.failedChecks = append(b.failedChecks, size)
	}
	if len(b.failedChecks) >= sharedChecks {
		b.largestPassed, b.failedChecks = 0, nil
	}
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

// MaxRequest keeps a request below the 1 MiB that stock proxies accept.
const MaxRequest = 900 << 10
