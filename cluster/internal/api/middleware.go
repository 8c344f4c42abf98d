package api

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"mime"
	"net"
	"net/http"
	"runtime/debug"
	"strings"
	"time"

	"connectrpc.com/connect"
	"github.com/cockroachdb/pebble/v2"

	"github.com/fanfold/fanfold/cluster/internal/api/authz"
	"github.com/fanfold/fanfold/cluster/internal/api/convert"
	"github.com/fanfold/fanfold/sdk/api/wire"
)

// recovered converts a handler's panic to an error. One panic is expected: Pebble's, when a read
// uses a store that was just closed for a snapshot installation or a shutdown.
func (s *server) recovered(_ context.Context, spec connect.Spec, _ http.Header, p any) error {
	if err, ok := p.(error); ok && errors.Is(err, pebble.ErrClosed) {
		return s.fail(err)
	}
	s.logger.Error("panic in a handler", "procedure", spec.Procedure, "panic", p, "stack", string(debug.Stack()))
	return s.fail(fmt.Errorf("panic: %v", p))
}

// withSizeLimit rejects a call whose Content-Length is too large before reading it, with an API
// error. Connect's own limit still applies to calls of unknown length, but its error has no
// details.
func (s *server) withSizeLimit(next http.Handler) http.Handler {
	errors := connect.NewErrorWriter()
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.ContentLength > readMax && errors.IsSupported(r) {
			_ = errors.Write(w, r, s.fail(convert.TooLarge(
				"the request is %d bytes; the maximum is %d: split it into several calls",
				r.ContentLength, readMax)))
			return
		}
		next.ServeHTTP(w, r)
	})
}

// requireContentType explains the error to a client that posts a call as a form or as text, which
// is curl's default. Connect rejects such a call too, but with an empty response.
func requireContentType(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		kind, _, _ := mime.ParseMediaType(r.Header.Get("Content-Type"))
		if r.Method != http.MethodPost ||
			(kind != "" && kind != "application/x-www-form-urlencoded" && !strings.HasPrefix(kind, "text/")) {
			next.ServeHTTP(w, r)
			return
		}
		w.Header().Set("Accept-Post", "application/json")
		w.Header().Set("Content-Type", "application/json")
		w.WriteHeader(http.StatusUnsupportedMediaType)
		_, _ = w.Write([]byte(`{"code":"invalid_argument","message":"send JSON with the header content-type: application/json"}` + "\n"))
	})
}

// wrapDashboard cancels the dashboard's GET requests when the node stops, because a live page would
// delay the shutdown. After a panic it aborts the response, so that the browser retries instead of
// showing half a page.
func (s *server) wrapDashboard(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		defer func() {
			if p := recover(); p != nil {
				if p != http.ErrAbortHandler {
					_ = s.recovered(r.Context(), connect.Spec{Procedure: r.URL.Path}, r.Header, p)
				}
				panic(http.ErrAbortHandler)
			}
		}()
		if serving, ok := r.Context().Value(servingKey{}).(context.Context); ok && r.Method == http.MethodGet {
			ctx, cancel := context.WithCancel(r.Context())
			defer cancel()
			defer context.AfterFunc(serving, cancel)()
			r = r.WithContext(ctx)
		}
		if host := r.Header.Get(wire.VisitedHostHeader); host != "" {
			r = r.Clone(r.Context())
			r.Host = host
		}
		if to := s.namespaceRedirect(r); to != "" {
			w.Header().Set("Location", to)
			w.WriteHeader(http.StatusFound)
			return
		}
		next.ServeHTTP(w, r)
	})
}

// namespaceRedirect returns where to redirect a page that names no namespace if the user may not
// see the default one. Otherwise it returns "".
func (s *server) namespaceRedirect(r *http.Request) string {
	a, q := authz.FromContext(r.Context()), r.URL.Query()
	if r.Method != http.MethodGet || a == nil || q.Get("namespace") != "" ||
		a.Scope.HasNamespace(convert.DefaultNamespace) || strings.HasPrefix(r.URL.Path, s.cfg.PagesPath+"assets/") ||
		r.URL.Path == s.cfg.PagesPath {
		return ""
	}
	q.Set("namespace", a.Scope.Namespaces[0])
	return "?" + q.Encode() // relative, because a proxy may add a path prefix
}

