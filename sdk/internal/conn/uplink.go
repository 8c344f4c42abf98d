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
	// A failover is shorter, and a proxy hardly chooses one frozen node so often in a row.
	slowAfter, slowAfterTimeouts = 10 * time.Second, 8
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

// IsUplinkSlow reports whether large results currently get more time.
func (r *Router) IsUplinkSlow() bool { return r.uplink.allowanceFor(largeRequest) > TryTimeout }

// allowanceFor returns the least timeout for a try of about size bytes.
func (u *uplink) allowanceFor(size int) time.Duration {
	if size < largeRequest {
		return 0
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	switch {
	case time.Now().Before(u.slowUntil):
		return u.allowance
	case u.timeouts >= slowAfterTimeouts: // short tries would only fill the link further
		return TryTimeout
	}
	return 0
}

// note records that a try of about size bytes has just ended.
func (u *uplink) note(size int, began time.Time, timedOut bool) {
	// A full link delays small requests too, but less.
	if size < largeRequest && (!timedOut || time.Since(began) < slowTry) {
		return
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	switch {
	case size < largeRequest: // so a node is to blame, and not the link
		u.timeouts = 0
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
	if u.timeouts >= slowAfterTimeouts && time.Since(u.stalledSince) >= slowAfter {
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
