package worker

import (
	"context"
	"errors"
	"io"
	"sync"
	"time"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
	"github.com/fanfold/fanfold/sdk/api/wire"
	"github.com/fanfold/fanfold/sdk/internal/conn"
	"github.com/fanfold/fanfold/sdk/internal/lagtimeout"
	"github.com/fanfold/fanfold/sdk/internal/sdkerr"
)

// The leader takes a closed stream for a dead process. So a worker that suspects its stream, or
// knows a better route, keeps using it until the leader has welcomed another. It also leaves a
// hello open that got no answer, because the leader may have attached it
// (docs/internals/sessions.md).

// maxUnanswered limits the hellos that are left open.
const maxUnanswered = 3

// connector keeps a session connected. It belongs to one goroutine.
type connector struct {
	session    *session
	client     Client
	current    *workLink   // the link that was welcomed last, or nil
	serving    bool        // current has not been seen to end
	unanswered []*workLink // oldest first
	failures   int         // since the last link, for the backoff
	outage     outage
	refusals   conn.Refusals
}

// run reconnects until ctx is done, the goodbye is sent, or the cluster rejects the
// worker permanently.
func (c *connector) run(ctx context.Context) error {
	ctx, cancel := c.client.UntilClosed(ctx)
	defer cancel()
	defer c.outage.ends()
	defer c.closeAll()
	for ctx.Err() == nil && (c.serving || !c.session.shutdown.isGoodbyeSent()) {
		if err := c.step(ctx); err != nil {
			return err
		}
	}
	if cause := context.Cause(ctx); errors.Is(cause, sdkerr.ErrClosed) {
		return cause
	}
	return nil
}

// step tries to open a link if one is needed, and otherwise waits until that may have changed. It
// returns only permanent errors.
func (c *connector) step(ctx context.Context) error {
	s, l := c.session, c.current
	if c.serving {
		select {
		case <-l.ended:
			c.serving = false
			if s.shutdown.isGoodbyeSent() || ctx.Err() != nil {
				return nil
			}
			c.failures = 0
			s.log.Info("worker lost its stream", "node", l.base, "error", l.err)
			return c.failed(ctx, l.base, l.err)
		default:
		}
	}
	trusted := c.serving && !l.doubted.Load()
	if trusted && !c.client.Router().HasBetter(l.base, l.polling) {
		c.outage.ends()
		c.wait(ctx)
		return nil
	}
	if !trusted {
		c.outage.begins(c.warnOutage)
	}
	base, api := c.client.Pick(ctx)
	err := c.open(ctx, base, api)
	if err == nil || ctx.Err() != nil || errors.Is(err, conn.ErrBetterRoute) {
		return nil
	}
	s.log.Debug("worker found no leader", "node", base, "error", err)
	return c.failed(ctx, base, err)
}

// wait returns when the current link has ended or is in doubt, or when there is a better route.
func (c *connector) wait(ctx context.Context) {
	l := c.current
	until, stop := c.client.Router().UntilBetter(ctx, l.base, l.polling)
	defer stop()
	select {
	case <-until.Done():
	case <-l.ended:
	case <-l.doubt:
		if l.doubted.Load() {
			c.failures = 0
			c.session.log.Info("worker's stream is not responding; opening another", "node", l.base)
			c.outage.failed(c.client.Classify(l.base, wire.ErrSilent).Err)
		}
	}
}

// failed returns err if it is permanent, and otherwise pauses before the next try.
func (c *connector) failed(ctx context.Context, base string, err error) error {
	c.outage.failed(err)
	v := c.client.Classify(base, err)
	// STALE means that the session expired before the worker noticed, as after kill -STOP and
	// -CONT. The next hello opens a new session and drops the held attempts.
	// A proxy's limit may have been lowered, and the running tasks must not pay for that.
	mayPass := errors.Is(v.Err, sdkerr.ErrLeaseLost) || (c.current != nil && errors.Is(err, wire.ErrBodyTooLarge))
	if v.Final && !mayPass {
		return v.Err
	}
	proxyStatus := 0
	if _, fromNode := c.session.worker.Errors.RejectionCode(v.Err); !fromNode {
		proxyStatus = c.client.Router().ProxyStatus(base)
	}
	v.After += c.refusalPause(proxyStatus)
	c.client.Pause(ctx, c.failures, v)
	c.failures++
	return nil
}

// refusalPause returns the pause that spares a proxy's rate limit. It is at most one heartbeat
// interval, because a cluster that returns from an outage renews the lease.
func (c *connector) refusalPause(proxyStatus int) time.Duration {
	s := c.session
	pause := c.refusals.Pause(proxyStatus, c.outage.duration())
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.lease.beat == 0 { // there is no lease yet
		return pause
	}
	return min(pause, s.lease.beat)
}

