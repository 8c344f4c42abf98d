package wire

import (
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"sync"
	"time"
)

// BusyMax is the longest Retry-After delay that a client honors.
const BusyMax = time.Minute

// Busy is the error for a response 429 or 503 with a Retry-After header, from a proxy in front of
// the nodes.
type Busy struct {
	Status string
	After  time.Duration // the remaining delay, at most BusyMax
	// Unknown means that the request was sent and got a 503, so it may have taken effect.
	Unknown bool
}

func (e *Busy) Error() string {
	return fmt.Sprintf("a proxy in front of the nodes responded with %s and asked for a pause of %v", e.Status, e.After.Round(time.Millisecond))
}

// BusyOf returns the [Busy] in err's chain, or nil.
func BusyOf(err error) *Busy {
	var b *Busy
	errors.As(err, &b)
	return b
}

// Heeding is an HTTP client that honors Retry-After. Until a host's delay has passed, every request
// to it (calls, streams and leader lookups) fails with a [Busy] without being sent. It is safe for
// concurrent use.
type Heeding struct {
	By *http.Client

	mu    sync.Mutex // guards until
	until map[string]pause
}

type pause struct {
	status string
	end    time.Time
}

// Do sends a request, like [http.Client.Do]. It returns [ErrBodyTooLarge] for a response 413.
func (h *Heeding) Do(r *http.Request) (*http.Response, error) {
	if b := h.paused(r.URL.Host); b != nil {
		if r.Body != nil {
			_ = r.Body.Close()
		}
		return nil, b
	}
	res, err := h.By.Do(r)
	if err == nil && res.StatusCode == http.StatusRequestEntityTooLarge {
		_ = res.Body.Close()
		return nil, ErrBodyTooLarge
	}
	if err != nil || (res.StatusCode != http.StatusTooManyRequests && res.StatusCode != http.StatusServiceUnavailable) {
		return res, err
	}
	after, ok := retryAfter(res.Header)
	if !ok {
		return res, nil
	}
	_ = res.Body.Close()
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.until == nil {
		h.until = make(map[string]pause)
	}
	h.until[r.URL.Host] = pause{res.Status, time.Now().Add(after)}
	return nil, &Busy{Status: res.Status, After: after, Unknown: res.StatusCode == http.StatusServiceUnavailable}
}

func (h *Heeding) paused(host string) *Busy {
	h.mu.Lock()
	defer h.mu.Unlock()
	p, ok := h.until[host]
	if !ok {
		return nil
	}
	after := time.Until(p.end)
	if after <= 0 {
		delete(h.until, host)
		return nil
	}
	return &Busy{Status: p.status, After: after}
}

// retryAfter parses a Retry-After header (RFC 9110, 10.2.3). A date is taken relative to the
// response's Date header, so that clock skew does not matter.
func retryAfter(h http.Header) (time.Duration, bool) {
	text := h.Get("Retry-After")
	if n, err := strconv.ParseUint(text, 10, 32); err == nil {
		return min(time.Duration(n)*time.Second, BusyMax), true
	}
	at, err := http.ParseTime(text)
	if err != nil {
		return 0, false
	}
	now, err := http.ParseTime(h.Get("Date"))
	if err != nil {
		now = time.Now()
	}
	return min(max(0, at.Sub(now)), BusyMax), true
}
