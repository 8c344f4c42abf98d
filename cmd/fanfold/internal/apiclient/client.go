// Package apiclient is the command line's API client. It tries the given nodes in turn, follows the
// leader, waits out an election, and turns every error into an exit code with a next step.
// Applications use package sdk instead.
//
// It does not build on sdk.Client, whose policy suits a long-running process. A command fails at
// once if no node is running, retries for 5 s instead of 30, allows minutes for one try of an
// administrative call, needs only HTTP/1.1, and can address a member through another node. What
// does not depend on that policy, such as the transfer of large values, is in package wire.
package apiclient

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"connectrpc.com/connect"

	"github.com/fanfold/fanfold/cluster/secret"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/exit"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
	"github.com/fanfold/fanfold/sdk/api/wire"
	"github.com/fanfold/fanfold/sdk/api/wire/certs"
)

const (
	// retryTimeout is how long a call is retried while no node can serve it: longer than an
	// election, and short enough for an interactive command.
	retryTimeout = 5 * time.Second
	retryDelay   = 50 * time.Millisecond
	// maxMessage limits the size of one response.
	maxMessage = 64 << 20
)

// Client calls one of several nodes. It is safe for concurrent use.
type Client struct {
	addresses []string
	secure    bool // all addresses use TLS with the cluster's certificates
	hasSecret bool // those come from the cluster's secret
	http      *wire.Heeding
	retryFor  time.Duration // retryTimeout, except in tests
	nodes     sync.Map      // API stubs, by address

	preferred atomic.Int64 // 1 + the index of the address that last responded; 0 if none has
	answered  atomic.Bool  // a node or proxy has responded, so an outage may be transient
}

// Addresses splits the value of --address, a comma-separated list of nodes.
func Addresses(list string) []string {
	return strings.FieldsFunc(list, func(r rune) bool { return r == ',' || r == ' ' })
}

// New returns a client of the nodes with the given API addresses, as host:port or as URLs. It does
// not connect.
func New(addresses []string) *Client { return NewSecure(addresses, nil, "") }

// NewSecure is New with credentials. If folder is nil, https:// addresses are verified with the
// system's CAs. token, if not empty, is sent with each call.
func NewSecure(addresses []string, folder *certs.Folder, token string) *Client {
	if folder != nil {
		return newClient(addresses, folder.Dialed, token)
	}
	if token != "" {
		addresses = ForToken(addresses)
	}
	return newClient(addresses, nil, token)
}

// ForToken applies wire.ForToken to each address.
func ForToken(addresses []string) (secured []string) {
	for _, address := range addresses {
		secured = append(secured, wire.ForToken(address))
	}
	return secured
}

// NewOperator is New for a command that has the cluster's secret, and so needs no token.
func NewOperator(addresses []string, holder *secret.Holder) *Client {
	c := newClient(addresses, holder.Dialed, "")
	c.hasSecret = true
	return c
}

// NewGuest is New for a command that is to have only the rights of its token. The secret just verifies
// the nodes, so that the token reaches nobody else.
func NewGuest(addresses []string, holder *secret.Holder, token string) *Client {
	return newClient(addresses, func(ctx context.Context, conn net.Conn, address, protocol string) (*tls.Conn, error) {
		host, _, _ := net.SplitHostPort(address) // it has been dialed
		secured := tls.Client(conn, &tls.Config{
			MinVersion: tls.VersionTLS13, NextProtos: []string{protocol},
			RootCAs: holder.Current().Roots, ServerName: host,
		})
		if err := secured.HandshakeContext(ctx); err != nil {
			_ = conn.Close()
			return nil, fmt.Errorf("%s is no node with the context's secret: %w", address, err)
		}
		return secured, nil
	}, token)
}

// handshake secures a connection to a node.
type handshake func(ctx context.Context, conn net.Conn, address, protocol string) (*tls.Conn, error)

