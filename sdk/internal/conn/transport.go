package conn

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptrace"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
	"github.com/fanfold/fanfold/sdk/api/wire"
	"github.com/fanfold/fanfold/sdk/api/wire/certs"
	"github.com/fanfold/fanfold/sdk/internal/lagtimeout"
)

// transport chooses a kind of connection for each call. Most calls share one HTTP/2 connection per
// node. Submissions, which are the most frequent calls but have limited concurrency, each use a
// persistent HTTP/1.1 connection: it passes a message between half as many goroutines on both
// sides, and needs half the CPU time (docs/decisions/streams-and-prefetch.md). Bidirectional
// streams use HTTP/1.1 too.
type transport struct {
	shared, submits, streams *http.Transport
	// for hosts that may not speak HTTP/2: proxies, and those that have not responded yet
	plain     *http.Transport
	uploads   *http.Transport // on the shared connection, a ping would wait behind a piece
	stability *Stability
	route     *Router
	bodies    sync.Pool // of *[]byte, for the bodies of submissions
}

// IdleTimeout is how long an unused connection stays open. It is shorter than the node's two
// minutes, so that the client closes first.
const IdleTimeout = 90 * time.Second

const (
	dialTimeout = 3 * time.Second
	sendBuffer  = 256 << 10 // write buffer for submissions; fits 500 jobs with small inputs
	// largeRequest is the size from which an abandoned request could occupy a slow link for long.
	largeRequest = 32 << 10
	// MaxUploads is the most pieces that a worker sends at once.
	MaxUploads = 32
)

// HTTPConfig configures NewHTTPClient.
type HTTPConfig struct {
	Dial         dialer        // nil selects a net.Dialer
	Certificates *certs.Folder // for https:// addresses; may be nil
	Dialed       *atomic.Bool  // is set once a connection has been opened
	// Submits and Polls are the most concurrent requests of each kind. They size the idle pools.
	Submits, Polls int
}

// NewHTTPClient returns the built-in HTTP client of a router. Call it before using the router. Its
// connections are closed when the router's life ends.
func NewHTTPClient(router *Router, cfg HTTPConfig) *http.Client {
	open := cfg.Dial
	if open == nil {
		open = (&net.Dialer{KeepAlive: 15 * time.Second}).DialContext
	}
	// The transport may continue a dial long after the call that started it has ended.
	dial := func(ctx context.Context, network, address string) (net.Conn, error) {
		ctx, cancel := lagtimeout.Context(ctx, dialTimeout)
		defer cancel()
		defer context.AfterFunc(router.life, cancel)()
		conn, err := open(ctx, network, address)
		if err != nil {
			return nil, err
		}
		cfg.Dialed.Store(true)
		router.cfg.Stability.observe(conn)
		return &ownConn{Conn: conn, release: context.AfterFunc(router.life, func() { _ = conn.Close() })}, nil
	}
	t := &transport{
		shared:    newShared(dial),
		submits:   newHTTP1(dial, sendBuffer, cfg.Submits),
		streams:   newHTTP1(dial, 16<<10, cfg.Submits),
		plain:     newHTTP1(dial, 16<<10, 2*cfg.Polls),
		uploads:   newHTTP1(dial, 64<<10, MaxUploads),
		stability: router.cfg.Stability,
		route:     router,
	}
	if cfg.Certificates != nil {
		t.shared.DialTLSContext = secured(dial, cfg.Certificates, certs.HTTP2)
		t.submits.DialTLSContext = secured(dial, cfg.Certificates, certs.HTTP1)
		t.streams.DialTLSContext, t.plain.DialTLSContext = t.submits.DialTLSContext, t.submits.DialTLSContext
		t.uploads.DialTLSContext = t.submits.DialTLSContext
	}
	// Nodes never redirect. A proxy might, possibly to plain HTTP.
	noRedirect := func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	router.transport = t
	return &http.Client{CheckRedirect: noRedirect, Transport: t}
}