// open sends a hello to base. If the leader welcomes it, its link replaces all others.
func (c *connector) open(ctx context.Context, base string, api apiv1connect.FanfoldClient) error {
	s := c.session
	l := &workLink{
		session: s, base: base, polling: !c.client.Router().CarriesStreams(base),
		doubt: make(chan struct{}, 1), ended: make(chan struct{}),
	}
	l.ctx, l.hangUp = context.WithCancel(conn.OnSilence(ctx, l.suspect))
	s.handshake.joining <- struct{}{}
	defer func() { <-s.handshake.joining }()
	if l.polling {
		l.stream = newPolledWork(l.ctx, s, base, api)
	} else {
		stream, err := c.openStream(l.ctx, api)
		if err != nil {
			l.hangUp()
			return err
		}
		l.stream = stream
	}
	sent := time.Now()
	first, err := c.greet(l)
	if err != nil {
		return err
	}
	c.closeAll()
	c.refusals.Welcomed()
	c.outage.ends()
	s.handshake.welcome(l, first.Welcome, sent)
	s.receive(first)
	c.current = l
	c.serving = true
	go l.serve()
	return nil
}

func (c *connector) openStream(ctx context.Context, api apiv1connect.FanfoldClient) (workStream, error) {
	if resuming := c.session.key() != 0; resuming {
		ctx = wire.WithHeader(ctx, wire.ResumeHeader, "1")
	}
	return api.Work(ctx)
}

// greet sends a link's hello, and returns the leader's first message.
func (c *connector) greet(l *workLink) (*apiv1.WorkResponse, error) {
	type answer struct {
		first *apiv1.WorkResponse
		err   error
	}
	hello, answered := c.session.handshake.hello(), make(chan answer, 1)
	go func() {
		first, err := c.exchange(l.stream, hello)
		if err != nil {
			l.hangUp()
		}
		answered <- answer{first, err}
	}()
	stopTimer := lagtimeout.AfterFunc(conn.TryTimeout, l.suspect)
	defer stopTimer()
	until, stop := c.client.Router().UntilBetter(context.WithoutCancel(l.ctx), l.base, l.polling)
	defer stop()
	err := wire.ErrSilent
	select {
	case a := <-answered:
		return a.first, a.err
	case <-l.doubt:
	case <-until.Done():
		err = context.Cause(until)
	}
	c.unanswered = append(c.unanswered, l)
	if len(c.unanswered) > maxUnanswered {
		c.unanswered[0].hangUp()
		c.unanswered = c.unanswered[1:]
	}
	return nil, err
}

func (c *connector) exchange(stream workStream, hello *apiv1.Hello) (*apiv1.WorkResponse, error) {
	// A failed Send returns io.EOF, and Receive returns the reason.
	if err := stream.Send(&apiv1.WorkRequest{Hello: hello}); err != nil && !errors.Is(err, io.EOF) {
		return nil, err
	}
	first, err := stream.Receive()
	if err == nil && first.Welcome == nil {
		return nil, c.session.worker.Errors.Rejection("INTERNAL", "the stream did not begin with a welcome")
	}
	return first, err
}

// closeAll closes the links, and waits until the current one has stopped sending.
func (c *connector) closeAll() {
	for _, l := range c.unanswered {
		l.hangUp()
	}
	if l := c.current; l != nil {
		l.hangUp()
		<-l.ended
	}
	c.current = nil
	c.serving = false
	c.unanswered = nil
}

// warnOutage warns that the worker is running but has no leader.
func (c *connector) warnOutage(last error) {
	if unreachable := c.client.Unreachable(); unreachable != nil {
		last = unreachable
	} else if last == nil {
		last = errors.New("the first try has had no response yet")
	}
	c.session.log.Warn("worker cannot reach a leader; still retrying", "error", last)
}

// outageWarning is how long a worker waits before it warns. It exceeds the timeout of a client's
// first call, because a failed call may end the program with the same message.
const outageWarning = 2800 * time.Millisecond

// outage tracks a period in which a worker has no stream to a leader.
type outage struct {
	mu    sync.Mutex // guards what follows
	timer *time.Timer
	began time.Time
	last  error
}

// begins is called before each try. It calls warn once per outage, after outageWarning.
func (o *outage) begins(warn func(last error)) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.timer != nil {
		return
	}
	o.began = time.Now()
	o.last = nil
	o.timer = time.AfterFunc(outageWarning, func() {
		o.mu.Lock()
		last := o.last
		o.mu.Unlock()
		warn(last)
	})
}

// duration is 0 if there is no outage.
func (o *outage) duration() time.Duration {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.timer == nil {
		return 0
	}
	return time.Since(o.began)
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
