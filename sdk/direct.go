package sdk

import (
	"context"
	"errors"
	"slices"
	"time"

	"connectrpc.com/connect"
)

// The address that a leader advertises may be unreachable from here, or belong to another cluster, as
// when a container's port is published under another number. It is tested in the background, so that
// no call waits to find out.

const (
	// retestAfter is the pause before an advertised address that failed its test is tested again.
	retestAfter = 10 * time.Second
	// recheckEvery is how often a busy client that does not use a configured leader asks a
	// configured node who leads which cluster.
	recheckEvery = 10 * time.Second
)

var errBetterRoute = errors.New("sdk: there is a better way to the leader")

// consider starts using the named leader if it is a configured node, and reports whether it is. Any
// other address is tested first. Precondition: mu is held.
func (r *route) consider(named string) (configured bool) {
	base, may := r.follow(named)
	switch now := time.Now(); {
	case !may:
	case slices.Contains(r.urls, base):
		r.use(base, true)
		return true
	case base != r.leader && !now.Before(r.tried[base]):
		r.tried[base] = now.Add(retestAfter)
		go r.test(base)
	}
	return false
}

// test starts using an advertised address if it leads the cluster of the configured addresses.
func (r *route) test(base string) {
	ctx, cancel := context.WithTimeout(r.life, askTimeout)
	defer cancel()
	o := r.ask(ctx, base, 0)
	r.mu.Lock()
	defer r.mu.Unlock()
	// A node of release 0.2 does not show its status to a worker's token. Only its own cluster knows
	// the token's role, though.
	knowsToken := connect.CodeOf(o.err) == connect.CodePermissionDenied
	if !knowsToken && (o.err != nil || o.cluster != r.cluster) {
		return
	}
	delete(r.tried, base)
	if o.leads || knowsToken {
		r.term = o.term
		r.use(base, false)
	}
}

// review asks a configured node whether there is a better way, or another cluster, by now.
func (r *route) review(url int) {
	ctx, cancel := context.WithTimeout(r.life, askTimeout)
	defer cancel()
	o := r.ask(ctx, r.urls[url], url)
	if o.err != nil || o.leader == "" {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if o.cluster != r.cluster || o.leads && !o.proxied {
		r.term, r.cluster = o.term, o.cluster
		r.use(r.urls[url], o.leads && !o.proxied)
	}
	if !o.leads || o.proxied {
		r.consider(o.leader)
	}
}

// noteFollower notes that base has responded as a follower. A configured node that was the leader is not
// rechecked otherwise, and would relay the client's calls from now on.
func (r *route) noteFollower(base string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.leader == base && r.recheck.IsZero() {
		r.recheck = time.Now().Add(recheckEvery)
		go r.review(slices.Index(r.urls, base))
	}
}

// untilBetter returns a context that ends with errBetterRoute when a stream to base, or the polling
// that stands in for one, should be replaced.
func (r *route) untilBetter(ctx context.Context, base string, polling bool) (context.Context, func()) {
	ctx, cancel := context.WithCancelCause(ctx)
	go func() {
		for {
			r.mu.Lock()
			better := r.leader != "" && r.leader != base || polling && r.paths[hostOf(base)].carriesStreams()
			moved := r.moved
			r.mu.Unlock()
			if better {
				cancel(errBetterRoute)
				return
			}
			select {
			case <-moved:
			case <-ctx.Done():
				return
			}
		}
	}()
	return ctx, func() { cancel(nil) }
}
