package sdk

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"iter"
	"math/rand/v2"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"connectrpc.com/connect"

	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
	"github.com/fanfold/fanfold/sdk/api/wire"
	"github.com/fanfold/fanfold/sdk/internal/conn"
	"github.com/fanfold/fanfold/sdk/internal/worker"
)

// Call gives access to the raw API, with the routing and retries that the client's own methods use.
// It calls f with the leader, or with a node that forwards to it, and retries transient errors
// until ctx's deadline (30 s if there is none). f must be idempotent.
func (c *Client) Call(ctx context.Context, f func(context.Context, apiv1connect.FanfoldClient) error) error {
	return c.retry(ctx, callOptions{timeout: conn.TryTimeout, mutates: true}, f)
}

// At returns the raw API of one node, without retries. Use it to ask a node about itself.
func (c *Client) At(address string) (apiv1connect.FanfoldClient, error) {
	allowsClearText := slices.ContainsFunc(c.cfg.Addresses, func(a string) bool { return strings.HasPrefix(a, "http://") })
	if c.cfg.sendsToken() && !allowsClearText {
		address = wire.ForToken(address)
	}
	baseURL := wire.BaseURL
	if c.secure {
		baseURL = wire.SecureURL
	}
	base, err := baseURL(address)
	if err != nil {
		return nil, err
	}
	return c.stub(base), nil
}

// callOptions control how retry runs a call.
type callOptions struct {
	timeout time.Duration // of one try; 0 means none
	mutates bool          // an interrupted try may have had an effect
	endless bool          // the default timeout does not apply
	doneErr error         // the rejection that a repeat gets after a successful try, or nil
	state   *callState    // updated around each try; may be nil
	// transfer is "upload" or "download" if the call moves a large value.
	transfer string
}

// callState is the progress of a shared submit request, for callers that give up before it ends.
type callState struct {
	mu      sync.Mutex // guards what follows
	last    error      // error of the last finished try
	unknown bool       // an earlier try may have had an effect
	trying  bool       // a try is in flight
}

func (o *callState) set(last error, unknown, trying bool) {
	if o == nil {
		return
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	o.last = last
	o.unknown = o.unknown || unknown // a try can also repeat itself; see markUnknown
	o.trying = trying
}

// leave withdraws a submission whose caller has given up, unless a try is in flight. unknown
// reports that its job may have been created.
func (o *callState) leave(p *submission) (last error, unknown bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	p.withdrawn = !o.trying
	return o.last, o.trying || o.unknown
}

// remaining returns the submissions that have not been withdrawn.
func (o *callState) remaining(all []*submission) []*submission {
	o.mu.Lock()
	defer o.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(all), func(p *submission) bool { return p.withdrawn })
}

var (
	readCall  = callOptions{timeout: conn.TryTimeout}
	writeCall = callOptions{timeout: conn.TryTimeout, mutates: true}
	// taskCall is for the data of a running task. It outlasts an outage, as the task does.
	taskCall = callOptions{timeout: conn.TryTimeout, mutates: true, endless: true}
)

// retry calls f until it succeeds, fails permanently or ctx is done, following the leader and
// backing off between tries.
func (c *Client) retry(ctx context.Context, p callOptions, f func(context.Context, apiv1connect.FanfoldClient) error) error {
	if p != taskCall && p.state == nil {
		checkClientCall(ctx)
	}
	ctx, cancel := c.callContext(ctx, p)
	defer cancel()
	var pause backoff
	var last error
	unknown := false // an earlier try may have had an effect
	var failingSince time.Time
	for ctx.Err() == nil {
		base, api := c.pick(ctx)
		p.state.set(last, unknown, true)
		try := func(ctx context.Context) error { return f(ctx, api) }
		err := c.router.Try(ctx, base, pause.n, p.timeout, try)
		if err == nil {
			return nil
		}
		if ctx.Err() != nil {
			c.router.NoteAbandoned(base)
			unknown = true
			break
		}
		v := c.classify(base, err)
		switch {
		case v.final && unknown && p.doneErr != nil && errors.Is(v.err, p.doneErr):
			return nil // an earlier try must have succeeded
		case v.final:
			return markOwnEffect(v.err, unknown && p.mutates)
		}
		if last == nil {
			failingSince = time.Now()
		}
		if p.transfer != "" {
			c.noteRetriedTransfer(p.transfer, failingSince, v.err)
		}
		last = v.err
		unknown = unknown || v.unknown
		p.state.set(last, unknown, false)
		c.log.Debug("retrying call", "node", base, "error", err)
		pause.wait(ctx, v)
	}
	return deadlineError(ctx, last, unknown && p.mutates)
}

