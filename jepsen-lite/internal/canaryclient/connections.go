package canaryclient

import (
	"context"
	"errors"
	"io"
	"net"
	"net/http/httptrace"
	"os"
	"sync"
	"sync/atomic"

	"connectrpc.com/connect"
)

type dialer = func(ctx context.Context, network, address string) (net.Conn, error)

// connections is a client's dialer and interceptor. Together they learn which connection carries
// which call, which the network cannot tell under TLS.
type connections struct {
	next dialer

	mu     sync.Mutex
	open   map[string]*connection // by endpoints
	latest map[string]*connection // by procedure: that of its latest call
}

func newConnections(next dialer) *connections {
	return &connections{next: next, open: map[string]*connection{}, latest: map[string]*connection{}}
}

// endpoints identifies a connection through the layers that the SDK wraps around it.
func endpoints(c net.Conn) string { return c.LocalAddr().String() + " " + c.RemoteAddr().String() }

func (all *connections) dial(ctx context.Context, network, address string) (net.Conn, error) {
	raw, err := all.next(ctx, network, address)
	if err != nil {
		return nil, err
	}
	c := &connection{Conn: raw, closed: make(chan struct{})}
	key := endpoints(raw)
	c.forget = sync.OnceFunc(func() {
		close(c.closed)
		all.mu.Lock()
		defer all.mu.Unlock()
		delete(all.open, key)
	})
	all.mu.Lock()
	defer all.mu.Unlock()
	all.open[key] = c
	return c, nil
}

// traced returns a context that records the connection of a call. Only the first counts, because
// the SDK's pings inherit the context of their stream.
func (all *connections) traced(ctx context.Context, procedure string) context.Context {
	var first sync.Once
	return httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{GotConn: func(got httptrace.GotConnInfo) {
		first.Do(func() {
			all.mu.Lock()
			defer all.mu.Unlock()
			all.latest[procedure] = all.open[endpoints(got.Conn)]
		})
	}})
}

// WrapUnary implements connect.Interceptor.
func (all *connections) WrapUnary(next connect.UnaryFunc) connect.UnaryFunc {
	return func(ctx context.Context, req connect.AnyRequest) (connect.AnyResponse, error) {
		return next(all.traced(ctx, req.Spec().Procedure), req)
	}
}

// WrapStreamingClient implements connect.Interceptor.
func (all *connections) WrapStreamingClient(next connect.StreamingClientFunc) connect.StreamingClientFunc {
	return func(ctx context.Context, spec connect.Spec) connect.StreamingClientConn {
		return next(all.traced(ctx, spec.Procedure), spec)
	}
}

// WrapStreamingHandler implements connect.Interceptor.
func (all *connections) WrapStreamingHandler(next connect.StreamingHandlerFunc) connect.StreamingHandlerFunc {
	return next
}

// silence silences the open connection of the latest call to one of the procedures, and returns it.
// It returns nil if there is none.
func (all *connections) silence(procedures []string) *connection {
	all.mu.Lock()
	defer all.mu.Unlock()
	for _, procedure := range procedures {
		if c := all.latest[procedure]; c != nil && all.open[endpoints(c)] == c {
			c.silent.Store(true)
			return c
		}
	}
	return nil
}

// connection can be silenced for good, like one that a firewall or NAT has forgotten: data is lost
// in both directions, and the client sees no error and no end.
type connection struct {
	net.Conn
	silent  atomic.Bool
	dropped atomic.Bool // data was lost
	closed  chan struct{}
	forget  func()
}

func (c *connection) Read(p []byte) (int, error) {
	for {
		n, err := c.Conn.Read(p)
		if !c.silent.Load() {
			return n, err
		}
		if n > 0 {
			c.dropped.Store(true)
		}
		if errors.Is(err, os.ErrDeadlineExceeded) {
			return 0, err
		}
		if err != nil {
			<-c.closed
			return 0, io.ErrClosedPipe
		}
	}
}

func (c *connection) Write(p []byte) (int, error) {
	if !c.silent.Load() {
		return c.Conn.Write(p)
	}
	c.dropped.Store(true)
	return len(p), nil
}

func (c *connection) Close() error {
	c.forget()
	return c.Conn.Close()
}
