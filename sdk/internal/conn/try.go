package conn

import (
	"context"
	"errors"
	"time"
)

// A leader whose machine has died neither responds nor closes its connections, and a new leader is
// elected long before a call to the old one times out. Shorter timeouts would abandon leaders that
// are merely busy. So a call that takes unusually long probes the other nodes, and is abandoned
// only when one of them is the leader.

const (
	probeAfter  = 400 * time.Millisecond // wait before the first probe; no election is faster
	probeEvery  = 50 * time.Millisecond  // initial and minimum interval per node, across all calls
	probeRarely = time.Second
)

var errReplaced = errors.New("sdk: the node is not responding, and another node is the leader")

// TryTimeout limits one try of a call, so that a hung node does not use up the caller's deadline.
// The node may still apply the change, which is why every call is idempotent.
const TryTimeout = 5 * time.Second

// TransferWarnAfter is how long the transfer of a large value may fail before a warning. It
// outlasts a failover.
const TransferWarnAfter = 5 * time.Second

// Try runs the nth try of a call to base, counting from 0. It cancels f's context after timeout, or
// sooner if another node has become the leader or a proxy has recently hung. With a timeout of 0 it
// just calls f.
func (r *Router) Try(
	ctx context.Context, base string, n int, timeout time.Duration, f func(context.Context) error,
) error {
	if timeout == 0 {
		return f(ctx)
	}
	if timeout >= TryTimeout && r.proxyHung.Load() {
		timeout += r.timeoutOfTry(base, n) - TryTimeout
	}
	try, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	defer r.probeLeader(try, base, probeAfter, cancel)()
	err := f(try)
	timedOut := err != nil && errors.Is(try.Err(), context.DeadlineExceeded) && ctx.Err() == nil
	if timedOut {
		r.NoteTimeout(base)
	}
	if errors.Is(err, context.Canceled) && try.Err() != nil && ctx.Err() == nil {
		return errReplaced
	}
	return err
}

// NoteAbandoned records that a caller has given up on a try at base. That proves nothing about the
// node, but callers with deadlines below TryTimeout would never leave one that is out of reach. So
// the node is tested in the background.
func (r *Router) NoteAbandoned(base string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	noOther := len(r.cfg.URLs) == 1 && r.cfg.URLs[0] == base
	if noOther || time.Now().Before(r.nextCheck) {
		return
	}
	r.nextCheck = time.Now().Add(askTimeout)
	go func() {
		ctx, cancel := context.WithTimeout(r.life, askTimeout)
		defer cancel()
		if _, err := r.cfg.Status(ctx, base); errors.Is(err, context.DeadlineExceeded) {
			r.Forget(base)
		}
	}()
}

// probeLeader starts probing the other nodes after a delay, and calls leave if one of them leads
// before ctx is done. Call stop when base has responded.
func (r *Router) probeLeader(ctx context.Context, base string, after time.Duration, leave func()) (stop func() bool) {
	return time.AfterFunc(after, func() {
		for pause := probeEvery; ; pause = min(pause*9/8, probeRarely) {
			moved := r.probeOthers(ctx, base)
			if moved == nil {
				leave()
				return
			}
			select {
			case <-ctx.Done():
				return
			case <-moved:
			case <-time.After(pause):
			}
		}
	}).Stop
}

// probeOthers asks the nodes other than base, in the background, whether they lead. It returns nil
// if another leader is already known, and otherwise a channel that is closed when the route
// changes.
func (r *Router) probeOthers(ctx context.Context, base string) (moved <-chan struct{}) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.leader != "" && r.leader != base {
		return nil
	}
	now := time.Now()
	for i, other := range r.cfg.URLs {
		if other == base || now.Before(r.nextProbe[i]) {
			continue
		}
		r.nextProbe[i] = now.Add(askTimeout)
		go func() {
			o := r.ask(ctx, other, i)
			r.mu.Lock()
			r.nextProbe[i] = now.Add(probeEvery)
			newer := o.term > r.term // otherwise it is the same node, or a deposed leader
			r.mu.Unlock()
			if o.leads && newer {
				r.acceptLeader(o)
			}
		}()
	}
	return r.moved
}
