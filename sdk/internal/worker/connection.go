package worker

import (
	"context"
	"errors"
	"io"
	"sync"
	"sync/atomic"
	"time"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
	"github.com/fanfold/fanfold/sdk/api/wire"
	"github.com/fanfold/fanfold/sdk/internal/conn"
	"github.com/fanfold/fanfold/sdk/internal/sdkerr"
	"github.com/fanfold/fanfold/sdk/internal/timeout"
)

// The leader takes a closed stream for a dead process. So a worker that suspects its stream, or
// knows a better route, keeps using it until the leader has welcomed another. It also leaves a
// hello open that got no answer, because the leader may have attached it
// (docs/internals/sessions.md).

// maxUnanswered limits the hellos that are left open.
const maxUnanswered = 3

// workStream is a Work stream, or a polledWork.
type workStream interface {
	Send(*apiv1.WorkRequest) error
	Receive() (*apiv1.WorkResponse, error)
	CloseRequest() error
}

// workLink is one stream to the leader, from its hello on.
type workLink struct {
	stream  workStream
	api     apiv1connect.FanfoldClient
	base    string
	polling bool
	ctx     context.Context
	hangUp  context.CancelFunc

	doubt   chan struct{} // capacity 1: doubted has been set
	doubted atomic.Bool   // the stream may be dead; its next message clears this
	quiet   atomic.Bool   // nothing has arrived since a heartbeat was last due

	firstBeat <-chan struct{} // see watchUpload; belongs to the goroutine that sends

	ended chan struct{} // closed when the link, once welcomed, has stopped sending
	err   error         // why; set before that
}

// suspect asks for another link, unless this one delivers a message first.
func (l *workLink) suspect() {
	l.doubted.Store(true)
	select {
	case l.doubt <- struct{}{}:
	default:
	}
}

// connector keeps a session connected. It belongs to one goroutine.
type connector struct {
	session    *session
	client     Client
	current    *workLink   // the link that was welcomed last, or nil
	serving    bool        // current has not been seen to end
	unanswered []*workLink // oldest first
	failures   int         // since the last link, for the backoff
	refusals   conn.Refusals
}

// keepConnected reconnects until ctx is done, the goodbye is sent, or the cluster rejects the
// worker permanently.
func (s *session) keepConnected(ctx context.Context) error {
	ctx, cancel := s.client.UntilClosed(ctx)
	defer cancel()
	defer s.outage.ends()
	c := &connector{session: s, client: s.client}
	defer c.closeAll()
	for ctx.Err() == nil && (c.serving || !s.isGoodbyeSent()) {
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
			if s.isGoodbyeSent() || ctx.Err() != nil {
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
		s.outage.ends()
		c.wait(ctx)
		return nil
	}
	if !trusted {
		s.outage.begins(s.warnOutage)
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
			c.session.outage.failed(c.client.Classify(l.base, wire.ErrSilent).Err)
		}
	}
}

// failed returns err if it is permanent, and otherwise pauses before the next try.
func (c *connector) failed(ctx context.Context, base string, err error) error {
	c.session.outage.failed(err)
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
	pause := c.refusals.Pause(proxyStatus, s.outage.duration())
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.beat == 0 { // there is no lease yet
		return pause
	}
	return min(pause, s.beat)
}

// open sends a hello to base. If the leader welcomes it, its link replaces all others.
func (c *connector) open(ctx context.Context, base string, api apiv1connect.FanfoldClient) error {
	s := c.session
	l := &workLink{
		api: api, base: base, polling: !c.client.Router().CarriesStreams(base),
		doubt: make(chan struct{}, 1), ended: make(chan struct{}),
	}
	l.ctx, l.hangUp = context.WithCancel(conn.OnSilence(ctx, l.suspect))
	s.joining <- struct{}{}
	defer func() { <-s.joining }()
	if l.polling {
		l.stream = newPolledWork(l.ctx, s, base, api)
	} else {
		stream, err := s.openStream(l.ctx, api)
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
	s.welcome(l, first.Welcome, sent)
	s.receive(first)
	c.current, c.serving = l, true
	go s.serve(l)
	return nil
}

func (s *session) openStream(ctx context.Context, api apiv1connect.FanfoldClient) (workStream, error) {
	s.mu.Lock()
	resuming := s.id != 0
	s.mu.Unlock()
	if resuming {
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
	hello, answered := c.session.hello(), make(chan answer, 1)
	go func() {
		first, err := c.exchange(l.stream, hello)
		if err != nil {
			l.hangUp()
		}
		answered <- answer{first, err}
	}()
	stopTimer := timeout.AfterFunc(conn.TryTimeout, l.suspect)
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
	c.current, c.serving, c.unanswered = nil, false, nil
}

// serve runs a welcomed link until it fails or is closed. If only its sending fails, it keeps
// receiving.
func (s *session) serve(l *workLink) {
	defer close(l.ended)
	failed := make(chan error, 1)
	go func() {
		failed <- s.receiveAll(l)
		l.hangUp()
	}()
	l.err = s.sendAll(l, failed)
	s.disconnected()
}

// receiveAll passes a link's messages to the session, and returns why the link has ended.
func (s *session) receiveAll(l *workLink) error {
	for {
		m, err := l.stream.Receive()
		if err != nil {
			return err
		}
		if l.doubted.Swap(false) && !l.polling {
			s.noteStall()
		}
		l.quiet.Store(false)
		// The next poll is a hello too, and must not overtake the one that is waiting.
		if len(m.Assignments) > 0 || l.polling {
			err = s.receiveBetweenHellos(l, m)
		} else if err = l.ctx.Err(); err == nil {
			s.receive(m)
		}
		if err != nil {
			return err
		}
	}
}

// noteStall records that a stream which had stopped responding delivers messages again. They may be
// old, and the leader may have timed out their assignments and dispatched the tasks elsewhere. So the
// worker starts nothing until a heartbeat that it sends now is answered.
func (s *session) noteStall() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.stalledUntil = time.Now()
	s.wakeUp()
}

// unconfirmed reports whether the worker needs the response to a heartbeat before it may start a
// task. Precondition: mu is held.
func (s *session) unconfirmed() bool {
	return s.leaseOver() || !s.stalledUntil.IsZero()
}

// confirm handles the link's response to a heartbeat or poll that was sent at that time.
// Precondition: mu is held.
func (s *session) confirm(sent time.Time) {
	if !sent.Before(s.stalledUntil) {
		s.stalledUntil = time.Time{}
		s.noteChange()
	}
	s.extend(sent)
}

// receiveBetweenHellos is receive for a message that must wait while another link's hello is
// unanswered. That hello does not list the message's assignments, so the leader would send them
// again, possibly after they have finished.
func (s *session) receiveBetweenHellos(l *workLink, m *apiv1.WorkResponse) error {
	select {
	case s.joining <- struct{}{}:
		defer func() { <-s.joining }()
	case <-l.ctx.Done():
	}
	if err := l.ctx.Err(); err != nil {
		return err
	}
	s.receive(m)
	return nil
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
	o.began, o.last = time.Now(), nil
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
