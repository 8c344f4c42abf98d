package wire

import (
	"context"
	"errors"
	"io"
	"net/http"
	"time"

	"github.com/fanfold/fanfold/sdk/internal/lagtimeout"
)

// Headers for clients that may not reach the nodes directly.
const (
	// AddressHeader is the host that the client connected to. Proxies often rewrite Host itself.
	AddressHeader = "Fanfold-Address"
	// ClusterHeader is the cluster that a request is meant for. Nodes of other clusters reject it.
	ClusterHeader = "Fanfold-Cluster"
	// NodeHeader asks the receiving node to relay the request to the member with this ID.
	NodeHeader = "Fanfold-Node"
	// FollowerHeader marks the responses of a follower, so that a client which took it for the
	// leader looks for a direct route.
	FollowerHeader = "Fanfold-Follower"
	// KeepAliveHeader asks for an empty message every second on a stream. A node that will send
	// them repeats the header in its response.
	KeepAliveHeader = "Fanfold-Keep-Alive"
)

// streamSilence is how long a stream with keep-alive messages may deliver nothing.
const streamSilence = 3500 * time.Millisecond

// ErrSilent ends a stream that has stopped delivering keep-alive messages.
var ErrSilent = errors.New("the node stopped responding")

// ErrBodyTooLarge is a proxy's response 413. Nodes never send that status to a call.
var ErrBodyTooLarge = errors.New("a proxy in front of the nodes rejected the request as too large: raise its limit, such as nginx's client_max_body_size")

// KeepAlive opens a stream by sending r with the given function, and fails it with ErrSilent when
// the node stops responding. The response must begin within the given timeout. Only the stream's own
// connection shows whether it still works: a firewall may drop one connection and pass the others,
// and behind a load balancer the others may reach a different node.
func KeepAlive(do func(*http.Request) (*http.Response, error), r *http.Request, first time.Duration) (*http.Response, error) {
	ctx, cancel := context.WithCancelCause(r.Context())
	r = r.Clone(ctx)
	r.Header.Set(KeepAliveHeader, "1")
	if r.Body != nil { // HTTP/2 does not notice the end of ctx while it waits for the next message to send
		context.AfterFunc(ctx, func() { _ = r.Body.Close() })
	}
	hangUp := func() { cancel(ErrSilent) }
	stop := lagtimeout.AfterFunc(first, hangUp)
	res, err := do(r)
	stop()
	body := &watchedBody{ctx: ctx, cancel: cancel}
	if err != nil {
		defer cancel(nil)
		return nil, body.reason(err)
	}
	if res.Header.Get(KeepAliveHeader) != "" {
		body.onSilence = hangUp
		body.chunked = res.ProtoMajor < 2
	}
	body.ReadCloser, res.Body = res.Body, body
	return res, nil
}

// watchedBody runs its timer only during a read, so that a slow reader is not mistaken for a silent
// node.
type watchedBody struct {
	io.ReadCloser
	ctx       context.Context
	cancel    context.CancelCauseFunc
	onSilence func() // nil: the node sends no keep-alive messages
	chunked   bool
}

// maxWatchedRead limits one read, because that of a chunked body waits until its buffer is full. A
// large message on a slow link would otherwise count as silence.
const maxWatchedRead = 4 << 10

func (b *watchedBody) Read(p []byte) (int, error) {
	if b.onSilence != nil {
		stop := lagtimeout.AfterFunc(streamSilence, b.onSilence)
		defer stop()
	}
	if b.chunked {
		p = p[:min(len(p), maxWatchedRead)]
	}
	n, err := b.ReadCloser.Read(p)
	return n, b.reason(err)
}

func (b *watchedBody) Close() error {
	b.cancel(nil)
	return b.ReadCloser.Close()
}

func (b *watchedBody) reason(err error) error {
	if err != nil && !errors.Is(err, io.EOF) && errors.Is(context.Cause(b.ctx), ErrSilent) {
		return ErrSilent
	}
	return err
}
