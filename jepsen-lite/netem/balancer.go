package netem

import (
	"bytes"
	"context"
	"errors"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httputil"
	"sync/atomic"
)

// balancerBodyMax is nginx's default limit on a request body.
const balancerBodyMax = 1 << 20

// Balancer is an HTTP load balancer with the defaults of nginx: HTTP/1.1, complete requests of at
// most 1 MiB, round robin, and no health checks. Streams do not pass it.
type Balancer struct {
	// Address is where it listens.
	Address string

	server    *http.Server
	upstream  *http.Transport
	upstreams []string
	turn      atomic.Uint64
}

// NewBalancer starts a balancer on a free loopback port. dial may be nil.
func NewBalancer(upstreams []string, dial func(ctx context.Context, network, address string) (net.Conn, error)) (*Balancer, error) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, err
	}
	b := &Balancer{
		Address: listener.Addr().String(), upstreams: upstreams,
		upstream: &http.Transport{DialContext: dial, MaxIdleConnsPerHost: 64, DisableCompression: true},
	}
	quiet := log.New(io.Discard, "", 0)
	b.server = &http.Server{ErrorLog: quiet, Handler: &httputil.ReverseProxy{
		Rewrite: func(r *httputil.ProxyRequest) { r.Out.URL.Scheme = "http" }, Transport: nextUpstream{b}, ErrorLog: quiet,
	}}
	go func() { _ = b.server.Serve(listener) }()
	return b, nil
}

// Close stops it and closes its connections.
func (b *Balancer) Close() error {
	defer b.upstream.CloseIdleConnections()
	return b.server.Close()
}

type nextUpstream struct{ *Balancer }

// RoundTrip reads a whole request, and sends it to the next upstream that accepts a connection.
func (b nextUpstream) RoundTrip(r *http.Request) (res *http.Response, err error) {
	var body []byte
	if r.Body != nil {
		if body, err = io.ReadAll(io.LimitReader(r.Body, balancerBodyMax+1)); err != nil {
			return nil, err
		}
	}
	if len(body) > balancerBodyMax {
		return &http.Response{StatusCode: http.StatusRequestEntityTooLarge, Header: http.Header{}, Body: http.NoBody}, nil
	}
	for range b.upstreams {
		out := r.Clone(r.Context())
		out.URL.Host = b.upstreams[b.turn.Add(1)%uint64(len(b.upstreams))]
		out.Body, out.ContentLength = io.NopCloser(bytes.NewReader(body)), int64(len(body))
		res, err = b.upstream.RoundTrip(out)
		if op, ok := errors.AsType[*net.OpError](err); !ok || op.Op != "dial" {
			break
		}
	}
	return res, err
}
