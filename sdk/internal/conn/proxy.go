package conn

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"strings"
	"time"

	"connectrpc.com/connect"

	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
	"github.com/fanfold/fanfold/sdk/api/wire"
	"github.com/fanfold/fanfold/sdk/internal/lagtimeout"
)

// Behind a proxy the client assumes the worst: only HTTP/1.1, buffered requests, and that any
// request may reach any node, even a frozen one. It uses streams only after a test has shown that
// they pass.

const (
	streamRetestAfter = time.Minute
	// After a try through a proxy has timed out, the next ones get shortTryTimeout for suspectFor,
	// because the proxy may keep sending some requests to a frozen node. Every fourth still gets the
	// full time, in case the cluster is only slow.
	shortTryTimeout = 750 * time.Millisecond
	suspectFor      = 30 * time.Second
	// PollWait is how long a long poll waits at the node. It is short because, until it is over, a
	// frozen node cannot be told from an idle one.
	PollWait      = 2 * time.Second
	shortPollWait = 250 * time.Millisecond // after a timeout
	// pollTries is how often a poll is tried before its caller looks for another address.
	pollTries = 8
	// streamFailuresMax is how many streams in a row may get no response before they are tested again.
	streamFailuresMax = 4
)

// path is what is known about the network path to a host. It is nil until the host has responded.
type path struct {
	proxied  bool
	streams  bool // streams pass the proxy
	failures int  // consecutive streams without a response
	testedAt time.Time
	timedOut time.Time // when a try last timed out
}

func (p *path) carriesStreams() bool { return p == nil || !p.proxied || p.streams }

func hostOf(base string) string {
	_, rest, _ := strings.Cut(base, "://")
	host, _, _ := strings.Cut(rest, "/")
	return host
}

// pathTo returns a copy of the path to a host, and whether the host has responded.
func (r *Router) pathTo(host string) (path, bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if p := r.paths[host]; p != nil {
		return *p, true
	}
	return path{}, false
}

// CarriesStreams reports whether streams can be used with base, as opposed to polling.
func (r *Router) CarriesStreams(base string) bool {
	p, _ := r.pathTo(hostOf(base))
	return p.carriesStreams()
}

// Proxied reports whether calls to base go through a proxy.
func (r *Router) Proxied(base string) bool {
	p, _ := r.pathTo(hostOf(base))
	return p.proxied
}

// notePath records whether a node received a request through a proxy, and if so tests streams when
// due.
func (r *Router) notePath(base string, proxied bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	p := r.paths[hostOf(base)]
	if p == nil {
		p = new(path)
		r.paths[hostOf(base)] = p
	}
	p.proxied = proxied
	if !p.carriesStreams() && time.Since(p.testedAt) > streamRetestAfter {
		p.testedAt = time.Now()
		go r.testStreams(base, p)
	}
}

// testStreams enables streams on a path if they pass its proxy. Any response from a node, even a
// rejection, shows that the proxy did not wait for the end of the request.
func (r *Router) testStreams(base string, p *path) {
	ctx, cancel := context.WithTimeout(r.life, askTimeout)
	defer cancel()
	err := r.cfg.TestStream(ctx, base)
	if err == nil || (connect.IsWireError(err) && connect.CodeOf(err) != connect.CodeDeadlineExceeded) {
		r.mu.Lock()
		defer r.mu.Unlock()
		p.streams = true
		r.announce()
	}
}

// noteSilence records that a request to a host got no response in time, and reports whether it went
// through a proxy.
func (r *Router) noteSilence(host string) (proxied bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	p := r.paths[host]
	if p == nil || !p.proxied {
		return false
	}
	p.timedOut = time.Now()
	return true
}

// noteStream records whether a stream through a proxy got a response. The proxy may be replaced by
// one that does not pass them.
func (r *Router) noteStream(p *path, responded bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	p.failures++
	if responded {
		p.failures = 0
	} else if p.failures >= streamFailuresMax {
		p.streams, p.failures = false, 0
		p.testedAt = time.Time{}
	}
}

// NoteFailure records a transport error at base. The router moves on, unless base is a proxy and
// the only configured address: a search could then find nothing better, and might itself hit a
// frozen node.
func (r *Router) NoteFailure(base string) {
	if onlyProxy := r.Proxied(base) && len(r.cfg.URLs) == 1 && r.cfg.URLs[0] == base; !onlyProxy {
		r.Forget(base)
	}
}

// A pollRequest is told how long the node may wait.
type pollRequest func(ctx context.Context, wait time.Duration) error

// Poll makes an idempotent request, and repeats it while it times out. If waits is set, it is a
// long poll.
func (r *Router) Poll(ctx context.Context, base string, waits bool, request pollRequest) error {
	return r.repeatTimeouts(ctx, base, waits, 0, request)
}

