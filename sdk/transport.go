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

// transport has a kind of connection for each kind of call. Calls of which any number may be on their way at a time share
// one connection to a node by HTTP/2. Submissions, at most maxFlights at a time and the most frequent of all, each have one
// for themselves, which stays open: HTTP/1.1 hands a message over between half as many goroutines, on both sides, and needs
// half of the processor time (docs/decisions/0039-streams-and-prefetch.md). So do streams that go both ways.
type transport struct {
	shared, submits, streams *http.Transport
	plain                    *http.Transport // for hosts that may not speak HTTP/2: proxies, and those that have not answered yet
	line                     *line
	route                    *route
	bodies                   sync.Pool // *[]byte, of submissions that were answered
}

const (
	dialTimeout = 3 * time.Second  // bounds the opening of a connection
	idleTimeout = 90 * time.Second // of a connection that nobody uses: before the node closes it, after two minutes
	sendBuffer  = 256 << 10        // of a connection for submissions: a message of 500 jobs with small inputs is one write
)

// newHTTPClient speaks HTTP without encryption to http:// addresses, until life ends. dials is set once a connection was made. folder, if not
// nil, has the certificates for https:// ones.
func newHTTPClient(life context.Context, open func(context.Context, string, string) (net.Conn, error), folder *certs.Folder, dials *atomic.Bool, line *line, route *route) *http.Client {
	if open == nil {
		open = (&net.Dialer{KeepAlive: 15 * time.Second}).DialContext
	}
	// The transport goes on with it when the call that it was for has long ended.
	dial := func(ctx context.Context, network, address string) (net.Conn, error) {
		ctx, cancel := context.WithTimeout(ctx, dialTimeout)
		defer cancel()
		defer context.AfterFunc(life, cancel)()
		conn, err := open(ctx, network, address)
		if err != nil {
			return nil, err
		}
		dials.Store(true)
		line.learn(conn)
		return &ownConn{Conn: conn, release: context.AfterFunc(life, func() { _ = conn.Close() })}, nil
	}
	// A node never sends a caller elsewhere: only what stands before it could, and to plain HTTP.
	stay := func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	t := &transport{shared: newShared(dial), submits: newOwn(dial, sendBuffer), streams: newOwn(dial, 16<<10), line: line, route: route}
	t.plain = newOwn(dial, 16<<10)
	t.plain.MaxIdleConnsPerHost = 2 * maxPolls
	if folder != nil {
		t.shared.DialTLSContext = secured(dial, folder, certs.HTTP2)
		t.submits.DialTLSContext = secured(dial, folder, certs.HTTP1)
		t.streams.DialTLSContext, t.plain.DialTLSContext = t.submits.DialTLSContext, t.submits.DialTLSContext
	}
	return &http.Client{CheckRedirect: stay, Transport: t}
}

type dialer = func(ctx context.Context, network, address string) (net.Conn, error)

// secured makes connections by TLS, with the certificates that the folder has at that moment.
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

// ownConn ends with the client, also while the transport still has a use for it: a call that was given up a moment ago, say.
type ownConn struct {
	net.Conn
	release func() bool
	request atomic.Pointer[io.ReadCloser] // the body that is being sent: of a stream, which ends only when somebody ends it
}

func (c *ownConn) Close() error {
	c.release()
	if body := c.request.Load(); body != nil {
		_ = (*body).Close() // the transport tells nobody that the connection has ended before it has read all of it (golang/go#62447)
	}
	return c.Conn.Close()
}

// newShared speaks HTTP/2 from the first byte. A peer that is silent is pinged: a partition must not hold a stream until TCP
// gives up, which takes minutes.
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

// newOwn speaks HTTP/1.1. A peer that is silent is noticed by the bound of each submission's try, as soon as by a ping.
func newOwn(dial func(context.Context, string, string) (net.Conn, error), writeBuffer int) *http.Transport {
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
		return t.duplex(r, t.submits, false) // each message is bounded
	case is(apiv1connect.FanfoldWorkProcedure), is(apiv1connect.FanfoldAwaitJobsProcedure):
		return t.duplex(r, t.streams, r.Header.Get(wire.KeepAliveHeader) == "")
	}
	if p, known := t.route.pathTo(r.URL.Host); !known || p.proxied {
		return t.plain.RoundTrip(r)
	}
	return t.shared.RoundTrip(r)
}

// submit gives the transport a body that it knows to be in memory. Of any other it sends the header by itself first, which is a
// second packet that wakes the node, and copies the body through a buffer of its own.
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
	own := *r // not ours to change
	own.Body, own.GetBody = io.NopCloser(bytes.NewReader(*body)), nil
	res, err := t.submits.RoundTrip(&own)
	if err == nil && res.StatusCode == http.StatusOK {
		t.bodies.Put(body) // a node has read all of a message that it accepts; of any other the rest may still be on its way
	}
	return res, err
}

// CloseIdleConnections is what http.Client asks for.
func (t *transport) CloseIdleConnections() {
	t.shared.CloseIdleConnections()
	t.submits.CloseIdleConnections()
	t.streams.CloseIdleConnections()
	t.plain.CloseIdleConnections()
}
