package conn

import (
	"context"
	"sync"
	"time"
)

// The timeout of a try is short, so that a frozen node holds up no result. But on a slow uplink, or
// one that many uploads share, every try of a large request would time out. So once such requests
// have done nothing else for a while, they get more time, for as long as they need it.
//
// Such a stall can also mean that requests are being lost. A long try would then miss the route's
// recovery, and its task could time out and run again. So only a probe can grant that time, and a
// long try is abandoned if a probe or another try shows that it should have passed.
const (
	largeRequest = 32 << 10
	// A failover is shorter, and a proxy hardly chooses one frozen node so often in a row.
	slowAfter, slowAfterTimeouts = 10 * time.Second, 8
	maxAllowance                 = 2 * time.Minute // a node waits no longer for the body of a request
	// All reports wait behind a worker's message, and the cluster repeats a task that is not
	// reported 20 s after its timeout.
	maxMessageAllowance = 15 * time.Second
	slowTry             = 2 * time.Second // a quicker try ends the allowance, and a slower one renews it
	allowanceLasts      = time.Minute
	headroom            = 4 // an allowance is this many times what a request has needed
)

// uplink is what a worker has learned about the time that its large requests need.
type uplink struct {
	mu           sync.Mutex
	timeouts     int       // in a row
	stalledSince time.Time // when the first of them began
	stalledSize  int
	allowance    time.Duration // 0 unless a probe has granted it
	slowUntil    time.Time
	nextProbe    time.Time // in a stall
	probeSent    time.Time // the latest one during a long try
	probeBegan   time.Time // of the latest probe that was answered
	probeTook    time.Duration
	longTries    context.Context // ends when they are abandoned
	abandon      context.CancelFunc
	smallLost    time.Time // when a small request last timed out
	neededTime   bool      // the latest large request has passed, but would have missed a short try
}

// IsUplinkSlow reports whether large requests currently stall or need more time.
func (r *Router) IsUplinkSlow() bool {
	r.uplink.mu.Lock()
	defer r.uplink.mu.Unlock()
	return time.Now().Before(r.uplink.slowUntil)
}

// IsTooSlowFor reports whether IsUplinkSlow concerns a message of that size.
func (r *Router) IsTooSlowFor(size int) bool { return size >= largeRequest && r.IsUplinkSlow() }

// SuspectsNode reports whether a small request has timed out since that time. A slow link lets
// those pass, and a frozen node does not.
func (r *Router) SuspectsNode(since time.Time) bool {
	r.uplink.mu.Lock()
	defer r.uplink.mu.Unlock()
	return r.uplink.smallLost.After(since)
}

// begin returns the least timeout for a new try of about size bytes, and a context that ends if the
// try must be abandoned sooner.
func (u *uplink) begin(size int) (time.Duration, context.Context) {
	if size < largeRequest {
		return 0, context.Background()
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	switch {
	case u.allowance > 0 && time.Now().Before(u.slowUntil):
		return u.allowance, u.longTries
	case u.timeouts >= slowAfterTimeouts: // short tries would only fill the link further
		return TryTimeout, context.Background()
	case u.neededTime: // each chunk would otherwise begin with futile tries
		return TryTimeout, context.Background()
	}
	return 0, context.Background()
}

// note records that a try of about size bytes has just ended.
func (u *uplink) note(size int, began time.Time, timedOut bool) {
	if size < largeRequest && !timedOut {
		return
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	switch {
	case size < largeRequest:
		u.smallLost = time.Now()
		// A full link delays small requests too, but less. So a node is to blame, and not the link.
		if time.Since(began) >= slowTry {
			u.timeouts = 0
		}
	case timedOut:
		u.noteTimeout(size, began)
	default:
		u.noteAnswer(size, began)
	}
}

func (u *uplink) noteTimeout(size int, began time.Time) {
	if u.timeouts == 0 {
		u.stalledSince = began
		u.stalledSize = size
	}
	u.timeouts++
	u.neededTime = false
	age := time.Since(u.stalledSince)
	wasSlow := began.Before(u.slowUntil)
	if wasSlow && u.allowance > 0 {
		u.allowance = min(max(u.allowance, age), maxAllowance)
	} else {
		u.allowance = 0
	}
	if wasSlow || (u.timeouts >= slowAfterTimeouts && age >= slowAfter) {
		u.slowUntil = time.Now().Add(allowanceLasts)
	}
}

func (u *uplink) noteAnswer(size int, began time.Time) {
	took := time.Since(began)
	projected := u.project(size, took)
	u.neededTime = projected >= shortTryTimeout
	switch {
	case projected < slowTry:
		u.endAllowance()
	case u.timeouts > 0 && size < u.stalledSize/2:
		return // it says little about much larger requests
	case took > slowTry && began.Before(u.slowUntil):
		u.allowance = min(u.allowance, max(headroom*projected, slowAfter))
		u.slowUntil = time.Now().Add(allowanceLasts)
	}
	u.timeouts = 0
}

// project returns what the stalled request would have taken at the speed of another one.
func (u *uplink) project(size int, took time.Duration) time.Duration {
	return took * time.Duration(max(u.stalledSize/size, 1))
}

func (u *uplink) endAllowance() {
	u.slowUntil = time.Time{}
	if u.longTries != nil {
		u.abandon()
		u.longTries = nil
	}
}