type dialer = func(ctx context.Context, network, address string) (net.Conn, error)

// secured returns a TLS dialer that uses the folder's current certificates for each connection.
func secured(dial dialer, folder *certs.Folder, protocol string) dialer {
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := dial(ctx, network, address)
		if err != nil {
			return nil, err
		}
		ctx, cancel := lagtimeout.Context(ctx, dialTimeout)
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
	// uploading is set while a large request has no response.
	uploading atomic.Bool
}

// ownConnOf returns the ownConn below a connection of the transport.
func ownConnOf(conn net.Conn) (own *ownConn, ok bool) {
	if secured, ok := conn.(*tls.Conn); ok {
		conn = secured.NetConn()
	}
	own, ok = conn.(*ownConn)
	return own, ok
}

func (c *ownConn) Close() error {
	c.release()
	if tcp, ok := c.Conn.(*net.TCPConn); ok && c.uploading.Load() {
		_ = tcp.SetLinger(0) // or the system would still send the rest, and fill a slow link with it
	}
	if body := c.request.Load(); body != nil {
		_ = (*body).Close() // the transport reports a closed connection only after the body ends (golang/go#62447)
	}
	return c.Conn.Close()
}

// newShared returns an HTTP/2 transport with prior knowledge. It pings silent peers; otherwise a
// network partition would hold a stream open for the minutes that TCP takes to give up.
func newShared(dial dialer) *http.Transport {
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
		IdleConnTimeout:    IdleTimeout,
	}
}

// newHTTP1 returns an HTTP/1.1 transport. It sends no pings: the timeout of a try detects a silent
// peer just as quickly.
func newHTTP1(dial dialer, writeBuffer, idle int) *http.Transport {
	protocols := new(http.Protocols)
	protocols.SetHTTP1(true)
	return &http.Transport{
		DialContext:         dial,
		Protocols:           protocols,
		WriteBufferSize:     writeBuffer,
		ReadBufferSize:      16 << 10,
		MaxIdleConnsPerHost: idle,
		DisableCompression:  true,
		IdleConnTimeout:     IdleTimeout,
	}
}

// choose returns the kind of connection for a request.
func (t *transport) choose(r *http.Request) *http.Transport {
	is := func(procedure string) bool { return strings.HasSuffix(r.URL.Path, procedure) }
	switch {
	case is(apiv1connect.FanfoldUploadProcedure):
		return t.uploads
	case is(apiv1connect.FanfoldSubmitJobsProcedure), is(apiv1connect.FanfoldSubmitStreamProcedure):
		return t.submits
	case is(apiv1connect.FanfoldWorkProcedure), is(apiv1connect.FanfoldAwaitJobsProcedure),
		// HTTP/2's pings cannot be suspended, and a test may watch a job for months of virtual time.
		is(apiv1connect.FanfoldWatchJobProcedure) && t.stability.Simulated():
		return t.streams
	}
	if p, known := t.route.pathTo(r.URL.Host); !known || p.proxied {
		return t.plain
	}
	return t.shared
}

func (t *transport) RoundTrip(r *http.Request) (*http.Response, error) {
	switch by := t.choose(r); {
	case by == t.streams:
		// Behind a proxy, a ping could reach another node, so keep-alive messages replace it.
		p, _ := t.route.pathTo(r.URL.Host)
		return t.duplex(r, by, !p.proxied || r.Header.Get(wire.KeepAliveHeader) == "")
	case by == t.uploads, by == t.plain && r.ContentLength >= largeRequest:
		return sendLarge(by, r)
	case by != t.submits:
		return by.RoundTrip(r)
	case strings.HasSuffix(r.URL.Path, apiv1connect.FanfoldSubmitStreamProcedure):
		return t.duplex(r, by, false) // each request has its own timeout
	}
	return t.submit(r)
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
	t.uploads.CloseIdleConnections()
}
