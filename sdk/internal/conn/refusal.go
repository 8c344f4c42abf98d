package conn

import (
	"net/http"
	"time"
)

// A proxy's rate limit may count the requests that it denies. Workers that reconnect at their usual
// pace would then keep it exceeded long after an outage.
const (
	// The errors of one bad backend add no pause. It is short, because a proxied worker has just
	// 10 s to reconnect.
	refusedAfter, refusedPause = 500 * time.Millisecond, 300 * time.Millisecond
	// If the cluster is running, a default lease has ended by then.
	throttledAfter, throttledPause = 15 * time.Second, 3 * time.Second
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

// RefusalPause returns the pause that a worker adds when a try at base has failed without an error
// from a node, and its outage has lasted this long. It is 0 unless a proxy has refused the try.
func (r *Router) RefusalPause(base string, outage time.Duration) time.Duration {
	if p, known := r.pathTo(hostOf(base)); (known && !p.proxied) || outage < refusedAfter {
		return 0
	}
	switch r.lastStatus.Load() {
	case http.StatusTooManyRequests:
		if outage >= throttledAfter {
			return throttledPause
		}
		return refusedPause
	case http.StatusBadGateway, http.StatusServiceUnavailable, http.StatusGatewayTimeout:
		return refusedPause
	}
	return 0
}
