package sdk

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"connectrpc.com/connect"
)

// Calls wait for a cluster that has lost its leader, because it will soon elect another. But if no
// node has ever responded to this client, the cluster is probably down or the address is wrong, and
// the user should be told quickly.

const (
	firstTimeout = 2500 * time.Millisecond // of a call without a deadline, while no node has ever responded
	// before a worker warns; later, because a failed call may end the program with the same message
	outageWarning = 2800 * time.Millisecond
)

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
	return fmt.Sprintf("no node responds at %s (%s): start one with `fanfold dev`, or set ClientConfig.Addresses, "+
		"or use sdk.FromEnv with %s", strings.Join(e.nodes, ", "), why, addressVariable)
}

func (e *unreachableError) Unwrap() []error { return []error{ErrNoLeader, context.DeadlineExceeded} }

// plainText returns an error's message without Connect's code prefix.
func plainText(err error) string {
	var ce *connect.Error
	if errors.As(err, &ce) {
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

// outage tracks a period in which a worker has no stream to a leader.
type outage struct {
	mu    sync.Mutex // guards what follows
	timer *time.Timer
	last  error
}

// begins is called before each try. It calls warn once per outage, after outageWarning.
func (o *outage) begins(warn func(last error)) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.timer != nil {
		return
	}
	o.last = nil
	o.timer = time.AfterFunc(outageWarning, func() {
		o.mu.Lock()
		last := o.last
		o.mu.Unlock()
		warn(last)
	})
}

func (o *outage) failed(err error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.last = err
}

func (o *outage) ends() {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.timer != nil {
		o.timer.Stop()
		o.timer = nil
	}
}

// warnings returns the default logger, which passes warnings and errors to slog.Default.
func warnings() *slog.Logger { return slog.New(warningsOnly{slog.Default().Handler()}) }

type warningsOnly struct{ slog.Handler }

func (h warningsOnly) Enabled(ctx context.Context, l slog.Level) bool {
	return l >= slog.LevelWarn && h.Handler.Enabled(ctx, l)
}

func (h warningsOnly) WithAttrs(attrs []slog.Attr) slog.Handler {
	return warningsOnly{h.Handler.WithAttrs(attrs)}
}

func (h warningsOnly) WithGroup(name string) slog.Handler {
	return warningsOnly{h.Handler.WithGroup(name)}
}
