package reqlimit

import (
	"net/http"
	"time"
)

// BodyTimeout is how long a client may take to send the body of a request.
const BodyTimeout = 2 * time.Minute

// smallHTTP2Body is the size up to which the body of an HTTP/2 request gets no deadline. There a
// deadline costs a message to the connection's goroutine, and a stalled request holds no connection
// of its own.
const smallHTTP2Body = 32 << 10

// WithDeadline gives each request BodyTimeout to send its body, unless isStream returns true for
// its path. The deadline has no effect once the body has been read, so a handler may wait longer.
func WithDeadline(next http.Handler, isStream func(path string) bool) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		small := r.ContentLength == 0 || (r.ProtoMajor > 1 && r.ContentLength > 0 && r.ContentLength <= smallHTTP2Body)
		if !small && !isStream(r.URL.Path) {
			_ = http.NewResponseController(w).SetReadDeadline(time.Now().Add(BodyTimeout))
		}
		next.ServeHTTP(w, r)
	})
}
