package api

import (
	"cmp"
	"context"
	"net"
	"net/http"
	"time"

	"connectrpc.com/connect"

	"github.com/fanfold/fanfold/sdk/api/wire"
)

// DefaultProxyGrace is how long the session of a worker behind a proxy survives the loss of its
// connection. The leader cannot tell a restart of the proxy from a crash of the worker.
const DefaultProxyGrace = 10 * time.Second

// keepAliveEvery is the interval of keep-alive messages; see wire.KeepAliveHeader.
const keepAliveEvery = time.Second

// connection is what a handler can learn about the way that its request came.
type connection struct {
	r        *http.Request
	stopRead func() // makes a stream's Receive return
}

type connectionKey struct{}

func connectionOf(ctx context.Context) *connection {
	c, _ := ctx.Value(connectionKey{}).(*connection)
	return c
}

// withConnection rejects calls that are meant for another cluster, and prepares the others.
func (s *server) withConnection(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if isServerStream(r.URL.Path) {
			w.Header().Set("X-Accel-Buffering", "no") // nginx would hold back small messages
			if r.Header.Get(wire.KeepAliveHeader) != "" {
				w.Header().Set(wire.KeepAliveHeader, "1")
			}
		}
		c := &connection{r: r, stopRead: func() { _ = http.NewResponseController(w).SetReadDeadline(time.Unix(1, 0)) }}
		next.ServeHTTP(w, r.WithContext(context.WithValue(r.Context(), connectionKey{}, c)))
	})
}

// ownClusterOnly rejects a call whose client has followed an address into the wrong cluster. It
// comes before authorization, because the other cluster's token is unknown here.
func (s *server) ownClusterOnly(next http.Handler) http.Handler {
	errors := connect.NewErrorWriter()
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if want := r.Header.Get(wire.ClusterHeader); want != "" && want != s.h.ClusterID() {
			refuseCall(errors, w, r, codeNotLeader, "this node belongs to another cluster")
			return
		}
		next.ServeHTTP(w, r)
	})
}

// proxied reports whether a call came through a proxy, a forwarded port or another node. A TCP proxy
// adds no header, so any address other than this node's own counts as one.
func (s *server) proxied(ctx context.Context) bool {
	c := connectionOf(ctx)
	if c == nil || s.cfg.Address == "" {
		return false
	}
	r := c.r
	for _, header := range []string{forwardedHeader, wire.KeepAliveHeader, "X-Forwarded-For", "Forwarded", "Via"} {
		if r.Header.Get(header) != "" {
			return true
		}
	}
	address := cmp.Or(r.Header.Get(wire.AddressHeader), r.Host)
	if address == s.cfg.Address {
		return false
	}
	local, ok := ctx.Value(http.LocalAddrContextKey).(*net.TCPAddr)
	if !ok {
		return true
	}
	_, port, _ := net.SplitHostPort(local.String())
	return address != local.String() && !(local.IP.IsLoopback() && address == "localhost:"+port)
}

// keepAlives returns the times at which a stream owes its client an empty message, if it asked.
func keepAlives(ctx context.Context) (due <-chan time.Time, stop func()) {
	if c := connectionOf(ctx); c == nil || c.r.Header.Get(wire.KeepAliveHeader) == "" {
		return nil, func() {}
	}
	ticker := time.NewTicker(keepAliveEvery)
	return ticker.C, ticker.Stop
}
