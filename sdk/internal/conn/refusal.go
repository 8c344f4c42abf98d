package conn

import (
	"net/http"
	"time"
)

// A proxy's rate limit may count the requests that it denies. Workers that reconnect at their usual
// pace would then keep it exceeded long after an outage.
const (
	// The errors of one bad backend add no pause. It is short, because a proxied worker has just
	// 10 s to reconnect, and other clients may be the ones that exceed the limit.
	refusedAfter, refusedPause = 500 * time.Millisecond, 300 * time.Millisecond
	// If the first response 429 in a while follows this many other errors in one outage, the
	// workers' own retries have exceeded the limit.
	ownRetries, aWhile = 3, time.Minute
	// They then send fewer requests than when they are connected. That outlasts a welcome, because
	// the limit may have had room for just one request.
	throttledPause, throttledFor = PollWait, 30 * time.Second
	// If the cluster is running, a default lease has ended by then.
	lockedOutAfter, lockedOutPause = 15 * time.Second, 3 * time.Second
)

// noteResponse records the status of a request's response, or that there was none.
func (r *Router) noteResponse(res *http.Response) {
	var status int32
	if res != nil {
		status = int32(res.StatusCode)
	}
	if r.lastStatus.Load() != status { // a store by every call would contend
		r.lastStatus.Store(status)
	}
}

// ProxyStatus returns the status of the latest response, unless base is known to be a node.
func (r *Router) ProxyStatus(base string) int {
	if p, known := r.pathTo(hostOf(base)); known && !p.proxied {
		return 0
	}
	return int(r.lastStatus.Load())
}

// Refusals spaces a worker's tries to reconnect through a proxy.
type Refusals struct {
	otherErrors    int       // failed tries without a response 429, since the last welcome
	limitedAt      time.Time // of the last response 429
	throttledUntil time.Time
}

// Welcomed ends an outage.
func (r *Refusals) Welcomed() { r.otherErrors = 0 }

// Pause returns what to add to the pause after a failed try, when the outage has lasted this long.
// proxyStatus is 0 unless a proxy has refused the try.
func (r *Refusals) Pause(proxyStatus int, outage time.Duration) time.Duration {
	if proxyStatus == http.StatusTooManyRequests {
		return r.pauseAtRateLimit(outage)
	}
	r.otherErrors++
	isDown := proxyStatus >= http.StatusBadGateway && proxyStatus <= http.StatusGatewayTimeout
	if isDown && outage >= refusedAfter {
		return refusedPause
	}
	return 0
}

func (r *Refusals) pauseAtRateLimit(outage time.Duration) time.Duration {
	if r.otherErrors >= ownRetries && time.Since(r.limitedAt) > aWhile {
		r.throttledUntil = time.Now().Add(throttledFor)
	}
	r.limitedAt = time.Now()
	switch {
	case outage >= lockedOutAfter:
		return lockedOutPause
	case time.Now().Before(r.throttledUntil):
		return throttledPause
	case outage >= refusedAfter:
		return refusedPause
	}
	return 0
}