// ownClusterOnly rejects a call whose client has followed an address into the wrong cluster. It
// comes before authorization, because the other cluster's token is unknown here.
func (s *server) ownClusterOnly(next http.Handler) http.Handler {
	errors := connect.NewErrorWriter()
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if want := r.Header.Get(wire.ClusterHeader); want != "" && want != s.host.ClusterID() {
			rejectRequest(errors, w, r, convert.CodeNotLeader, "this node belongs to another cluster")
			return
		}
		next.ServeHTTP(w, r)
	})
}

// DefaultProxyGrace is how long the session of a worker behind a proxy survives the loss of its
// connection. The leader cannot tell a restart of the proxy from a crash of the worker.
const DefaultProxyGrace = 10 * time.Second

// connection gives a handler access to its HTTP request.
type connection struct {
	r        *http.Request
	stopRead func() // makes a stream's Receive return
}

type connectionKey struct{}

func connectionOf(ctx context.Context) *connection {
	c, _ := ctx.Value(connectionKey{}).(*connection)
	return c
}

// withConnection puts the connection into the request's context, and sets the response headers of
// streams.
func (s *server) withConnection(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		ctx := r.Context()
		if isServerStream(r.URL.Path) {
			var release func()
			ctx, release = stopServingWhenDrained(ctx)
			defer release()
			w.Header().Set("X-Accel-Buffering", "no") // nginx would hold back small messages
			if r.Header.Get(wire.KeepAliveHeader) != "" {
				w.Header().Set(wire.KeepAliveHeader, "1")
			}
		}
		c := &connection{r: r, stopRead: func() { _ = http.NewResponseController(w).SetReadDeadline(time.Unix(1, 0)) }}
		next.ServeHTTP(w, r.WithContext(context.WithValue(ctx, connectionKey{}, c)))
	})
}

// proxied reports whether a call came through a proxy, a forwarded port or another node. A TCP
// proxy adds no header, so any address other than this node's own counts as one.
func (s *server) proxied(ctx context.Context) bool {
	c := connectionOf(ctx)
	if c == nil || s.cfg.Address == "" {
		return false
	}
	r := c.r
	for _, header := range []string{authz.ForwardedHeader, wire.KeepAliveHeader, "X-Forwarded-For", "Forwarded", "Via"} {
		if r.Header.Get(header) != "" {
			return true
		}
	}
	address := cmp.Or(r.Header.Get(wire.AddressHeader), r.Host)
	local, ok := ctx.Value(http.LocalAddrContextKey).(*net.TCPAddr)
	if !ok {
		return address != s.cfg.Address
	}
	_, port, _ := net.SplitHostPort(local.String())
	if address == s.cfg.Address {
		// The advertised name may be this node's, as that of a pod is, or a proxy's.
		otherPort := !strings.HasSuffix(address, ":"+port)
		downgraded := r.Proto == "HTTP/1.0" // nginx's default, which no SDK uses
		return otherPort || downgraded || !sameHost(r.Host, address)
	}
	return address != local.String() && !(local.IP.IsLoopback() && address == "localhost:"+port)
}

// sameHost reports whether a Host header names an address. Clients omit a scheme's default port.
func sameHost(header, address string) bool {
	return strings.EqualFold(header, address) ||
		strings.EqualFold(header+":80", address) || strings.EqualFold(header+":443", address)
}

// servingKey is the context key for the context that ends when the node starts to shut down.
type servingKey struct{}

// WhileServing returns the base context for requests. It is not canceled with serving, so that
// calls in progress get a moment to finish; long waits watch serving and end early.
func WhileServing(serving context.Context) context.Context {
	return context.WithValue(context.WithoutCancel(serving), servingKey{}, serving)
}

// nodeStopping returns a channel that is closed when the node starts to shut down. It is nil if ctx
// does not come from WhileServing.
func nodeStopping(ctx context.Context) <-chan struct{} {
	if serving, ok := ctx.Value(servingKey{}).(context.Context); ok {
		return serving.Done()
	}
	return nil
}

// duplex runs both directions of a stream and returns when both have ended. An error of receive
// cancels send, and the end of send stops receive. receive returns nil when the client closes its
// side; send then continues.
func duplex(ctx context.Context, receive, send func(context.Context) error) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	received := make(chan error, 1)
	go func() {
		err := receive(ctx)
		if err != nil {
			cancel(err)
		}
		received <- err
	}()
	sent := send(ctx)
	cancel(errSent)
	if c := connectionOf(ctx); c != nil {
		c.stopRead() // or receive would block until the client's next message
	}
	if err := <-received; err != nil && !errors.Is(context.Cause(ctx), errSent) {
		return err
	}
	return sent
}

var errSent = errors.New("cluster: stream ended")
