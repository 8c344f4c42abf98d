package sdk

import (
	"context"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// submitter sends what concurrent callers submit in common messages. The naive way, a call each, spends
// most of both processes' time on HTTP and gives the leader one command at a time. Waiting a moment for
// company would slow down whoever is alone. So there is no timer: what comes while messages are on their way
// goes into the next one, which leaves when as much waits as is on its way, or when one of them is answered.
// That keeps two halves in the air whatever the number of callers; without it they fall apart into ever
// smaller messages.
type submitter struct {
	client  *Client
	streams submitStreams
	calls   sync.Pool // *call: most submissions are answered, and what they needed can be used again

	mu      sync.Mutex // guards what follows
	queue   []*submission
	flights int // messages on their way, at most maxFlights
	flying  int // submissions in them
}

const (
	maxFlights = 4
	maxBatch   = 500     // a bulk is several messages: one is read while the one before it is written to the log
	maxBytes   = 1 << 20 // of a message; a larger job goes alone
)

// submission is one job on its way. Its caller waits, so there are no more of them than callers.
type submission struct {
	job    *apiv1.Job
	size   int
	call   *call
	until  time.Time               // the caller's deadline
	flight atomic.Pointer[outlook] // of the message that it is in; nil: it waits for one
	gone   bool                    // its caller was told that nothing was done: no other try takes it along; guarded by flight's mu
	result *apiv1.SubmitResult     // one of result and err, once call has counted it
	err    error
	onDone callbacks
}

func (p *submission) finish(result *apiv1.SubmitResult, err error) {
	p.result, p.err = result, err
	if p.call.left.Add(-1) == 0 {
		p.call.done <- struct{}{} // after this, nobody but the caller has the call
	}
}

// call is one caller's submissions, from begin to end.
type call struct {
	s     *submitter
	ctx   context.Context
	until time.Time
	timed bool        // by timer; ctx has no deadline
	timer *time.Timer // stopped outside of a call; nil: none was needed yet
	left  atomic.Int64
	done  chan struct{} // capacity 1: left is zero
	taken bool          // done was received: the call can be used again

	// A bulk without a deadline lasts as long as the cluster goes on taking its jobs: it may do so slowly, for the sake of other namespaces.
	renews bool
	began  time.Time
	moved  atomic.Int64 // since began: when one was answered last
}

// renewed is a deadline of the call, or the later one that answers have earned it.
func (c *call) renewed(until time.Time) time.Time {
	if c.renews {
		if later := c.began.Add(time.Duration(c.moved.Load()) + defaultTimeout); later.After(until) {
			return later
		}
	}
	return until
}

// begin prepares for n submissions, which send takes in one go or in several.
func (s *submitter) begin(ctx context.Context, n int) *call {
	c, _ := s.calls.Get().(*call)
	if c == nil {
		c = &call{s: s, done: make(chan struct{}, 1)}
	}
	c.ctx = ctx
	c.left.Store(int64(n))
	if c.renews = false; n > 1 {
		_, has := ctx.Deadline()
		c.renews, c.began = !has, time.Now()
		c.moved.Store(0)
	}
	return c
}

// end gives the call back, unless some of its submissions are still on their way.
func (c *call) end() {
	if c.timed {
		c.timer.Stop()
	}
	if c.taken {
		c.ctx, c.timed, c.taken = nil, false, false
		c.s.calls.Put(c)
	}
}

// send gives submissions to the next messages. The default timeout begins anew: to encode or upload what follows may take longer.
func (c *call) send(some []*submission) {
	until, has := c.ctx.Deadline()
	if has {
		c.s.client.sayAlone()
	} else {
		until = time.Now().Add(defaultTimeout)
		patience := defaultTimeout
		if !c.s.client.reach.met.Load() {
			patience = firstTimeout // wait looks again then
		}
		if c.timed = true; c.timer == nil {
			c.timer = time.NewTimer(patience)
		} else {
			c.timer.Reset(patience)
		}
	}
	c.until = until
	for _, p := range some {
		p.call, p.until = c, until
	}
	c.s.add(some)
}

// wait waits for all n. An error means that ctx has ended before: then the submissions must not be touched.
func (c *call) wait(all []*submission) error {
	ctx := c.ctx
	var timeout <-chan time.Time
	if c.timed {
		timeout = c.timer.C
	}
	// A context of its own for each submission would cost more than the rest of this.
	select {
	case <-c.done:
		c.taken = true
		return nil
	case <-ctx.Done():
	case <-timeout:
		err := c.overdue()
		if err == nil {
			return c.wait(all)
		}
		var cancel context.CancelCauseFunc
		ctx, cancel = context.WithCancelCause(ctx)
		cancel(err)
	case <-c.s.client.life.Done():
		ctx = c.s.client.life
	}
	select {
	case <-c.done: // both at once
		c.taken = true
		return nil
	default:
	}
	last, unknown := c.s.leave(all)
	return deadlineError(ctx, last, unknown)
}

// overdue is called when the timer has fired. nil: that was the first timeout, and a node may answer yet.
func (c *call) overdue() error {
	left := time.Until(c.renewed(c.until))
	if left <= 0 {
		return context.DeadlineExceeded
	}
	if err := c.s.client.reach.nobody(); err != nil {
		return err
	}
	c.timer.Reset(left)
	return nil
}

// leave takes out of the queue what no message has taken, and out of each message what no try has on its way: it never leaves, which is
// what its caller is told. unknown: that is not so for all of them.
func (s *submitter) leave(all []*submission) (last error, unknown bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	last = errInFlight
	waits := false
	for _, p := range all {
		o := p.flight.Load()
		if o == nil {
			waits = true
			continue
		}
		said, may := o.leave(p)
		unknown = unknown || may
		if said != nil {
			last = said
		}
	}
	if waits {
		c := all[0].call
		s.queue = slices.DeleteFunc(s.queue, func(p *submission) bool { return p.call == c })
	}
	return last, unknown
}

// add queues submissions, and starts a flight where there is room.
func (s *submitter) add(all []*submission) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.queue = append(s.queue, all...)
	s.start()
}

