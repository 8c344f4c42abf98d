// Package remote is the command line's client of the API: it tries the nodes it was given in turn,
// follows the leader, waits out an election, and turns every error into an exit code with a next
// step. Programs use the sdk package instead.
package remote

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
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
	nodes     sync.Map // by URL: the API of each node that was called
}

// Addresses splits the value of --address: node addresses with commas between.
func Addresses(list string) []string {
	return strings.FieldsFunc(list, func(r rune) bool { return r == ',' || r == ' ' })
}

// New makes a client of the nodes with the given API addresses, as host:port or http://host:port. It does not connect.
func New(addresses []string) *Client { return NewSecure(addresses, nil, "") }

// NewSecure is New with the certificates by which the nodes are called; nil: none, and https:// addresses go by the CAs of the system. token
// is shown with each call; "": none.
func NewSecure(addresses []string, folder *certs.Folder, token string) *Client {
	protocols := new(http.Protocols)
	protocols.SetUnencryptedHTTP2(true)
	protocols.SetHTTP2(true)
	stay := func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse } // nodes send nobody elsewhere
	transport := &http.Transport{Protocols: protocols}
	if folder != nil {
		transport.DialTLSContext = func(ctx context.Context, network, address string) (net.Conn, error) {
			ctx, cancel := context.WithTimeout(ctx, patience)
			defer cancel()
			conn, err := new(net.Dialer).DialContext(ctx, network, address)
			if err != nil {
				return nil, err
			}
			return folder.Dialed(ctx, conn, address, certs.HTTP2)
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
	base, err := c.baseURL(address)
	if err != nil {
		base = "http://" + address // to be dialled in vain, and named in the error
	}
	node, ok := c.nodes.Load(base)
	if !ok {
		node, _ = c.nodes.LoadOrStore(base, newer.Than(apiv1connect.NewFanfoldClient(c.http, base,
			connect.WithReadMaxBytes(maxMessage),
			connect.WithAcceptCompression("gzip", nil, nil)))) // asked for gzip, the leader would spend its time on it
	}
	return node.(apiv1connect.FanfoldClient)
}

// ErrGone is the answer 410 to Get.
var ErrGone = errors.New("no longer available")

// Get asks one node for what is not of the API, such as GET /backup. An answer that is not 200 is an error with its text.
func (c *Client) Get(ctx context.Context, address, path string) (*http.Response, error) {
	base, err := c.baseURL(address)
	if err != nil {
		return nil, err
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, base+path, nil)
	if err != nil {
		return nil, err
	}
	answer, err := c.http.Do(request)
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

// Method is a unary method of the API, written as a method expression.
type Method[Req, Res any] func(apiv1connect.FanfoldClient, context.Context, *connect.Request[Req]) (*connect.Response[Res], error)

// Call makes a unary call. It goes on to the next node when one cannot be reached, to the leader when
// told where it is, and tries again for a few seconds while there is none. Only calls that are safe to
// repeat may be made this way; all of the API's are, given ids chosen by the caller.
func Call[Req, Res any](ctx context.Context, c *Client, method Method[Req, Res], request *Req) (*Res, error) {
	var answer *Res
	err := c.each(ctx, func(address string) error {
		response, err := method(c.At(address), ctx, connect.NewRequest(request))
		if err == nil {
			answer = response.Msg
		}
		return err
	})
	return answer, err
}

// each calls do with one address after another until it succeeds, fails for good, or patience ends. When
// none of the nodes can be reached at all it gives up at once: there is no election to wait for.
func (c *Client) each(ctx context.Context, do func(address string) error) error {
	deadline := time.Now().Add(patience)
	giveUp := deadline.Add(wire.BusyMax) // whatever asks for a pause
	next, leader := 0, ""
	var told error // what a node has answered, which says more than that others cannot be reached
	for {
		address := leader
		if address == "" {
			address = c.addresses[next%len(c.addresses)]
			next++
		}
		err := do(address)
		if err == nil || !transient(err) || ctx.Err() != nil {
			return c.explain(ctx, err)
		}
		info := Info(err)
		busy := wire.BusyOf(err)
		if info != nil || busy != nil {
			told = err
		}
		if to, may := c.follow(info.GetLeader()); may && leader == "" {
			leader = to
			continue
		}
		leader = ""
		if next%len(c.addresses) != 0 {
			continue
		}
		if told == nil {
			return c.explain(ctx, err)
		}
		rest := pause
		if busy != nil {
			rest += busy.After
			if deadline = time.Now().Add(rest + patience); deadline.After(giveUp) {
				deadline = giveUp
			}
		}
		if time.Now().After(deadline) {
			return c.explain(ctx, told)
		}
		select {
		case <-ctx.Done():
		case <-time.After(rest):
		}
	}
}

// Stream reads a server stream to its end, giving each message to take. When the stream breaks for a
// passing reason it is opened again; open must then ask for what is still missing.
func Stream[Res any](ctx context.Context, c *Client, open func(apiv1connect.FanfoldClient) (*connect.ServerStreamForClient[Res], error), take func(*Res) error) error {
	return c.each(ctx, func(address string) error {
		stream, err := open(c.At(address))
		if err != nil {
			return err
		}
		defer stream.Close()
		for stream.Receive() {
			if err := take(stream.Msg()); err != nil {
				return err
			}
		}
		return stream.Err()
	})
}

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
