package conn

import (
	"sync"
	"time"
)

// The timeout of a try is short, so that a frozen node holds up no result. But on a slow uplink, or
// one that many uploads share, every try of a large request would time out. So once such requests
// have done nothing else for a while, they get more time, for as long as they need it.
const (
	largeRequest = 32 << 10
	slowAfter    = 10 * time.Second // outlasts a failover
	// The kernel goes on sending what an abandoned try has written, so each one delays the next.
	allowanceStep = 10 * time.Second
	maxAllowance  = 2 * time.Minute // a node waits no longer for the body of a request
	// A quick try ends the allowance, and a slow one renews it.
	quickTry, slowTry = 250 * time.Millisecond, 2 * time.Second
	allowanceLasts    = time.Minute
)

// uplink is what a worker has learned about the time that its large requests need.
type uplink struct {
	mu           sync.Mutex
	timeouts     int       // in a row
	stalledSince time.Time // when the first of them began
	stalledSize  int
	allowance    time.Duration
	slowUntil    time.Time
}

// allowanceFor returns the least timeout for a try of about size bytes.
func (u *uplink) allowanceFor(size int) time.Duration {
	if size < largeRequest {
		return 0
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	if time.Now().After(u.slowUntil) {
		return 0
	}
	return u.allowance
}

// note records that a try of about size bytes has just ended.
func (u *uplink) note(size int, began time.Time, timedOut bool) {
	if size < largeRequest {
		return
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	if timedOut {
		u.noteTimeout(size, began)
	} else {
		u.noteAnswer(size, began)
	}
}

func (u *uplink) noteTimeout(size int, began time.Time) {
	if u.timeouts == 0 {
		u.stalledSince = began
		u.stalledSize = size
	}
	u.timeouts++
	if time.Since(u.stalledSince) >= slowAfter {
		u.allowance = min(time.Duration(u.timeouts)*allowanceStep, maxAllowance)
		u.slowUntil = time.Now().Add(allowanceLasts)
	}
}

func (u *uplink) noteAnswer(size int, began time.Time) {
	if u.timeouts > 0 && size < u.stalledSize/2 {
		return // it says little about much larger requests
	}
	u.timeouts = 0
	if took := time.Since(began); took < quickTry {
		u.slowUntil = time.Time{}
	} else if took > slowTry && began.Before(u.slowUntil) {
		u.slowUntil = time.Now().Add(allowanceLasts)
	}
}