// markOwnEffect adds ErrOutcomeUnknown to a rejection that an earlier try of the same call may have
// caused: the retried job is already running, or the deleted object is gone.
func markOwnEffect(err error, mayHaveHappened bool) error {
	if !mayHaveHappened {
		return err
	}
	for _, kind := range []error{ErrNotEnded, ErrNotFound, ErrConflict, ErrExists} {
		if errors.Is(err, kind) {
			return fmt.Errorf("%w: an earlier try may have succeeded, which would explain why the last one was rejected: %w", ErrOutcomeUnknown, err)
		}
	}
	return err
}

// callContext derives the context of a call. It ends when the client is closed, and gets the
// default timeout if ctx has no deadline. A shared submit request needs neither: sendLoop derives
// its context from the client's life, and each of its callers enforces its own timeout.
func (c *Client) callContext(ctx context.Context, p callOptions) (context.Context, context.CancelFunc) {
	if p.state != nil {
		return ctx, func() {}
	}
	ctx, cancel := c.untilClosed(ctx)
	if p.endless {
		return ctx, cancel
	}
	ctx, stopWatching := c.failIfUnreachable(ctx)
	if _, has := ctx.Deadline(); has {
		return ctx, cancel
	}
	if p == downloadCall { // see untilStalled
		return ctx, func() { stopWatching(); cancel() }
	}
	ctx, stop := context.WithTimeout(ctx, defaultTimeout)
	return ctx, func() { stop(); stopWatching(); cancel() }
}

// untilClosed returns a context that is also canceled when the client is closed.
func (c *Client) untilClosed(ctx context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancelCause(ctx)
	life := c.life
	if worker.InSession(ctx) {
		life = c.connections.Context()
	}
	if life.Err() != nil { // AfterFunc is asynchronous, so a call could slip in before it runs
		cancel(ErrClosed)
	}
	stop := context.AfterFunc(life, func() { cancel(ErrClosed) })
	return ctx, func() { stop(); cancel(nil) }
}

// verdict is what an error means for the next try.
type verdict struct {
	err     error
	final   bool          // retrying is pointless
	atOnce  bool          // a leader is known, so retry without a pause
	unknown bool          // the try may have had an effect
	after   time.Duration // the minimum pause that the node asked for
}

// classify interprets the error of a try at base, and updates the route accordingly.
func (c *Client) classify(base string, err error) verdict {
	err = wireError(err)
	if api, ok := errors.AsType[*APIError](err); ok {
		switch api.Code {
		case "NOT_LEADER":
			c.router.Forget(base)
			if api.Leader != "" {
				c.router.Learn(api.Leader)
			}
			return verdict{err: err, atOnce: api.Leader != ""}
		case "NO_LEADER":
			c.router.Forget(base)
			if c.router.IsDetour(base) { // the leader has died, and its successor may come sooner than RetryAfter
				return verdict{err: err}
			}
			return verdict{err: err, after: api.RetryAfter}
		case "OVERLOADED":
			return verdict{err: err, after: api.RetryAfter}
		case "OUTCOME_UNKNOWN":
			c.router.Forget(base)
			return verdict{err: err, unknown: true}
		}
		return verdict{err: err, final: true}
	}
	if busy := wire.BusyOf(err); busy != nil {
		refused := &APIError{Code: "OVERLOADED", Message: busy.Error(), RetryAfter: busy.After, kind: ErrOverloaded}
		return verdict{err: refused, after: busy.After, unknown: busy.Unknown}
	}
	if errors.Is(err, ErrClosed) {
		return verdict{err: err, final: true}
	}
	if errors.Is(err, wire.ErrBodyTooLarge) {
		return verdict{err: &APIError{Code: "TOO_LARGE", Message: wire.ErrBodyTooLarge.Error(), kind: ErrTooLarge}, final: true}
	}
	if errors.Is(err, wire.ErrSilent) {
		c.router.NoteTimeout(base)
	}
	switch connect.CodeOf(err) {
	case connect.CodeUnimplemented:
		err = fmt.Errorf("%s runs an older version that does not support this call, or is not a Fanfold node: upgrade the nodes first (%w)", base, err)
		return verdict{err: err, final: true}
	case connect.CodePermissionDenied, connect.CodeUnauthenticated:
		return verdict{err: err, final: true}
	}
	if strings.Contains(err.Error(), "invalid UTF-8") { // the request cannot be encoded
		return verdict{err: &APIError{Code: "INVALID", Message: err.Error(), kind: ErrInvalid}, final: true}
	}
	if wrong := c.wrongTLS(base, err); wrong != nil {
		return verdict{err: wrong, final: true}
	}
	// A transport error. The request may have arrived, unless dialing failed.
	var op *net.OpError
	unreachable := errors.As(err, &op) && op.Op == "dial"
	c.router.NoteFailure(base)
	return verdict{err: err, unknown: !unreachable}
}

