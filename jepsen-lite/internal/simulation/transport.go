package simulation

import (
	"bytes"
	"errors"
	"io"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
)

// raftNetwork simulates the network for Raft RPCs. Requests and responses are separate messages,
// and each direction between two nodes has its own faults.
type raftNetwork struct {
	seed uint64

	mu    sync.Mutex // guards what follows
	ends  map[raft.ServerAddress]*transport
	hosts map[raft.ServerAddress]int
	links map[[2]int]*link
}

// link is one direction between two nodes.
type link struct {
	cut       int // number of active faults that cut it
	slow      time.Duration
	lose      int // percentage of messages lost
	duplicate int // percentage of requests duplicated
	random    *rand.Rand
}

func newRaftNetwork(seed uint64) *raftNetwork {
	return &raftNetwork{seed: seed, ends: map[raft.ServerAddress]*transport{}, hosts: map[raft.ServerAddress]int{}, links: map[[2]int]*link{}}
}

// change modifies a link while holding w.mu.
func (w *raftNetwork) change(from, to int, how func(*link)) {
	w.mu.Lock()
	defer w.mu.Unlock()
	how(w.link(from, to))
}

// link returns the link for one direction. The caller must hold w.mu.
func (w *raftNetwork) link(from, to int) *link {
	key := [2]int{from, to}
	if w.links[key] == nil {
		w.links[key] = &link{random: newRand(w.seed, purpose("link", from*100+to))}
	}
	return w.links[key]
}

// heal clears the faults of all links.
func (w *raftNetwork) heal() {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, l := range w.links {
		l.cut, l.slow, l.lose, l.duplicate = 0, 0, 0, 0
	}
}

// delivery says whether and when one message arrives.
type delivery struct {
	lost      bool
	after     time.Duration
	duplicate time.Duration // delay of a duplicate; 0 for none
}

func (w *raftNetwork) nextDelivery(from, to int) delivery {
	w.mu.Lock()
	defer w.mu.Unlock()
	l := w.link(from, to)
	f := delivery{lost: l.cut > 0 || (l.lose > 0 && l.random.IntN(100) < l.lose)}
	if l.slow > 0 {
		f.after = time.Duration(l.random.Int64N(int64(l.slow)))
	}
	if l.duplicate > 0 && l.random.IntN(100) < l.duplicate {
		f.duplicate = time.Duration(1 + l.random.Int64N(int64(time.Second)))
	}
	return f
}

// transport implements raft.Transport for one process.
type transport struct {
	all    *raftNetwork
	host   int
	addr   raft.ServerAddress
	calls  chan raft.RPC
	closed chan struct{}
	once   sync.Once
	ghost  *atomic.Bool // set once the process has crashed; it then sends and receives nothing
}

var (
	_ raft.Transport   = (*transport)(nil)
	_ raft.WithPreVote = (*transport)(nil)
	_ raft.WithClose   = (*transport)(nil)
)

func (w *raftNetwork) join(host int, addr raft.ServerAddress, ghost *atomic.Bool) *transport {
	end := &transport{all: w, host: host, addr: addr, calls: make(chan raft.RPC, 64), closed: make(chan struct{}), ghost: ghost}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.ends[addr], w.hosts[addr] = end, host
	return end
}

const callTimeout = 250 * time.Millisecond

var (
	errLost   = errors.New("simulation: no response")
	errClosed = errors.New("simulation: the transport is closed")
)

