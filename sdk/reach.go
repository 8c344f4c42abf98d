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

// A cluster that has lost its leader has another one soon, and calls wait for it. But when no node has ever answered
// this client, none is running or the address is wrong, and a person waits for a word about it.

const (
	firstTimeout = 2500 * time.Millisecond // of a call that reaches nobody
	aloneAfter   = 2800 * time.Millisecond // a worker says so: later, for a call of the same program may end it with the same words
)

// reach is what a client knows of whether it can reach nodes at all.
type reach struct {
	nodes []string    // as configured
	met   atomic.Bool // a node has answered
	dials atomic.Bool // something has taken a connection: a slow node, or another program
	late  sync.Once   // sayAlone was called

	mu   sync.Mutex // guards what follows
	last error      // of the nodes, when they were asked last
}

// asked takes what the last search for the leader has met with. nil: some node has answered.
func (r *reach) asked(err error) {
	if err == nil {
		r.met.Store(true)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.last = err
}

// nobody is the error to give up with; nil while there is hope: a node that has taken the connection and is slow, say.
func (r *reach) nobody() error {
	if r.met.Load() {
		return nil
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.dials.Load() && (r.last == nil || errors.Is(r.last, context.DeadlineExceeded)) {
		return nil
	}
	return &unreachable{nodes: r.nodes, last: r.last, dialed: r.dials.Load()}
}

// unreachable says that no node has ever answered. It is an ErrNoLeader, and the end of patience.
type unreachable struct {
	nodes  []string
	last   error
	dialed bool // something was sent, to whomever
}

func (e *unreachable) Error() string {
	why := "no connection"
	if e.last != nil {
		why = plainText(e.last)
	}
	return fmt.Sprintf("no node responds at %s (%s): start one with `fanfold dev`, or set ClientConfig.Addresses, "+
		"or use sdk.FromEnv with %s", strings.Join(e.nodes, ", "), why, addressVariable)
}

func (e *unreachable) Unwrap() []error { return []error{ErrNoLeader, context.DeadlineExceeded} }

// plainText is an error without the code that Connect puts before it.
func plainText(err error) string {
	var ce *connect.Error
	if errors.As(err, &ce) {
		return ce.Message()
	}
	return err.Error()
}

// meet ends a call that reaches nobody, unless it has a deadline of its own: that time is the caller's to give.
func (c *Client) meet(ctx context.Context) (context.Context, func()) {
	if c.reach.met.Load() {
		return ctx, func() {}
	}
	if _, has := ctx.Deadline(); has {
		c.sayAlone()
		return ctx, func() {}
	}
	ctx, cancel := context.WithCancelCause(ctx)
	timer := time.AfterFunc(firstTimeout, func() {
		if err := c.reach.nobody(); err != nil {
			cancel(err)
		}
	})
	return ctx, func() { timer.Stop(); cancel(nil) }
}

// sayAlone is for people who wait for calls with long deadlines.
func (c *Client) sayAlone() {
	if c.reach.met.Load() {
		return
	}
	c.reach.late.Do(func() {
		time.AfterFunc(firstTimeout, func() {
			if err := c.reach.nobody(); err != nil && c.life.Err() == nil {
				c.log.Warn("calls are retried until their deadlines", "error", err)
			}
		})
	})
}

// outage is a time without a stream to a leader.
type outage struct {
	mu    sync.Mutex // guards what follows
	timer *time.Timer
	last  error
}

// begins is called before each try. say is called once in an outage, when it has lasted for aloneAfter.
func (o *outage) begins(say func(last error)) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.timer != nil {
		return
	}
	o.last = nil
	o.timer = time.AfterFunc(aloneAfter, func() {
		o.mu.Lock()
		last := o.last
		o.mu.Unlock()
		say(last)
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

// warnings is the logger of those who were given none: what needs a person goes where the program's log goes.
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
