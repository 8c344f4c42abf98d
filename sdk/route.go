package sdk

import (
	"context"
	"errors"
	"math/rand/v2"
	"sync"
	"time"

	"connectrpc.com/connect"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
	"github.com/fanfold/fanfold/sdk/api/wire"
)

// Router chooses the node to call. Every node forwards calls to the leader, so any configured
// address works. The leader's own address saves a hop, and is used once it has passed a test. A
// Router is safe for concurrent use.
type Router struct {
	life  context.Context // of the client
	urls  []string        // configured
	stub  func(base string) apiv1connect.FanfoldClient
	asked func(error)

	secure bool

	mu      sync.Mutex // guards what follows
	stubs   map[string]apiv1connect.FanfoldClient
	hosts   map[apiv1connect.FanfoldClient]string
	paths   map[string]*path // by host
	leader  string           // base URL of the leader or of a node that forwards to it; "" if unknown
	next    int              // position in urls
	cluster string           // the cluster ID that the configured addresses last reported
	// recheck is when to check whether leader is still the best choice. It is zero if there is no
	// better one.
	recheck time.Time
	// tried holds the advertised addresses that are being tested or have failed, until a time.
	tried map[string]time.Time
	// searching is closed when the running search for the leader ends. It is nil if there is none.
	searching chan struct{}
	term      uint64        // of the last node that reported itself as the leader
	moved     chan struct{} // closed when a new leader or a better route is found
	nextProbe []time.Time   // by position in urls: the earliest time of the next probe
}

const (
	askTimeout  = 2 * time.Second        // for a node's response about the leader
	leaderGrace = 100 * time.Millisecond // for the leader itself to respond, once others have
)

func newRoute(life context.Context, urls []string, stub func(string) apiv1connect.FanfoldClient, asked func(error)) *Router {
	// Start anywhere, so that many clients do not all begin at the first address.
	return &Router{
		life: life, urls: urls, stub: stub, asked: asked, next: rand.IntN(len(urls)),
		stubs: map[string]apiv1connect.FanfoldClient{}, hosts: map[apiv1connect.FanfoldClient]string{},
		paths: map[string]*path{}, tried: map[string]time.Time{},
		moved: make(chan struct{}), nextProbe: make([]time.Time, len(urls)),
	}
}

// Pick returns the base URL for the next call. If the leader is unknown, it first searches for it;
// concurrent callers share one search.
func (r *Router) Pick(ctx context.Context) (string, apiv1connect.FanfoldClient) {
	for {
		r.mu.Lock()
		if r.leader != "" {
			defer r.mu.Unlock()
			if !r.recheck.IsZero() && time.Now().After(r.recheck) {
				r.recheck = time.Now().Add(recheckEvery)
				go r.recheckLeader(r.next)
			}
			return r.leader, r.of(r.leader)
		}
		if r.searching == nil {
			r.searching = make(chan struct{})
			r.mu.Unlock()
			return r.search(ctx)
		}
		asking := r.searching
		r.mu.Unlock()
		select {
		case <-asking:
		case <-ctx.Done():
			return r.current()
		}
	}
}

// current returns the best known base URL, without searching.
func (r *Router) current() (string, apiv1connect.FanfoldClient) {
	r.mu.Lock()
	defer r.mu.Unlock()
	base := r.urls[r.next]
	if r.leader != "" {
		base = r.leader
	}
	return base, r.of(base)
}

// search asks all configured nodes in parallel for the leader. A node that reports itself as the
// leader is accepted immediately. A follower may name a leader that has just died, so its answer is
// used only if no leader responds. Without any response, search falls back to a configured node,
// which may be able to forward the call.
func (r *Router) search(caller context.Context) (string, apiv1connect.FanfoldClient) {
	defer r.endSearch()
	ctx, cancel := context.WithTimeout(caller, askTimeout)
	defer cancel()
	answers := make(chan leaderView, len(r.urls))
	for i, base := range r.urls {
		go func() { answers <- r.ask(ctx, base, i) }()
	}
	var hearsay leaderView
	var silence error
	alive, answered := false, 0
	for range r.urls {
		o := <-answers
		switch {
		case o.err != nil && !connect.IsWireError(o.err) && wire.BusyOf(o.err) == nil:
			// prefer a timeout: that node may still respond
			if silence == nil || errors.Is(o.err, context.DeadlineExceeded) {
				silence = o.err
			}
		case !alive:
			alive = true
			r.asked(nil)
		}
		if o.err == nil {
			r.mu.Lock()
			r.next = o.url
			r.mu.Unlock()
			if answered++; answered == len(r.urls)/2+1 { // a majority includes a node that knows the leader
				time.AfterFunc(leaderGrace, cancel)
			}
		}
		if o.leads {
			r.acceptLeader(o)
			return r.current()
		}
		if o.leader != "" && hearsay.leader == "" {
			hearsay = o
			time.AfterFunc(leaderGrace, cancel) // do not wait for hung nodes
		}
	}
	if hearsay.leader != "" {
		r.relayThrough(hearsay)
	}
	if !alive && caller.Err() == nil {
		r.asked(silence)
	}
	return r.current()
}

// acceptLeader switches to a configured node that has reported itself as the leader.
func (r *Router) acceptLeader(o leaderView) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.term, r.cluster = o.term, o.cluster
	r.use(r.urls[o.url], !o.proxied)
	if o.proxied {
		r.consider(o.leader)
	}
}

// relayThrough uses a configured node that has named another as the leader.
func (r *Router) relayThrough(o leaderView) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.cluster = o.cluster; !r.consider(o.leader) && r.leader == "" {
		r.use(r.urls[o.url], false)
	}
}

func (r *Router) endSearch() {
	r.mu.Lock()
	defer r.mu.Unlock()
	close(r.searching)
	r.searching = nil
}

// urlOf returns the base URL of an advertised address, and false if it must not be used.
func (r *Router) urlOf(named string) (string, bool) {
	if !r.secure {
		return wire.Follow(r.urls, named)
	}
	base, err := wire.SecureURL(named)
	return base, err == nil
}

// leaderView is one node's view of the cluster's leadership.
type leaderView struct {
	url    int // position in urls
	err    error
	term   uint64
	leads  bool
	leader string

	cluster string
	proxied bool
}

func (r *Router) ask(ctx context.Context, base string, url int) leaderView {
	r.mu.Lock()
	api := r.of(base)
	r.mu.Unlock()
	res, err := api.ClusterStatus(ctx, connect.NewRequest(&apiv1.ClusterStatusRequest{Brief: true}))
	if err != nil {
		return leaderView{url: url, err: err}
	}
	m := res.Msg
	r.notePath(base, m.Proxied)
	return leaderView{url: url, cluster: m.ClusterId, proxied: m.Proxied, term: m.Term, leader: m.LeaderAddress, leads: m.LeaderAddress != "" && m.NodeId == m.LeaderId}
}

func (r *Router) of(base string) apiv1connect.FanfoldClient {
	api := r.stubs[base]
	if api == nil {
		api = r.stub(base)
		r.stubs[base], r.hosts[api] = api, hostOf(base)
	}
	return api
}

// Learn handles a redirect to the leader's advertised address, and reports whether it changed the
// route.
func (r *Router) Learn(address string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	before := r.leader
	return r.consider(address) && r.leader != before
}

// use sends future calls to base. Unless it is the best possible route, it is rechecked later.
// Precondition: mu is held.
func (r *Router) use(base string, best bool) {
	if r.recheck = (time.Time{}); !best {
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
	if base == r.urls[r.next] {
		r.next = (r.next + 1) % len(r.urls)
	}
}
