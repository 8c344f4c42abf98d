package conn

import (
	"errors"
	"net/http"
	"time"

	"github.com/fanfold/fanfold/sdk/api/wire"
)

// A proxy's rate limit may count the requests that it denies. Workers that reconnect at their usual
// pace would then keep it exceeded long after an outage.
const (
	// After a failover's time, the pause grows only a little, because a proxied worker has just
	// 10 s to reconnect.
	refusedAfter, refusedPause = 2 * time.Second, 300 * time.Millisecond
	// After a default lease, quick tries save no task.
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

// A proxy's backends can have different body limits, so one response 413 proves little. But most
// proxies have one limit. So the repeats are few and brief: they occupy the link, and a proxy may
// block a client that causes many errors.
const (
	bodyLimitTries, bodyLimitTime = 3, time.Second
	mixedLimitTries               = 12 // once a repeat has passed
	// Before it gives up, a request waits for the repeats of the others.
	bodyLimitPause = 200 * time.Millisecond
)

// PastBodyLimit calls send, and repeats that while a proxy may be wrong to find the request too
// large.
func (r *Router) PastBodyLimit(send func() error) error {
	began := time.Now()
	for tries := 1; ; tries++ {
		err := send()
		if err == nil && tries > 1 {
			r.mixedLimits.Store(true)
		}
		if !errors.Is(err, wire.ErrBodyTooLarge) {
			return err
		}
		if tries == mixedLimitTries {
			r.mixedLimits.Store(false)
			return err
		}
		if r.mixedLimits.Load() || (tries < bodyLimitTries && time.Since(began) < bodyLimitTime) {
			continue
		}
		time.Sleep(bodyLimitPause)
		if !r.mixedLimits.Load() {
			return err
		}
	}
}
