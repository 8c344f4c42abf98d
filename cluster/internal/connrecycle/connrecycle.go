// Package connrecycle closes single connections of an HTTP server without failing a call.
//
// A client verifies a node only when it connects. After a change of the secret, one that lacks the
// new CA would therefore work until some restart, weeks later, when nobody is watching. Closing the
// sockets would show that at once, but would also fail the calls of all other clients, and make
// their workers look dead. So calls in flight finish, streams end with an error that clients retry,
// and the next response tells the client to hang up.
//
// Even an idle connection is left for its client to close: the end of a download may still be in its
// buffers, and a request may be on its way.
package connrecycle

import (
	"context"
	"crypto/tls"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"time"
)

const (
	checkInterval = time.Second
	// minAge keeps a client from connecting for each call, if its new connection is to be replaced too.
	minAge = 3 * time.Second
)

// Policy selects connections.
type Policy struct {
	Drain func(*tls.Conn) bool
	// Replace selects those that only take no further calls. Their streams continue.
	Replace func(*tls.Conn) bool
}

// Drainer drains the outdated connections of one server.
type Drainer struct {
	policy Policy

	mu   sync.Mutex // guards open
	open map[net.Conn]*connection
}

type connection struct {
	secured  *tls.Conn
	opened   time.Time
	draining context.Context // done once the connection is being drained
	begin    context.CancelFunc
	replaced atomic.Bool
}

type connectionKey struct{}

// Attach wraps the Handler, ConnContext and ConnState of a server that has all three, and is not
// serving yet.
func Attach(server *http.Server, policy Policy) *Drainer {
	d := &Drainer{policy: policy, open: map[net.Conn]*connection{}}
	server.Handler = askToHangUp(server.Handler)
	connContext := server.ConnContext
	server.ConnContext = func(ctx context.Context, conn net.Conn) context.Context {
		return d.add(connContext(ctx, conn), conn)
	}
	connState := server.ConnState
	server.ConnState = func(conn net.Conn, state http.ConnState) {
		connState(conn, state)
		if state == http.StateClosed || state == http.StateHijacked {
			d.remove(conn)
		}
	}
	return d
}

// Started returns a context that is done once the connection of a request is being drained. A
// handler that could otherwise run forever must then return.
func Started(request context.Context) context.Context {
	if c, ok := request.Value(connectionKey{}).(*connection); ok {
		return c.draining
	}
	return context.Background()
}

func (d *Drainer) add(ctx context.Context, conn net.Conn) context.Context {
	secured, ok := conn.(*tls.Conn)
	if !ok {
		return ctx
	}
	c := &connection{secured: secured, opened: time.Now()}
	c.draining, c.begin = context.WithCancel(context.Background())
	d.mu.Lock()
	defer d.mu.Unlock()
	d.open[conn] = c
	return context.WithValue(ctx, connectionKey{}, c)
}

func (d *Drainer) remove(conn net.Conn) {
	d.mu.Lock()
	defer d.mu.Unlock()
	delete(d.open, conn)
}

func askToHangUp(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		c, ok := r.Context().Value(connectionKey{}).(*connection)
		if ok && (c.replaced.Load() || c.draining.Err() != nil) {
			w.Header().Set("Connection", "close") // in HTTP/2, net/http sends GOAWAY for it
		}
		next.ServeHTTP(w, r)
	})
}

// Run drains connections until ctx is done.
func (d *Drainer) Run(ctx context.Context) {
	ticker := time.NewTicker(checkInterval)
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
			d.check()
		}
	}
}

func (d *Drainer) check() {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, c := range d.open {
		if d.policy.Drain(c.secured) {
			c.begin()
		}
		if time.Since(c.opened) >= minAge && d.policy.Replace(c.secured) {
			c.replaced.Store(true)
		}
	}
}