func newClient(addresses []string, secure handshake, token string) *Client {
	protocols := new(http.Protocols)
	protocols.SetHTTP1(true)                                                                    // every proxy supports it
	noRedirect := func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse } // Nodes never redirect.
	transport := &http.Transport{
		Protocols: protocols, MaxIdleConnsPerHost: 16, IdleConnTimeout: 30 * time.Second, DisableCompression: true,
		DialContext: dial,
	}
	if secure != nil {
		transport.DialTLSContext = func(ctx context.Context, network, address string) (net.Conn, error) {
			ctx, cancel := context.WithTimeout(ctx, retryTimeout)
			defer cancel()
			conn, err := dial(ctx, network, address)
			if err != nil {
				return nil, err
			}
			return secure(ctx, conn, address, certs.HTTP1)
		}
	}
	bearer := &wire.Bearer{Token: func() string { return token }, By: transport}
	return &Client{
		addresses: addresses, retryFor: retryTimeout, secure: secure != nil,
		http: &wire.Heeding{By: &http.Client{CheckRedirect: noRedirect, Transport: bearer}},
	}
}

type (
	dialerKey struct{}
	dialer    = func(ctx context.Context, network, address string) (net.Conn, error)
)

// WithDialer makes the calls under a context connect with d. Tests in virtual time need it, because
// their network is in memory.
func WithDialer(ctx context.Context, d dialer) context.Context {
	return context.WithValue(ctx, dialerKey{}, d)
}

func dial(ctx context.Context, network, address string) (net.Conn, error) {
	if d, ok := ctx.Value(dialerKey{}).(dialer); ok {
		return d(ctx, network, address)
	}
	return new(net.Dialer).DialContext(ctx, network, address)
}

// First returns the URL of the first node.
func (c *Client) First() string {
	base, _ := c.baseURL(c.addresses[0]) // the caller of New has validated the addresses
	return base
}

func (c *Client) baseURL(address string) (string, error) {
	if c.secure {
		return wire.SecureURL(address)
	}
	if strings.Contains(address, "://") {
		return wire.BaseURL(address)
	}
	// Members advertise themselves without a scheme, and inherit that of the given addresses.
	if base, ok := wire.Follow(c.addresses, address); ok {
		return base, nil
	}
	return wire.SecureURL(address)
}

// follow returns the URL for an address that a node has advertised, and whether it may be called.
func (c *Client) follow(named string) (string, bool) {
	if !c.secure {
		return wire.Follow(c.addresses, named)
	}
	base, err := wire.SecureURL(named)
	return base, err == nil
}

// At returns the raw API of one node, without retries.
func (c *Client) At(address string) apiv1connect.FanfoldClient {
	by, base, err := c.requester(address)
	if err != nil {
		base = "http://" + address // the dial fails, with an error that names the address
	}
	node, ok := c.nodes.Load(address)
	if !ok {
		guard := new(versionGuard)
		guard.node = apiv1connect.NewFanfoldClient(by, base,
			connect.WithReadMaxBytes(maxMessage),
			connect.WithAcceptCompression("gzip", nil, nil), // compression would cost the leader CPU time
			connect.WithInterceptors(connect.UnaryInterceptorFunc(guard.intercept)))
		node, _ = c.nodes.LoadOrStore(address, guard.node)
	}
	return node.(apiv1connect.FanfoldClient)
}

// ErrGone is returned by Get for status 410.
var ErrGone = errors.New("no longer available")

// Get requests a plain HTTP path, such as /backup, from one node. Any status other than 200 is
// returned as an error with the response's text.
func (c *Client) Get(ctx context.Context, address, path string) (*http.Response, error) {
	by, base, err := c.requester(address)
	if err != nil {
		return nil, err
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, base+path, nil)
	if err != nil {
		return nil, err
	}
	answer, err := by.Do(request)
	if plain := wire.NoTLS(base, err); plain != nil && !c.secure {
		return nil, plain
	}
	if err != nil || answer.StatusCode == http.StatusOK {
		return answer, err
	}
	text, _ := io.ReadAll(io.LimitReader(answer.Body, 4<<10))
	if answer.StatusCode == http.StatusNotFound {
		text = []byte("the node runs an older version that does not support " + request.URL.Path)
	}
	err = errors.Join(fmt.Errorf("%s: %s", address, strings.TrimSpace(string(text))), answer.Body.Close())
	if answer.StatusCode == http.StatusGone {
		err = errors.Join(err, ErrGone)
	}
	if answer.StatusCode == http.StatusUnauthorized || answer.StatusCode == http.StatusForbidden {
		err = exit.With(exit.Denied, "", err)
	}
	return nil, err
}

// Close drops idle connections.
func (c *Client) Close() { c.http.By.CloseIdleConnections() }
