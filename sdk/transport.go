package sdk

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
	"github.com/fanfold/fanfold/sdk/api/wire"
	"github.com/fanfold/fanfold/sdk/api/wire/certs"
)

// transport chooses a kind of connection for each call. Most calls share one HTTP/2 connection per
// node. Submissions, which are the most frequent calls but have limited concurrency, each use a
// persistent HTTP/1.1 connection: it passes a message between half as many goroutines on both
// sides, and needs half the CPU time (docs/decisions/0039-streams-and-prefetch.md). Bidirectional
// streams use HTTP/1.1 too.
type transport struct {
	shared, submits, streams *http.Transport
	// for hosts that may not speak HTTP/2: proxies, and those that have not responded yet
	plain     *http.Transport
	stability *Stability
	route     *Router
	bodies    sync.Pool // of *[]byte, for the bodies of submissions
}

const (
	dialTimeout = 3 * time.Second
	idleTimeout = 90 * time.Second // shorter than the node's two minutes, so that the client closes first
	sendBuffer  = 256 << 10        // write buffer for submissions; fits 500 jobs with small inputs
)

// newHTTPClient returns the built-in HTTP client. Its connections are closed when the router's life
// ends.
func newHTTPClient(life context.Context, open func(context.Context, string, string) (net.Conn, error), folder *certs.Folder, dials *atomic.Bool, line *Stability, route *Router) *http.Client {
	if open == nil {
		open = (&net.Dialer{KeepAlive: 15 * time.Second}).DialContext
	}
	// The transport may continue a dial long after the call that started it has ended.
	dial := func(ctx context.Context, network, address string) (net.Conn, error) {
		ctx, cancel := context.WithTimeout(ctx, dialTimeout)
		defer cancel()
		defer context.AfterFunc(life, cancel)()
		conn, err := open(ctx, network, address)
		if err != nil {
			return nil, err
		}
		dials.Store(true)
		line.observe(conn)
		return &ownConn{Conn: conn, release: context.AfterFunc(life, func() { _ = conn.Close() })}, nil
	}
	// Nodes never redirect. A proxy might, possibly to plain HTTP.
	stay := func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	t := &transport{shared: newShared(dial), submits: newHTTP1(dial, sendBuffer), streams: newHTTP1(dial, 16<<10), stability: line, route: route}
	t.plain = newHTTP1(dial, 16<<10)
	t.plain.MaxIdleConnsPerHost = 2 * maxPolls
	if folder != nil {
		t.shared.DialTLSContext = secured(dial, folder, certs.HTTP2)
		t.submits.DialTLSContext = secured(dial, folder, certs.HTTP1)
		t.streams.DialTLSContext, t.plain.DialTLSContext = t.submits.DialTLSContext, t.submits.DialTLSContext
	}
	return &http.Client{CheckRedirect: stay, Transport: t}
}

type dialer = func(ctx context.Context, network, address string) (net.Conn, error)

// secured returns a TLS dialer that uses the folder's current certificates for each connection.
func secured(dial dialer, folder *certs.Folder, protocol string) dialer {
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := dial(ctx, network, address)
		if err != nil {
			return nil, err
		}
		ctx, cancel := context.WithTimeout(ctx, dialTimeout)
		defer cancel()
		return folder.Dialed(ctx, conn, address, protocol)
	}
}

// ownConn is a connection that is closed with the client, even if the transport is still using it,
// as for a call that has just been abandoned.
type ownConn struct {
	net.Conn
	release func() bool
	request atomic.Pointer[io.ReadCloser] // the request body of a stream, which must be closed explicitly
}

func (c *ownConn) Close() error {
	c.release()
	if body := c.request.Load(); body != nil {
		_ = (*body).Close() // the transport reports a closed connection only after the body ends (golang/go#62447)
	}
	return c.Conn.Close()
}

// newShared returns an HTTP/2 transport with prior knowledge. It pings silent peers; otherwise a
// network partition would hold a stream open for the minutes that TCP takes to give up.
func newShared(dial func(context.Context, string, string) (net.Conn, error)) *http.Transport {
	protocols := new(http.Protocols)
	protocols.SetUnencryptedHTTP2(true)
	protocols.SetHTTP2(true)
	return &http.Transport{
		DialContext: dial,
		Protocols:   protocols,
		HTTP2: &http.HTTP2Config{
			SendPingTimeout:               2 * time.Second,
			PingTimeout:                   3 * time.Second,
			MaxReceiveBufferPerStream:     4<<20 - 1,
			MaxReceiveBufferPerConnection: 4<<20 - 1,
		},
		DisableCompression: true,
		IdleConnTimeout:    idleTimeout,
	}
}

// newHTTP1 returns an HTTP/1.1 transport. It sends no pings: the timeout of a try detects a silent
// peer just as quickly.
func newHTTP1(dial func(context.Context, string, string) (net.Conn, error), writeBuffer int) *http.Transport {
	protocols := new(http.Protocols)
	protocols.SetHTTP1(true)
	return &http.Transport{
		DialContext:         dial,
		Protocols:           protocols,
		WriteBufferSize:     writeBuffer,
		ReadBufferSize:      16 << 10,
		MaxIdleConnsPerHost: maxFlights,
		DisableCompression:  true,
		IdleConnTimeout:     idleTimeout,
	}
}

func (t *transport) RoundTrip(r *http.Request) (*http.Response, error) {
	is := func(procedure string) bool { return strings.HasSuffix(r.URL.Path, procedure) }
	switch {
	case is(apiv1connect.FanfoldSubmitJobsProcedure):
		return t.submit(r)
	case is(apiv1connect.FanfoldSubmitStreamProcedure):
		return t.duplex(r, t.submits, false) // each request has its own timeout
	case is(apiv1connect.FanfoldWorkProcedure), is(apiv1connect.FanfoldAwaitJobsProcedure):
		return t.duplex(r, t.streams, r.Header.Get(wire.KeepAliveHeader) == "")
	}
	if p, known := t.route.pathTo(r.URL.Host); !known || p.proxied {
		return t.plain.RoundTrip(r)
	}
	return t.shared.RoundTrip(r)
}

// submit copies the body into a bytes.Reader. For any other type the transport sends the headers in
// a separate packet, which wakes the node twice, and copies the body through another buffer.
func (t *transport) submit(r *http.Request) (*http.Response, error) {
	if r.ContentLength <= 0 {
		return t.submits.RoundTrip(r)
	}
	body, _ := t.bodies.Get().(*[]byte)
	if body == nil {
		body = new([]byte)
	}
	*body = slices.Grow((*body)[:0], int(r.ContentLength))[:r.ContentLength]
	_, err := io.ReadFull(r.Body, *body)
	if err = errors.Join(err, r.Body.Close()); err != nil {
		return nil, err
	}
	own := *r // a RoundTripper must not modify the request
	own.Body, own.GetBody = io.NopCloser(bytes.NewReader(*body)), nil
	res, err := t.submits.RoundTrip(&own)
	if err == nil && res.StatusCode == http.StatusOK {
		t.bodies.Put(body) // only success shows that the transport has finished with the body
	}
	return res, err
}

// CloseIdleConnections implements the optional method that http.Client calls.
func (t *transport) CloseIdleConnections() {
	t.shared.CloseIdleConnections()
	t.submits.CloseIdleConnections()
	t.streams.CloseIdleConnections()
	t.plain.CloseIdleConnections()
}