// call sends an RPC and waits for the response.
func (w *transport) call(to raft.ServerAddress, command any, body io.Reader, timeout time.Duration, repeatable bool) (any, error) {
	w.all.mu.Lock()
	peer, host := w.all.ends[to], w.all.hosts[to]
	w.all.mu.Unlock()
	limit := time.NewTimer(timeout)
	defer limit.Stop()
	if peer == nil {
		return nil, errLost
	}
	there := w.all.nextDelivery(w.host, host)
	answer := make(chan raft.RPCResponse, 1)
	if !there.lost && !w.ghost.Load() {
		arrive := func() { peer.deliver(raft.RPC{Command: command, Reader: body, RespChan: answer}) }
		if there.after == 0 {
			arrive()
		} else if repeatable {
			time.AfterFunc(there.after, arrive) // it arrives even if the caller has timed out
		} else if w.pass(there.after, limit) {
			arrive()
		}
		if there.duplicate > 0 && repeatable {
			twice := raft.RPC{Command: command, RespChan: make(chan raft.RPCResponse, 1)}
			time.AfterFunc(there.duplicate, func() { peer.deliver(twice) })
		}
	}
	select {
	case r := <-answer:
		back := w.all.nextDelivery(host, w.host)
		if back.lost || w.ghost.Load() || peer.ghost.Load() || !w.pass(back.after, limit) {
			w.pass(timeout, limit)
			return nil, errLost
		}
		return r.Response, r.Error
	case <-limit.C:
		return nil, errLost
	case <-w.closed:
		return nil, errClosed
	}
}

// pass waits for a message's delay. It returns false if the call times out or is closed first.
func (w *transport) pass(d time.Duration, limit *time.Timer) bool {
	if d == 0 {
		return true
	}
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
		return true
	case <-limit.C:
	case <-w.closed:
	}
	return false
}

// deliver queues an RPC for Raft, and drops it if the queue is full.
func (w *transport) deliver(c raft.RPC) {
	if w.ghost.Load() {
		return
	}
	select {
	case <-w.closed:
	case w.calls <- c:
	default:
	}
}

func (w *transport) Consumer() <-chan raft.RPC                               { return w.calls }
func (w *transport) LocalAddr() raft.ServerAddress                           { return w.addr }
func (w *transport) SetHeartbeatHandler(func(raft.RPC))                      {}
func (w *transport) Close() error                                            { w.once.Do(func() { close(w.closed) }); return nil }
func (w *transport) DecodePeer(p []byte) raft.ServerAddress                  { return raft.ServerAddress(p) }
func (w *transport) EncodePeer(_ raft.ServerID, a raft.ServerAddress) []byte { return []byte(a) }

func (w *transport) AppendEntriesPipeline(raft.ServerID, raft.ServerAddress) (raft.AppendPipeline, error) {
	return nil, raft.ErrPipelineReplicationNotSupported
}

// answerInto copies an answer of the right type.
func answerInto[T any](to *T, r any, err error) error {
	if err != nil {
		return err
	}
	a, ok := r.(*T)
	if !ok {
		return errLost
	}
	*to = *a
	return nil
}

func (w *transport) AppendEntries(_ raft.ServerID, to raft.ServerAddress, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	r, err := w.call(to, args, nil, callTimeout, true)
	return answerInto(resp, r, err)
}

func (w *transport) RequestVote(_ raft.ServerID, to raft.ServerAddress, args *raft.RequestVoteRequest, resp *raft.RequestVoteResponse) error {
	r, err := w.call(to, args, nil, callTimeout, true)
	return answerInto(resp, r, err)
}

func (w *transport) RequestPreVote(_ raft.ServerID, to raft.ServerAddress, args *raft.RequestPreVoteRequest, resp *raft.RequestPreVoteResponse) error {
	r, err := w.call(to, args, nil, callTimeout, true)
	return answerInto(resp, r, err)
}

func (w *transport) TimeoutNow(_ raft.ServerID, to raft.ServerAddress, args *raft.TimeoutNowRequest, resp *raft.TimeoutNowResponse) error {
	r, err := w.call(to, args, nil, callTimeout, true)
	return answerInto(resp, r, err)
}

func (w *transport) InstallSnapshot(
	_ raft.ServerID, to raft.ServerAddress, args *raft.InstallSnapshotRequest, resp *raft.InstallSnapshotResponse,
	data io.Reader,
) error {
	whole, err := io.ReadAll(data) // copy it, because the sender closes data on a timeout
	if err != nil {
		return err
	}
	r, err := w.call(to, args, bytes.NewReader(whole), 10*callTimeout, false)
	return answerInto(resp, r, err)
}