// SendWork is like Poll, for a worker's message of about size bytes. Each try gets extra time.
func (r *Router) SendWork(
	ctx context.Context, base string, size int, extra time.Duration, send func(context.Context) error,
) error {
	request := func(ctx context.Context, _ time.Duration) error { return send(ctx) }
	return r.PastBodyLimit(size, func() error { return r.repeatTimeouts(ctx, base, false, extra, request) })
}

func (r *Router) repeatTimeouts(
	ctx context.Context, base string, waits bool, extra time.Duration, request pollRequest,
) error {
	for n := range pollTries {
		wait, limit := time.Duration(0), min(r.timeoutOfTry(base, n), askTimeout)
		if waits {
			wait = PollWait
			if limit == shortTryTimeout {
				wait = shortPollWait
			}
		} else if n%4 == 3 {
			limit = TryTimeout
		}
		try, cancel := context.WithCancel(ctx)
		stop := lagtimeout.AfterFunc(wait+limit+extra, cancel)
		err := request(try, wait)
		timedOut := !stop() && err != nil
		cancel()
		if !timedOut || ctx.Err() != nil {
			return err
		}
		r.NoteTimeout(base)
		if len(r.cfg.URLs) > 1 {
			break
		}
	}
	return wire.ErrSilent
}

// timeoutOfTry returns the timeout of the nth try of a call to base: TryTimeout, or less after a
// recent timeout through a proxy.
func (r *Router) timeoutOfTry(base string, n int) time.Duration {
	if p, _ := r.pathTo(hostOf(base)); p.proxied && n%4 != 3 && time.Since(p.timedOut) < suspectFor {
		return shortTryTimeout
	}
	return TryTimeout
}

// NoteTimeout records that a try at base has timed out. Behind a proxy it closes the idle
// connections, which may lead to the same frozen node.
func (r *Router) NoteTimeout(base string) {
	if r.noteSilence(hostOf(base)) {
		r.proxyHung.Store(true)
		if r.transport != nil {
			r.transport.CloseIdleConnections()
		}
	}
}

// Requester returns the HTTP client for the API stub of base. It sends requests with next, adds the
// routing headers, and asks for keep-alive messages where a ping would not do.
func (r *Router) Requester(base string, next connect.HTTPClient) connect.HTTPClient {
	return requester{router: r, base: base, next: next}
}

type requester struct {
	router *Router
	base   string
	next   connect.HTTPClient
}

// Do implements connect.HTTPClient.
func (c requester) Do(r *http.Request) (*http.Response, error) {
	if strings.HasSuffix(r.URL.Path, apiv1connect.FanfoldReadValueProcedure) {
		return c.download(r)
	}
	res, err := c.route(r)
	c.router.noteResponse(res)
	return res, err
}

// route sends a request in the way that suits the path to the node.
func (c requester) route(r *http.Request) (*http.Response, error) {
	router := c.router
	is := func(procedure string) bool { return strings.HasSuffix(r.URL.Path, procedure) }
	if is(apiv1connect.FanfoldClusterStatusProcedure) {
		r.Header.Set(wire.AddressHeader, r.URL.Host)
		return c.next.Do(r)
	}
	if err := router.checkVersion(c.base); err != nil {
		return nil, err
	}
	router.mu.Lock()
	p := router.paths[r.URL.Host]
	proxied, failures := false, 0
	if p != nil {
		proxied, failures = p.proxied, p.failures
	}
	if c.base == router.leader && router.cluster != "" && !slices.Contains(router.cfg.URLs, c.base) {
		r.Header.Set(wire.ClusterHeader, router.cluster) // another cluster may have taken over the address
	}
	router.mu.Unlock()
	if proxied && (is(apiv1connect.FanfoldWorkProcedure) || is(apiv1connect.FanfoldAwaitJobsProcedure) ||
		is(apiv1connect.FanfoldWatchJobProcedure) || is(apiv1connect.FanfoldReadValueProcedure)) {
		first := min(router.timeoutOfTry(c.base, failures), askTimeout)
		if silenceHandler(r.Context()) != nil {
			return keepAlive(c.next.Do, r, first, func(responded bool) { router.noteStream(p, responded) })
		}
		if failures == streamFailuresMax-1 { // the node may be slow: a follower takes 2 s to reject a token
			first = TryTimeout
		}
		res, err := wire.KeepAlive(c.next.Do, r, first)
		if err == nil || errors.Is(err, wire.ErrSilent) {
			router.noteStream(p, err == nil)
		}
		return res, err
	}
	res, err := c.send(r)
	if err == nil && len(res.Header[wire.FollowerHeader]) > 0 {
		router.noteFollower(c.base)
	}
	return res, err
}