// start begins flights for what waits. Precondition: mu is held.
func (s *submitter) start() {
	for waiting := len(s.queue); waiting > 0 && waiting >= min(s.flying, maxBatch) && s.flights < maxFlights; waiting -= maxBatch {
		s.flights++
		go s.fly()
	}
}

// fly sends messages until nothing waits.
func (s *submitter) fly() {
	for {
		// Callers whose submissions were answered together tend to come back together: let those that can run
		// now submit first. Without this, a message of one is followed by a message of all others.
		if !s.full() {
			runtime.Gosched()
		}
		o := &outlook{}
		batch := s.take(o)
		if batch == nil {
			return
		}
		var until time.Time
		for i, p := range batch {
			if p.until.After(until) {
				until = p.until
			}
			if i == 0 || p.call != batch[i-1].call {
				until = p.call.renewed(until)
			}
		}
		// The message lives as long as its most patient caller: the others leave by themselves.
		ctx, cancel := context.WithDeadline(s.client.life, until)
		n := len(batch)
		s.send(ctx, batch, o, func() { // what waits for its next try is not on its way: it holds nobody back
			s.landed(n, true)
			n = 0
		})
		cancel()
		s.landed(n, false)
	}
}

// landed: n submissions are not on their way any more. putOff: their flight goes on, with other things to do.
func (s *submitter) landed(n int, putOff bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.flying -= n
	if putOff {
		s.start()
	}
}

// full reports whether a message's worth of jobs waits.
func (s *submitter) full() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.queue) >= maxBatch
}

// take removes the next message from the queue; nil ends the flight, for others will land.
func (s *submitter) take(o *outlook) []*submission {
	s.mu.Lock()
	defer s.mu.Unlock()
	n, size := 0, 0
	for n < len(s.queue) && n < maxBatch && (n == 0 || size+s.queue[n].size <= maxBytes) {
		size += s.queue[n].size
		n++
	}
	if n == 0 || len(s.queue) < min(s.flying, maxBatch) {
		s.flights--
		if n == 0 {
			s.queue = nil // do not keep the memory of a burst
		}
		return nil
	}
	s.flying += n
	batch := s.queue[:n:n]
	s.queue = s.queue[n:]
	for _, p := range batch {
		p.flight.Store(o)
	}
	return batch
}
