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

// A proxy's backends can have different body limits, so one response 413 proves little. The repeats
// are brief, so that they do not occupy a slow link.
const bodyLimitTries, bodyLimitTime = 12, time.Second

// PastBodyLimit calls send, and repeats that for a moment while a proxy finds the request too large.
func PastBodyLimit(send func() error) error {
	began := time.Now()
	for tries := 1; ; tries++ {
		err := send()
		if !errors.Is(err, wire.ErrBodyTooLarge) || tries == bodyLimitTries || time.Since(began) >= bodyLimitTime {
			return err
		}
	}
}
