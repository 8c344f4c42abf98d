// Package conn gets a client's requests to the cluster's leader.
//
// A [Router] finds the leader among the configured addresses, follows it across failovers, and
// detects proxies and unresponsive nodes. [NewHTTPClient] returns the HTTP client that carries the
// requests, with a kind of connection for each kind of call.
//
// Nodes are identified by base URL. An address that the user did not configure is used only after
// it has proved to belong to the same cluster. The package makes API calls only through the
// functions in [Config], which spares it the compile time of the generated client.
package conn

import (
	"cmp"
	"context"
	"errors"
	"math/rand/v2"
	"net/http/httptrace"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"connectrpc.com/connect"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/wire"
	"github.com/fanfold/fanfold/sdk/internal/lagtimeout"
)

// Config configures a Router.
type Config struct {
	// URLs are the base URLs of the configured nodes. There must be at least one.
	URLs []string
	// Secure means that all nodes use TLS, including those that others name.
	Secure bool
	// Status asks a node for the cluster's status.
	Status func(ctx context.Context, base string) (*apiv1.ClusterStatusResponse, error)
	// TestStream opens a bidirectional stream, leaves its request unfinished, and returns the error
	// of receiving the first response.
	TestStream func(ctx context.Context, base string) error
	// OnSearch is told after each search for the leader why no node responded, or nil if one did.
	OnSearch func(error)
	// Stability tells whether the network can fail.
	Stability *Stability
}

// Router chooses the node to call. Every node forwards calls to the leader, so any configured
// address works. The leader's own address saves a hop, and is used once it has passed a test. A
// Router is safe for concurrent use.
type Router struct {
	life context.Context // of the client
	cfg  Config

	proxyHung  atomic.Bool  // a try through a proxy has timed out at least once
	lastStatus atomic.Int32 // of the latest request's response; 0 if it had none
	transport  *transport   // set by NewHTTPClient; nil if the program has its own HTTP client
	bodyLimit  bodyLimit
	tooOld     sync.Map // by base URL, the status of a node that this client does not support

	mu      sync.Mutex       // guards what follows
	paths   map[string]*path // by host
	leader  string           // base URL of the leader or of a node that forwards to it; "" if unknown
	detour  string           // the node that the last search chose because a configured leader did not respond, or ""
	next    int              // position in Config.URLs
	cluster string           // the cluster ID that the configured addresses last reported
	// recheck is when to check whether leader is still the best choice. It is zero if there is no
	// better one.
	recheck time.Time
	// tried holds the advertised addresses that are being tested or have failed, each with the time
	// from which it may be tested again.
	tried map[string]time.Time
	// searching is closed when the running search for the leader ends. It is nil if there is none.
	searching chan struct{}
	term      uint64        // of the last node that reported itself as the leader
	moved     chan struct{} // closed when a new leader or a better route is found
	nextCheck time.Time     // the earliest time at which NoteAbandoned tests a node again
	nextProbe []time.Time   // by position in Config.URLs: the earliest time of the next probe
}

const (
	askTimeout  = 2 * time.Second        // for a node's response about the leader
	leaderGrace = 100 * time.Millisecond // for the leader itself to respond, once others have
)

// NewRouter returns a router whose background work ends with life.
func NewRouter(life context.Context, cfg Config) *Router {
	return &Router{
		life: life, cfg: cfg,
		next:  rand.IntN(len(cfg.URLs)), // so that clients do not all start at the first address
		paths: map[string]*path{}, tried: map[string]time.Time{},
		moved: make(chan struct{}), nextProbe: make([]time.Time, len(cfg.URLs)),
	}
}

// Pick returns the base URL for the next call. If the leader is unknown, it first searches for it;
// concurrent callers share one search.
func (r *Router) Pick(ctx context.Context) string {
	for {
		r.mu.Lock()
		if r.leader != "" {
			defer r.mu.Unlock()
			if !r.recheck.IsZero() && time.Now().After(r.recheck) {
				r.recheck = time.Now().Add(recheckEvery)
				go r.recheckLeader(r.next)
			}
			return r.leader
		}
		if r.searching == nil {
			r.searching, r.detour = make(chan struct{}), ""
			r.mu.Unlock()
			return r.search(ctx)
		}
		searching := r.searching
		r.mu.Unlock()
		select {
		case <-searching:
		case <-ctx.Done():
			return r.current()
		}
	}
}

