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

// route knows which node to call. Any node serves any call by passing it on, so a configured address
// always works; the leader's own address saves a hop, and is used once it has proved to work.
type route struct {
	life  context.Context // of the client
	urls  []string        // configured
	stub  func(base string) apiv1connect.FanfoldClient
	asked func(error) // is told of each search whether any node has answered, or why not

	secure bool // the nodes speak TLS by certificates that we know: those that they name, too

	mu      sync.Mutex // guards what follows
	stubs   map[string]apiv1connect.FanfoldClient
	hosts   map[apiv1connect.FanfoldClient]string // of the stubs
	paths   map[string]*path                      // by host
	leader  string                                // base URL of the leader, or of a node that passes calls on; "" = not known
	next    int                                   // position in urls
	cluster string                                // the ID that the configured addresses gave last
	// recheck is when to look again whether leader is the best choice; zero: it is.
	recheck time.Time
	// tried holds the advertised addresses that are being tested or have failed, until a time.
	tried map[string]time.Time
	// asking is closed when the search for the leader that is on its way is over.
	asking chan struct{}
	term   uint64        // of the last node that said of itself that it leads
	moved  chan struct{} // closed when another leader, or a better way to it, is learned
	looks  []time.Time   // by position in urls: when doubt may ask there again
}

const (
	askTimeout  = 2 * time.Second        // for the nodes' answers about who leads
	hearsayTime = 100 * time.Millisecond // for a leader to come forward, once another has named one
)

func newRoute(life context.Context, urls []string, stub func(string) apiv1connect.FanfoldClient, asked func(error)) *route {
	// Start anywhere, so that many clients do not all begin at the first address.
	return &route{
		life: life, urls: urls, stub: stub, asked: asked, next: rand.IntN(len(urls)),
		stubs: map[string]apiv1connect.FanfoldClient{}, hosts: map[apiv1connect.FanfoldClient]string{},
		paths: map[string]*path{}, tried: map[string]time.Time{},
		moved: make(chan struct{}), looks: make([]time.Time, len(urls)),
	}
}

// pick returns the node for the next call, looking for the leader first when it is not known. Callers
// that come meanwhile wait for the one search.
func (r *route) pick(ctx context.Context) (string, apiv1connect.FanfoldClient) {
	for {
		r.mu.Lock()
		if r.leader != "" {
			defer r.mu.Unlock()
			if !r.recheck.IsZero() && time.Now().After(r.recheck) {
				r.recheck = time.Now().Add(recheckEvery)
				go r.review(r.next)
			}
			return r.leader, r.of(r.leader)
		}
		if r.asking == nil {
			r.asking = make(chan struct{})
			r.mu.Unlock()
			return r.search(ctx)
		}
		asking := r.asking
		r.mu.Unlock()
		select {
		case <-asking:
		case <-ctx.Done():
			return r.current()
		}
	}
}

// current is the node to use without knowing better.
func (r *route) current() (string, apiv1connect.FanfoldClient) {
	r.mu.Lock()
	defer r.mu.Unlock()
	base := r.urls[r.next]
	if r.leader != "" {
		base = r.leader
	}
	return base, r.of(base)
}

// search asks all configured nodes at once who leads. One that leads itself is believed at once; what
// another says may be about a leader that has just died, and is used only when none comes forward. Without
// an answer, a configured node is used as it is: it may be able to pass the call on.
func (r *route) search(caller context.Context) (string, apiv1connect.FanfoldClient) {
	defer r.searched()
	ctx, cancel := context.WithTimeout(caller, askTimeout)
	defer cancel()
	answers := make(chan opinion, len(r.urls))
	for i, base := range r.urls {
		go func() { answers <- r.ask(ctx, base, i) }()
	}
	var hearsay opinion
	var silence error
	alive, answered := false, 0
	for range r.urls {
		o := <-answers
		switch {
		case o.err != nil && !connect.IsWireError(o.err) && wire.BusyOf(o.err) == nil:
			if silence == nil || errors.Is(o.err, context.DeadlineExceeded) { // that one may come yet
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
			if answered++; answered == len(r.urls)/2+1 { // who leads is known to one of these
				time.AfterFunc(hearsayTime, cancel)
			}
		}
		if o.leads {
			r.believe(o)
			return r.current()
		}
		if o.leader != "" && hearsay.leader == "" {
			hearsay = o
			time.AfterFunc(hearsayTime, cancel) // for those who hang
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

// believe takes the word of a configured node that it leads.
func (r *route) believe(o opinion) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.term, r.cluster = o.term, o.cluster
	r.use(r.urls[o.url], !o.proxied)
	if o.proxied {
		r.consider(o.leader)
	}
}

// relayThrough uses a configured node that has named another as the leader.
func (r *route) relayThrough(o opinion) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.cluster = o.cluster; !r.consider(o.leader) && r.leader == "" {
		r.use(r.urls[o.url], false)
	}
}

func (r *route) searched() {
	r.mu.Lock()
	defer r.mu.Unlock()
	close(r.asking)
	r.asking = nil
}

// follow is where a node that another one has named is called; false when it must not be.
func (r *route) follow(named string) (string, bool) {
	if !r.secure {
		return wire.Follow(r.urls, named)
	}
	base, err := wire.SecureURL(named)
	return base, err == nil
}

// opinion is one node's answer about who leads.
type opinion struct {
	url    int // position in urls
	err    error
	term   uint64
	leads  bool   // itself
	leader string // address, "" where it knows none

	cluster string
	proxied bool // the request did not go straight to the node
}

func (r *route) ask(ctx context.Context, base string, url int) opinion {
	r.mu.Lock()
	api := r.of(base)
	r.mu.Unlock()
	res, err := api.ClusterStatus(ctx, connect.NewRequest(&apiv1.ClusterStatusRequest{Brief: true}))
	if err != nil {
		return opinion{url: url, err: err}
	}
	m := res.Msg
	r.notePath(base, m.Proxied)
	return opinion{url: url, cluster: m.ClusterId, proxied: m.Proxied, term: m.Term, leader: m.LeaderAddress, leads: m.LeaderAddress != "" && m.NodeId == m.LeaderId}
}

// of returns the stub of a node. Precondition: mu is held.
func (r *route) of(base string) apiv1connect.FanfoldClient {
	api := r.stubs[base]
	if api == nil {
		api = r.stub(base)
		r.stubs[base], r.hosts[api] = api, hostOf(base)
	}
	return api
}

// learn takes a node's word for who leads, and reports whether calls go there from now on.
func (r *route) learn(address string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	before := r.leader
	return r.consider(address) && r.leader != before
}

// use sends calls to base from now on. Precondition: mu is held.
func (r *route) use(base string, best bool) {
	if r.recheck = (time.Time{}); !best {
		r.recheck = time.Now().Add(recheckEvery)
	}
	if r.leader != base {
		r.leader = base
		r.announce()
	}
}

// announce wakes those who wait for a better way. Precondition: mu is held.
func (r *route) announce() {
	close(r.moved)
	r.moved = make(chan struct{})
}

// forget says that base did not lead, or did not answer.
func (r *route) forget(base string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.leader == base {
		r.leader = ""
	}
	if base == r.urls[r.next] {
		r.next = (r.next + 1) % len(r.urls)
	}
}
