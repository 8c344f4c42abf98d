package conn

import (
	"context"
	"io"
	"net/http"

	"github.com/fanfold/fanfold/sdk/api/wire"
)

type waitingKey struct{}

// Waiting returns a context for a stream on which a client waits for a job. Such a stream gets
// keep-alive messages, and fails with wire.ErrSilent when they stop. A request to /livez cannot
// replace them: it uses another connection, and succeeds when a firewall has dropped only the
// stream's.
//
// The reader must skip empty messages, so the streams that a program opens through the raw API get
// none. Neither do workers' streams, because the leader takes a worker that asks for them to be
// behind a proxy, and then waits longer before it requeues the tasks of one that has crashed.
func Waiting(ctx context.Context) context.Context {
	return context.WithValue(ctx, waitingKey{}, true)
}

func isWaiting(ctx context.Context) bool { return ctx.Value(waitingKey{}) != nil }

// send sends a request that does not go through a proxy.
func (c requester) send(r *http.Request) (*http.Response, error) {
	stability := c.router.cfg.Stability
	if !isWaiting(r.Context()) || stability.Stable() != nil || c.router.usesSharedConnection(r) {
		return c.next.Do(r)
	}
	res, err := wire.KeepAlive(c.next.Do, r, TryTimeout)
	if err == nil && stability.Simulated() && res.Header.Get(wire.KeepAliveHeader) != "" {
		res.Body = untilStable{ReadCloser: res.Body, stability: stability}
	}
	return res, err
}

// usesSharedConnection reports whether the built-in client sends a waiting stream over HTTP/2. One ping
// on that connection then serves as the keep-alive of all its streams, of which there may be thousands.
func (r *Router) usesSharedConnection(req *http.Request) bool {
	return r.transport != nil && r.transport.choose(req) == r.transport.shared
}

// untilStable is a response body that fails with ErrBetterRoute once the simulated network is stable
// again. The stream is then reopened without keep-alive messages, which would dominate the cost of a
// test that waits for days of virtual time.
type untilStable struct {
	io.ReadCloser
	stability *Stability
}

func (b untilStable) Read(p []byte) (int, error) {
	if b.stability.Stable() != nil {
		return 0, ErrBetterRoute
	}
	return b.ReadCloser.Read(p)
}