// current returns the best known base URL, without searching.
func (r *Router) current() string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return cmp.Or(r.leader, r.cfg.URLs[r.next])
}

// search asks all configured nodes in parallel for the leader. A node that reports itself as the
// leader is accepted immediately. A follower may name a leader that has just died, so its answer is
// used only if no leader responds. Without any response, search falls back to a configured node,
// which may be able to forward the call.
func (r *Router) search(caller context.Context) string {
	defer r.endSearch()
	ctx, cancel := lagtimeout.Context(caller, askTimeout)
	defer cancel()
	answers := make(chan leaderView, len(r.cfg.URLs))
	for i, base := range r.cfg.URLs {
		go func() { answers <- r.ask(ctx, base, i) }()
	}
	var follower leaderView
	var failure error
	alive, answered := false, 0
	views := make([]leaderView, len(r.cfg.URLs))
	for range r.cfg.URLs {
		o := <-answers
		views[o.url] = o
		switch {
		case o.err != nil && !connect.IsWireError(o.err) && wire.BusyOf(o.err) == nil:
			// prefer a timeout: that node may still respond
			if failure == nil || errors.Is(o.err, context.DeadlineExceeded) {
				failure = o.err
			}
		case !alive:
			alive = true
			r.cfg.OnSearch(nil)
		}
		if o.err == nil {
			r.mu.Lock()
			r.next = o.url
			r.mu.Unlock()
			answered++
			if answered == len(r.cfg.URLs)/2+1 { // a majority includes a node that knows the leader
				time.AfterFunc(leaderGrace, cancel)
			}
		}
		if o.leads {
			r.acceptLeader(o)
			return r.current()
		}
		if o.leader != "" && follower.leader == "" {
			follower = o
			time.AfterFunc(leaderGrace, cancel) // do not wait for hung nodes
		}
	}
	if follower.leader != "" {
		r.relayThrough(follower)
	}
	if answered == 0 {
		r.avoidHungDial(views)
	}
	if !alive && caller.Err() == nil {
		r.cfg.OnSearch(failure)
	}
	return r.current()
}

// avoidHungDial changes the fallback of a failed search if its address has not even accepted a
// connection, while another has. A call would wait there for its whole timeout. The other node may
// only be slow: a follower takes as long as a search to reject an unknown token.
func (r *Router) avoidHungDial(views []leaderView) {
	r.mu.Lock()
	defer r.mu.Unlock()
	fallback := views[r.next]
	if fallback.connected || !errors.Is(fallback.err, context.DeadlineExceeded) {
		return
	}
	if i := slices.IndexFunc(views, func(o leaderView) bool { return o.connected }); i >= 0 {
		r.next = i
	}
}

// acceptLeader switches to a configured node that has reported itself as the leader.
func (r *Router) acceptLeader(o leaderView) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.term, r.cluster = o.term, o.cluster
	r.use(r.cfg.URLs[o.url], !o.proxied)
	if o.proxied {
		r.consider(o.leader)
	}
}

// relayThrough uses a configured node that has named another as the leader.
func (r *Router) relayThrough(o leaderView) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.cluster = o.cluster
	r.consider(o.leader)
	if r.leader == "" {
		r.use(r.cfg.URLs[o.url], !o.proxied) // noteFollower asks again: it may have named a leader that has just died
	}
	if base, _ := r.urlOf(o.leader); slices.Contains(r.cfg.URLs, base) {
		r.detour = r.cfg.URLs[o.url]
	}
}

// IsDetour reports whether base stands in for a configured leader that has not responded.
func (r *Router) IsDetour(base string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return base == r.detour
}

func (r *Router) endSearch() {
	r.mu.Lock()
	defer r.mu.Unlock()
	close(r.searching)
	r.searching = nil
}

// urlOf returns the base URL of an advertised address, and false if it must not be used.
func (r *Router) urlOf(named string) (string, bool) {
	if !r.cfg.Secure {
		return wire.Follow(r.cfg.URLs, named)
	}
	base, err := wire.SecureURL(named)
	return base, err == nil
}

// leaderView is one node's view of the cluster's leadership.
type leaderView struct {
	url     int // position in Config.URLs
	err     error
	term    uint64
	leads   bool   // the node itself is the leader
	leader  string // the leader's advertised address; "" if unknown
	cluster string
	proxied bool // the request went through a proxy
	// connected reports, of a failed request, that the address has accepted a connection.
	connected bool
}

