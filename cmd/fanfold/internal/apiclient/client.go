// Package apiclient is the command line's client of the API: it tries the nodes it was given in turn,
// follows the leader, waits out an election, and turns every error into an exit code with a next
// step. Programs use the sdk package instead.
package apiclient

import (
	"context"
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

	"github.com/fanfold/fanfold/cmd/fanfold/internal/exit"
	"github.com/fanfold/fanfold/sdk/api/newer"
	"github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
	"github.com/fanfold/fanfold/sdk/api/wire"
	"github.com/fanfold/fanfold/sdk/api/wire/certs"
)

const (
	// patience is how long a call goes on trying while no node can answer: longer than an
	// election, shorter than a person's.
	patience = 5 * time.Second
	pause    = 50 * time.Millisecond
	// maxMessage bounds what is read of one answer.
	maxMessage = 64 << 20
)

// Client calls one of several nodes. It is safe for concurrent use.
type Client struct {
	addresses []string
	secure    bool // the nodes speak TLS by certificates that we know
	http      *wire.Heeding
	nodes     sync.Map // by address: the API of each node that was called

	preferred atomic.Int64 // 1 + the position of the address that answered last; 0: none has
	answered  atomic.Bool  // a node or a proxy has, so an outage may pass
}

// Addresses splits the value of --address: node addresses with commas between.
func Addresses(list string) []string {
	return strings.FieldsFunc(list, func(r rune) bool { return r == ',' || r == ' ' })
}

// New makes a client of the nodes with the given API addresses, as host:port or as URLs. It does not connect.
func New(addresses []string) *Client { return NewSecure(addresses, nil, "") }

// NewSecure is New with the certificates by which the nodes are called; nil: none, and https:// addresses go by the CAs of the system. token
// is shown with each call; "": none.
func NewSecure(addresses []string, folder *certs.Folder, token string) *Client {
	protocols := new(http.Protocols)
	protocols.SetHTTP1(true)                                                              // every proxy speaks it
	stay := func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse } // nodes send nobody elsewhere
	transport := &http.Transport{Protocols: protocols, MaxIdleConnsPerHost: 16, IdleConnTimeout: 30 * time.Second, DisableCompression: true}
	if folder != nil {
		transport.DialTLSContext = func(ctx context.Context, network, address string) (net.Conn, error) {
			ctx, cancel := context.WithTimeout(ctx, patience)
			defer cancel()
			conn, err := new(net.Dialer).DialContext(ctx, network, address)
			if err != nil {
				return nil, err
			}
			return folder.Dialed(ctx, conn, address, certs.HTTP1)
		}
	}
	shown := &wire.Bearer{Token: func() string { return token }, By: transport}
	return &Client{addresses: addresses, secure: folder != nil, http: &wire.Heeding{By: &http.Client{CheckRedirect: stay, Transport: shown}}}
}

// First is the URL of the first node.
func (c *Client) First() string {
	base, _ := c.baseURL(c.addresses[0]) // whoever has made the client has looked
	return base
}

func (c *Client) baseURL(address string) (string, error) {
	if c.secure {
		return wire.SecureURL(address)
	}
	return wire.BaseURL(address)
}

// follow is where a node that another one has named is called; false when it must not be.
func (c *Client) follow(named string) (string, bool) {
	if !c.secure {
		return wire.Follow(c.addresses, named)
	}
	base, err := wire.SecureURL(named)
	return base, err == nil
}

// At is the raw API of one node, without any retry.
func (c *Client) At(address string) apiv1connect.FanfoldClient {
	by, base, err := c.requester(address)
	if err != nil {
		base = "http://" + address // to be dialled in vain, and named in the error
	}
	node, ok := c.nodes.Load(address)
	if !ok {
		node, _ = c.nodes.LoadOrStore(address, newer.Than(apiv1connect.NewFanfoldClient(by, base,
			connect.WithReadMaxBytes(maxMessage),
			connect.WithAcceptCompression("gzip", nil, nil)))) // asked for gzip, the leader would spend its time on it
	}
	return node.(apiv1connect.FanfoldClient)
}

// ErrGone is the answer 410 to Get.
var ErrGone = errors.New("no longer available")

// Get asks one node for what is not of the API, such as GET /backup. An answer that is not 200 is an error with its text.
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

// Info returns the ErrorInfo that an error of the API carries, or nil.
func Info(err error) *apiv1.ErrorInfo {
	var failed *connect.Error
	if !errors.As(err, &failed) {
		return nil
	}
	for _, detail := range failed.Details() {
		if value, err := detail.Value(); err == nil {
			if info, ok := value.(*apiv1.ErrorInfo); ok {
				return info
			}
		}
	}
	return nil
}
