package conn

import (
	"context"
	"errors"
	"slices"
	"time"

	"connectrpc.com/connect"
)

// A leader's advertised address may be unreachable from the client, or may lead to another cluster,
// as when a container's port is published under another number. The router therefore tests the
// address before using it, in the background so that no call waits.

const (
	// retestAfter is the pause before an advertised address that failed its test is tested again.
	retestAfter = 10 * time.Second
	// recheckEvery is how often an active client that is not talking directly to a configured
	// leader asks a configured node for the current leader and cluster ID.
	recheckEvery = 10 * time.Second
)

// ErrBetterRoute is the cause with which a context of UntilBetter is canceled.
var ErrBetterRoute = errors.New("sdk: there is a better way to the leader")

// consider switches to the named leader and returns true if it is a configured node. Any other
// address is tested first. Precondition: mu is held.
func (r *Router) consider(named string) (configured bool) {
	base, may := r.urlOf(named)
	switch now := time.Now(); {
	case !may:
	case slices.Contains(r.cfg.URLs, base):
		r.use(base, true)
		return true
	case base != r.leader && !now.Before(r.tried[base]):
		r.tried[base] = now.Add(retestAfter)
		go r.testAddress(base)
	}
	return false
}

// testAddress switches to an advertised address if the node there leads the same cluster as the
// configured nodes.
func (r *Router) testAddress(base string) {
	ctx, cancel := context.WithTimeout(r.life, askTimeout)
	defer cancel()
	o := r.ask(ctx, base, 0)
	r.mu.Lock()
	defer r.mu.Unlock()
	// A node of release 0.2 denies its status to a worker's token. That identifies the cluster too,
	// because no other cluster knows the token's role.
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

// recheckLeader asks a configured node whether there is a better route, or a different
// cluster.
func (r *Router) recheckLeader(url int) {
	ctx, cancel := context.WithTimeout(r.life, askTimeout)
	defer cancel()
	o := r.ask(ctx, r.cfg.URLs[url], url)
	if o.err != nil || o.leader == "" {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if o.cluster != r.cluster || o.leads && !o.proxied {
		r.term, r.cluster = o.term, o.cluster
		r.use(r.cfg.URLs[url], o.leads && !o.proxied)
	}
	if !o.leads || o.proxied {
		r.consider(o.leader)
	}
}

// noteFollower records that base has responded as a follower. A configured leader is otherwise
// never rechecked, and would keep forwarding the client's calls after losing leadership.
func (r *Router) noteFollower(base string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.leader == base && r.recheck.IsZero() {
		r.recheck = time.Now().Add(recheckEvery)
		go r.recheckLeader(slices.Index(r.cfg.URLs, base))
	}
}

// UntilBetter returns a context that is canceled with ErrBetterRoute when a stream to base, or the
// polling that replaces it, should move: another leader is known, or streams have become usable.
func (r *Router) UntilBetter(ctx context.Context, base string, polling bool) (context.Context, func()) {
	ctx, cancel := context.WithCancelCause(ctx)
	go func() {
		for {
			r.mu.Lock()
			better := r.leader != "" && r.leader != base || polling && r.paths[hostOf(base)].carriesStreams()
			moved := r.moved
			r.mu.Unlock()
			if better {
				cancel(ErrBetterRoute)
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
