package conn

import (
	"context"
	"net/http"
	"net/http/httptrace"
	"sync/atomic"
	"time"

	"github.com/fanfold/fanfold/sdk/internal/lagtimeout"
)

// An upload that fills a slow link delays every other packet, often by seconds. The usual limits for
// a dial, a ping or a try would then blame a healthy node.

const (
	// patientIdle is the size of the pool for patient requests: as many heartbeats as fit into a
	// lease, and the reports beside them.
	patientIdle = 10
	// delayLasts is how long a measured delay is assumed. It spans several separate heartbeats.
	delayLasts = 15 * time.Second
)

type patientKey struct{}

// Patiently returns a context for a request that only this limit ends.
func Patiently(ctx context.Context, limit time.Duration) (context.Context, context.CancelFunc) {
	return lagtimeout.Context(context.WithValue(ctx, patientKey{}, limit), limit)
}

// WithSendTime returns a context for one request, and a function that returns a time before any of
// the request was sent. On a full link, a request can wait many seconds for its connection.
func WithSendTime(ctx context.Context) (context.Context, func() time.Time) {
	began := time.Now()
	var waited atomic.Int64
	trace := &httptrace.ClientTrace{GotConn: func(httptrace.GotConnInfo) {
		// The response may belong to any try, so only the first counts.
		waited.CompareAndSwap(0, max(int64(time.Since(began)), 1))
	}}
	sent := func() time.Time { return began.Add(time.Duration(waited.Load())) }
	return httptrace.WithClientTrace(ctx, trace), sent
}

// apart returns a context for a large request to base that may be slow. On the shared connection, a
// ping would wait behind that request, and its timeout would end all calls.
func (r *Router) apart(ctx context.Context, base string) context.Context {
	if r.Proxied(base) { // there is no shared connection
		return ctx
	}
	return context.WithValue(ctx, patientKey{}, TryTimeout)
}

func isPatient(ctx context.Context) bool { return ctx.Value(patientKey{}) != nil }

// dialLimit returns the timeout of a dial, and of its TLS handshake.
func dialLimit(ctx context.Context) time.Duration {
	limit, _ := ctx.Value(patientKey{}).(time.Duration)
	return max(limit, dialTimeout)
}

// delay is how long a small request has taken during an upload.
type delay struct {
	took  time.Duration
	noted time.Time
}

// NoteDelay records how long a small request has just taken during an upload. Polls and a polling
// worker's messages get more time accordingly.
func (r *Router) NoteDelay(took time.Duration) { r.delay.Store(&delay{took, time.Now()}) }

// IsLinkFull reports whether small requests currently wait behind an upload. A frozen node does not
// have that effect: it answers none, and the other nodes answer at once.
func (r *Router) IsLinkFull() bool { return r.recentDelay() >= time.Second }

// recentDelay returns the duration of the latest NoteDelay, or 0 if that is no longer recent.
func (r *Router) recentDelay() time.Duration {
	if d := r.delay.Load(); d != nil && time.Since(d.noted) < delayLasts {
		return d.took
	}
	return 0
}

// sendLarge sends a large request over HTTP/1.1, and marks its connection as uploading meanwhile.
func sendLarge(by *http.Transport, r *http.Request) (*http.Response, error) {
	var used *ownConn
	trace := &httptrace.ClientTrace{GotConn: func(got httptrace.GotConnInfo) {
		if conn, ok := ownConnOf(got.Conn); ok {
			conn.uploading.Store(true)
			used = conn
		}
	}}
	res, err := by.RoundTrip(r.WithContext(httptrace.WithClientTrace(r.Context(), trace)))
	if err == nil && used != nil {
		used.uploading.Store(false)
	}
	return res, err
}
