package engine

import (
	"context"
	"sync"
	"time"
)

// inbox passes work to the loop. Many callers add to it, and the loop takes everything at once, so
// a thousand requests cost one wake-up instead of one each as with a channel. Each class is limited
// in commands and bytes, which count until the loop has put them into an entry.
type inbox struct {
	wake   chan struct{} // capacity 1: the inbox is not empty
	limits [classes]load

	mu       sync.Mutex // guards the fields below
	closed   error      // set when Run has ended
	waiting  [classes]load
	lanes    [classes]map[string]*lane // by namespace; only those with queued commands
	requests [classes][]*request
	messages []message
	room     chan struct{} // closed when urgent commands are dequeued; nil if nobody waits
	rate     float64       // the recent rate of proposed bulk commands, per second
}

// load is an amount of queued work.
type load struct{ commands, bytes int }

func (l load) add(commands, bytes int) load { return load{l.commands + commands, l.bytes + bytes} }

// exceeds reports whether l is over max in commands or in bytes.
func (l load) exceeds(max load) bool { return l.commands > max.commands || l.bytes > max.bytes }

// message is work for the loop that needs no log entry. The loop calls deliver, which must not
// block.
type message interface {
	deliver(e *Engine)
	refuse(err error) // instead of deliver, when Run has ended
}

func newInbox(limits [classes]load) *inbox {
	b := &inbox{wake: make(chan struct{}, 1), limits: limits}
	for c := range b.lanes {
		b.lanes[c] = map[string]*lane{}
	}
	return b
}

func (b *inbox) signal() {
	select {
	case b.wake <- struct{}{}:
	default:
	}
}

// push admits a request or rejects it at once.
func (b *inbox) push(c class, r *request) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.closed != nil {
		return b.closed
	}
	if r.resumes {
		b.admit(c, r)
		return nil
	}
	if b.full(c, r) {
		return &OverloadedError{What: c.String(), RetryAfter: b.retryAfter(b.waiting[c])}
	}
	noisyLimit := load{b.limits[c].commands / noisyQueueShare, b.limits[c].bytes / noisyQueueShare}
	if l := b.lanes[c][r.namespace]; l != nil && l.noisy && r.submits() && l.waiting.exceeds(noisyLimit) {
		return &OverloadedError{
			What: "namespace " + r.namespace + " is throttled: its " + c.String(), RetryAfter: b.retryAfter(l.waiting),
		}
	}
	b.admit(c, r)
	return nil
}

// setNoisy marks a lane as throttled or not.
func (b *inbox) setNoisy(l *lane, noisy bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	l.noisy = noisy
}

// pushWait is like push, but blocks at the limit. It is for worker streams, which are then read
// more slowly. That slows the worker down, because these reports free its slots.
func (b *inbox) pushWait(ctx context.Context, r *request) error {
	for {
		b.mu.Lock()
		if b.closed != nil {
			b.mu.Unlock()
			return b.closed
		}
		if !b.full(urgent, r) {
			b.admit(urgent, r)
			b.mu.Unlock()
			return nil
		}
		if b.room == nil {
			b.room = make(chan struct{})
		}
		room := b.room
		b.mu.Unlock()
		select {
		case <-room:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// pushAlways admits a request of the engine itself, regardless of the limit. Their number is
// limited by the sessions and their leases.
func (b *inbox) pushAlways(c class, r *request) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.closed == nil {
		b.admit(c, r)
	}
}

// full reports whether a request must be rejected or wait. Between the limit and twice the limit, a
// namespace may still use its equal share of the limit, so that other namespaces cannot lock it
// out. A request to an empty queue always fits.
func (b *inbox) full(c class, r *request) bool {
	w, limit := b.waiting[c], b.limits[c]
	all := w.add(len(r.ends), len(r.frames))
	if w.commands == 0 || !all.exceeds(limit) {
		return false
	}
	own, n := load{len(r.ends), len(r.frames)}, len(b.lanes[c])
	if l := b.lanes[c][r.namespace]; l != nil {
		own = l.waiting.add(own.commands, own.bytes)
	} else {
		n++
	}
	return n == 1 || own.exceeds(load{limit.commands / n, limit.bytes / n}) ||
		all.exceeds(load{2 * limit.commands, 2 * limit.bytes})
}

func (b *inbox) admit(c class, r *request) {
	l := b.lanes[c][r.namespace]
	if l == nil {
		l = &lane{namespace: r.namespace, class: c}
		b.lanes[c][r.namespace] = l
	}
	r.lane, l.waiting = l, l.waiting.add(len(r.ends), len(r.frames))
	b.waiting[c] = b.waiting[c].add(len(r.ends), len(r.frames))
	b.requests[c] = append(b.requests[c], r)
	b.signal()
}

// post hands a message to the loop.
func (b *inbox) post(m message) {
	b.mu.Lock()
	err := b.closed
	if err == nil {
		b.messages = append(b.messages, m)
		b.signal()
	}
	b.mu.Unlock()
	if err != nil {
		m.refuse(err)
	}
}

// delivery is what the loop takes from the inbox. The loop reuses it, and take swaps its emptied
// slices back.
type delivery struct {
	requests [classes][]*request
	messages []message
}

func (b *inbox) take(d *delivery) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for c := range d.requests {
		clear(d.requests[c])
		d.requests[c], b.requests[c] = b.requests[c], d.requests[c][:0]
	}
	clear(d.messages)
	d.messages, b.messages = b.messages, d.messages[:0]
}

// proposed tells the inbox that commands have left the queues.
func (b *inbox) proposed(all []dequeued, rate float64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.rate = rate
	for _, one := range all {
		l := one.lane
		b.waiting[l.class] = b.waiting[l.class].add(-one.load.commands, -one.load.bytes)
		l.waiting = l.waiting.add(-one.load.commands, -one.load.bytes)
		if l.waiting.commands == 0 {
			delete(b.lanes[l.class], l.namespace)
		}
		if b.room != nil && l.class == urgent {
			close(b.room)
			b.room = nil
		}
	}
}

// waitingIn returns the admitted load that is in no entry yet: in total, and in the noisy ones of
// these lanes.
func (b *inbox) waitingIn(lanes [classes][]*lane) (all, noisy load) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for c, w := range b.waiting {
		all = all.add(w.commands, w.bytes)
		for _, l := range lanes[c] {
			if l.noisy {
				noisy = noisy.add(l.waiting.commands, l.waiting.bytes)
			}
		}
	}
	return all, noisy
}

// retryAfter returns the time to process half of w at the current rate.
func (b *inbox) retryAfter(w load) time.Duration {
	const least, most = 20 * time.Millisecond, 2 * time.Second
	if b.rate <= 0 {
		return overloadedWait
	}
	return min(max(time.Duration(float64(w.commands)/2/b.rate*float64(time.Second)), least), most).Round(time.Millisecond)
}

// close rejects all further work with err, and returns the work that the loop has not taken.
func (b *inbox) close(err error) (left delivery) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.closed = err
	left.requests, left.messages = b.requests, b.messages
	b.requests, b.messages = [classes][]*request{}, nil
	if b.room != nil {
		close(b.room)
		b.room = nil
	}
	return left
}