// wrongTLS returns an error with advice if a client that has a token but no certificates has failed
// its handshake with base. Once any node has responded the settings are right, and it returns nil.
func (c *Client) wrongTLS(base string, err error) error {
	if c.secure || !c.cfg.sendsToken() || c.reach.responded.Load() {
		return nil
	}
	if _, ok := errors.AsType[x509.UnknownAuthorityError](err); ok {
		return fmt.Errorf("%w: set %s or ClientConfig.Certificates to a directory with the cluster's ca.crt",
			err, certificatesVariable)
	}
	return wire.NoTLS(base, err)
}

// isDenied reports whether the error of a call means that the cluster rejects the client's
// credentials.
func isDenied(err error) bool {
	api, ok := errors.AsType[*APIError](err)
	return ok && api.kind == ErrDenied
}

// backoff is exponential backoff with jitter. After the nth failure it waits a random fraction of 5
// ms * 2^n, capped at 400 ms, so that the clients of a dead leader find its successor quickly
// without all retrying at once.
type backoff struct{ n int }

const (
	backoffFirst = 5 * time.Millisecond
	backoffMax   = 400 * time.Millisecond
)

func (b *backoff) reset() { b.n = 0 }

// wait sleeps before the next try, or until ctx is done. The first three redirects are followed
// immediately; further ones back off, in case the nodes redirect in a circle.
func (b *backoff) wait(ctx context.Context, v verdict) {
	b.n++
	if v.atOnce && b.n <= 3 {
		return
	}
	t := time.NewTimer(v.after + time.Millisecond + rand.N(min(backoffFirst<<min(b.n, 10), backoffMax)))
	defer t.Stop()
	select {
	case <-t.C:
	case <-ctx.Done():
	}
}

// mutate makes a call that changes state; what describes it in errors. done, if not nil, is the
// rejection that the call gets once it has taken effect. After a try with an unknown outcome, that
// rejection counts as success.
func (c *Client) mutate(ctx context.Context, what string, f func(context.Context, apiv1connect.FanfoldClient) error, done error) error {
	if err := c.retry(ctx, callOptions{timeout: conn.TryTimeout, mutates: true, doneErr: done}, f); err != nil {
		return fmt.Errorf("sdk: %s: %w", what, err)
	}
	return nil
}

// rpc names the API's calls as method expressions, such as rpc.GetJob.
type rpc = apiv1connect.FanfoldClient

// unary makes a call with retry, and returns its response.
func (c *Client) unary[Q, R any](
	ctx context.Context, o callOptions, method func(rpc, context.Context, Q) (R, error), q Q,
) (response R, err error) {
	err = c.retry(ctx, o, func(ctx context.Context, api rpc) error {
		res, err := method(api, ctx, q)
		if err == nil {
			response = res
		}
		return err
	})
	return response, err
}

// sending returns one try of a call whose response is not needed.
func sending[Q, R any](method func(rpc, context.Context, Q) (R, error), q Q) func(context.Context, rpc) error {
	return func(ctx context.Context, api rpc) error {
		_, err := method(api, ctx, q)
		return err
	}
}