func (r *Router) ask(ctx context.Context, base string, url int) leaderView {
	var connected atomic.Bool
	trace := &httptrace.ClientTrace{GotConn: func(httptrace.GotConnInfo) { connected.Store(true) }}
	m, err := r.cfg.Status(httptrace.WithClientTrace(ctx, trace), base)
	if _, known := r.pathTo(hostOf(base)); !known && connect.CodeOf(err) == connect.CodeUnauthenticated {
		// The rejection does not say whether there is a proxy. One that buffers requests would hold a
		// stream back, and the caller would never see that its credentials are the problem.
		r.notePath(base, true)
	}
	if err != nil {
		return leaderView{url: url, err: err, connected: connected.Load()}
	}
	r.notePath(base, m.Proxied)
	r.noteVersion(base, m)
	return leaderView{
		url: url, cluster: m.ClusterId, proxied: m.Proxied, term: m.Term,
		leader: m.LeaderAddress, leads: m.LeaderAddress != "" && m.NodeId == m.LeaderId,
	}
}

// Learn handles a redirect to the leader's advertised address.
func (r *Router) Learn(address string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.consider(address)
}

// use sends future calls to base. Unless it is the best possible route, it is rechecked later.
// Precondition: mu is held.
func (r *Router) use(base string, best bool) {
	r.recheck = time.Time{}
	if !best {
		r.recheck = time.Now().Add(recheckEvery)
	}
	if r.leader != base {
		r.leader = base
		r.announce()
	}
}

// announce wakes the goroutines that wait for a route change. Precondition: mu is held.
func (r *Router) announce() {
	close(r.moved)
	r.moved = make(chan struct{})
}

// Forget stops using base, which is not the leader or did not respond.
func (r *Router) Forget(base string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.leader == base {
		r.leader = ""
	}
	if base == r.cfg.URLs[r.next] {
		r.next = (r.next + 1) % len(r.cfg.URLs)
	}
}

// A leader's advertised address may be unreachable from the client, or may lead to another cluster,
// as when a container's port is published under another number. Even a configured address may be
// behind a wrong firewall rule. The router therefore tests every address before using it, in the
// background so that no call waits.

const (
	// retestAfter is the pause before an advertised address that failed its test is tested again.
	retestAfter = 10 * time.Second
	// recheckEvery is how often an active client that is not talking directly to a configured
	// leader asks a configured node for the current leader and cluster ID.
	recheckEvery = 10 * time.Second
)

// ErrBetterRoute is the cause with which a context of UntilBetter is canceled.
var ErrBetterRoute = errors.New("sdk: a better route to the leader is available")

// consider starts the test of a leader's address, unless it is in use or has just failed.
// Precondition: mu is held.
func (r *Router) consider(named string) {
	if base, may := r.urlOf(named); may && base != r.leader && !time.Now().Before(r.tried[base]) {
		r.tried[base] = time.Now().Add(retestAfter)
		go r.testAddress(base)
	}
}

// testAddress switches to an advertised address if the node there leads the same cluster as the
// configured nodes.
func (r *Router) testAddress(base string) {
	ctx, cancel := context.WithTimeout(r.life, askTimeout)
	defer cancel()
	o := r.ask(ctx, base, 0)
	configured := slices.Contains(r.cfg.URLs, base)
	r.mu.Lock()
	defer r.mu.Unlock()
	if o.err != nil || (o.cluster != r.cluster && !configured) {
		return
	}
	delete(r.tried, base)
	if o.leads {
		r.term = o.term
		r.use(base, configured && !o.proxied)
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
	if o.cluster != r.cluster || (o.leads && !o.proxied) {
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

// HasBetter reports whether a stream to base, or the polling that replaces it, should move: another
// leader is known, or streams have become usable.
func (r *Router) HasBetter(base string, polling bool) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return (r.leader != "" && r.leader != base) || (polling && r.paths[hostOf(base)].carriesStreams())
}

// UntilBetter returns a context that is canceled with ErrBetterRoute when HasBetter becomes true.
func (r *Router) UntilBetter(ctx context.Context, base string, polling bool) (context.Context, func()) {
	ctx, cancel := context.WithCancelCause(ctx)
	go func() {
		for {
			r.mu.Lock()
			moved := r.moved
			r.mu.Unlock()
			if r.HasBetter(base, polling) {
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