// pages yields the items of a paginated list. what names the list in errors.
func pages[T any](ctx context.Context, c *Client, what string,
	page func(ctx context.Context, api apiv1connect.FanfoldClient, token string) (items []T, next string, err error),
) iter.Seq2[T, error] {
	return func(yield func(T, error) bool) {
		for token := ""; ; {
			var items []T
			var next string
			err := c.retry(ctx, readCall, func(ctx context.Context, api apiv1connect.FanfoldClient) (err error) {
				items, next, err = page(ctx, api, token)
				return err
			})
			if err != nil {
				var none T
				yield(none, fmt.Errorf("sdk: %s: %w", what, err))
				return
			}
			for _, item := range items {
				if !yield(item, nil) {
					return
				}
			}
			token = next
			if token == "" {
				return
			}
		}
	}
}

// Calls wait for a cluster that has lost its leader, because it will soon elect another. But if no
// node has ever responded to this client, the cluster is probably down or the address is wrong, and
// the user should be told quickly.

// firstTimeout is the timeout of a call without a deadline, while no node has ever responded.
const firstTimeout = 2500 * time.Millisecond

// reachability tracks whether a client has ever reached a node.
type reachability struct {
	nodes     []string    // as configured
	responded atomic.Bool // a node has responded
	dialed    atomic.Bool // something has accepted a connection: a slow node, or another program
	warnOnce  sync.Once   // schedules the warning of warnIfUnreachable

	mu   sync.Mutex // guards what follows
	last error      // of the last search for the leader
}

// record stores the outcome of a search for the leader. nil means that a node responded.
func (r *reachability) record(err error) {
	if err == nil {
		r.responded.Store(true)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.last = err
}

// err returns the error to give up with, or nil if a node has responded or still may, as when it
// has accepted the connection but is slow.
func (r *reachability) err() error {
	if r.responded.Load() {
		return nil
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.dialed.Load() && (r.last == nil || errors.Is(r.last, context.DeadlineExceeded)) {
		return nil
	}
	return &unreachableError{nodes: r.nodes, last: r.last, dialed: r.dialed.Load()}
}

// unreachableError means that no node has ever responded. It matches ErrNoLeader and
// context.DeadlineExceeded.
type unreachableError struct {
	nodes  []string
	last   error
	dialed bool // a request may have been sent
}

func (e *unreachableError) Error() string {
	why := "no connection"
	if e.last != nil {
		why = plainText(e.last)
	}
	if e.dialed {
		why += "; the port is open, so check that it is a node's API port and not its Raft port"
	}
	return fmt.Sprintf("no node responds at %s (%s): start one with `fanfold dev`, or set ClientConfig.Addresses, "+
		"or use sdk.FromEnv with %s", strings.Join(e.nodes, ", "), why, addressVariable)
}

func (e *unreachableError) Unwrap() []error { return []error{ErrNoLeader, context.DeadlineExceeded} }

// plainText returns an error's message without Connect's code prefix.
func plainText(err error) string {
	if ce, ok := errors.AsType[*connect.Error](err); ok {
		return ce.Message()
	}
	return err.Error()
}

// failIfUnreachable returns a context that is canceled after firstTimeout if no node has ever
// responded. A caller that has set a deadline gets all of its time, and only a warning.
func (c *Client) failIfUnreachable(ctx context.Context) (context.Context, func()) {
	if c.reach.responded.Load() {
		return ctx, func() {}
	}
	if _, has := ctx.Deadline(); has {
		c.warnIfUnreachable()
		return ctx, func() {}
	}
	ctx, cancel := context.WithCancelCause(ctx)
	timer := time.AfterFunc(firstTimeout, func() {
		if err := c.reach.err(); err != nil {
			cancel(err)
		}
	})
	return ctx, func() { timer.Stop(); cancel(nil) }
}

// warnIfUnreachable logs one warning after firstTimeout if no node has responded by then.
func (c *Client) warnIfUnreachable() {
	if c.reach.responded.Load() {
		return
	}
	c.reach.warnOnce.Do(func() {
		time.AfterFunc(firstTimeout, func() {
			if err := c.reach.err(); err != nil && c.life.Err() == nil {
				c.log.Warn("calls are retried until their deadlines", "error", err)
			}
		})
	})
}
