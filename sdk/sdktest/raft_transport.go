package sdktest

import (
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/fanfold/fanfold/cluster"
)

// leaderLease is how long a leader lasts without a majority, as in production.
const leaderLease = 250 * time.Millisecond

// The waits below end after a while, in case they have missed an event: after settlePause, and
// once that has passed without news, after quietPause.
const (
	settlePause = time.Minute
	quietPause  = 6 * time.Hour // less than the leader's lease in node.config
)

// raftTransport is a node's Raft transport under virtual time.
//
// Raft sends about thirty heartbeats a second, on which a test that covers three days would spend
// minutes. So Raft's timeouts are set to a day, and their effects are injected instead: the
// transport deposes a leader that has lost its majority, and holdElections makes a follower
// campaign. The rest of the protocol runs unchanged.
type raftTransport struct {
	*raft.InmemTransport
	cluster *Cluster
	node    cluster.Peer
	log     *raftStore
	once    sync.Once
	closed  chan struct{}

	mu    sync.Mutex // guards what follows
	acked map[raft.ServerID]position
	quiet map[raft.ServerID]position // at which waitForNews last timed out
	lost  map[raft.ServerID]bool     // followers whose last RPC failed
}

// position is the state of the leader's log that a follower last acknowledged.
type position struct{ term, last, commit uint64 }

// Close unblocks all waiting calls.
func (w *raftTransport) Close() error {
	w.once.Do(func() { close(w.closed) })
	return w.InmemTransport.Close()
}

// AppendEntries delays a request that has nothing new for the follower, and blocks while the
// follower is unreachable.
func (w *raftTransport) AppendEntries(id raft.ServerID, target raft.ServerAddress, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	now := position{args.Term, args.PrevLogEntry + uint64(len(args.Entries)), args.LeaderCommitIndex}
	if len(args.Entries) == 0 && now.last > 0 {
		w.waitForNews(id, now)
	}
	err := w.call(target, func() error { return w.InmemTransport.AppendEntries(id, target, args, resp) })
	w.mu.Lock()
	again := err != nil && w.lost[id]
	w.lost[id] = err != nil
	if err == nil && resp.Success {
		w.acked[id] = now
	}
	w.mu.Unlock()
	if !again {
		return err
	}
	if w.waitForContact(target) {
		// a higher term makes the leader step down
		*resp = raft.AppendEntriesResponse{RPCHeader: responseHeader(id, args.RPCHeader), Term: args.Term + 1}
		return nil
	}
	return err
}

var errUnplugged = errors.New("sdktest: the node was killed before it responded")

// call makes an RPC, and discards the response if the target was unplugged meanwhile. A killed node
// still handles the requests that it has received, but loses what it writes for them.
func (w *raftTransport) call(target raft.ServerAddress, rpc func() error) error {
	called := w.cluster.transport(target)
	if err := rpc(); err != nil {
		return err
	}
	if now := w.cluster.transport(target); now == nil || now != called {
		return errUnplugged
	}
	return nil
}

// transport returns the transport of a running node, or nil.
func (c *Cluster) transport(address raft.ServerAddress) *raftTransport {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.transports[address]
}

// responseHeader returns the header of a node's response to a request.
func responseHeader(id raft.ServerID, request raft.RPCHeader) raft.RPCHeader {
	return raft.RPCHeader{ProtocolVersion: request.ProtocolVersion, ID: []byte(id)}
}

// waitForNews blocks, if the follower is up to date, until the log grows or the network changes.
func (w *raftTransport) waitForNews(id raft.ServerID, now position) {
	rewired, grown := w.cluster.changes(), w.log.grows()
	w.mu.Lock()
	known := w.acked[id] == now
	pause := settlePause
	if w.quiet[id] == now {
		pause = quietPause
	}
	w.mu.Unlock()
	if last, _ := w.log.LastIndex(); !known || last > now.last {
		return
	}
	select {
	case <-rewired:
	case <-grown:
	case <-w.closed:
	case <-time.After(pause):
		w.mu.Lock()
		defer w.mu.Unlock()
		w.quiet[id] = now
	}
}

// waitForContact blocks until target is reachable again, or until this node has been without a
// majority for leaderLease.
func (w *raftTransport) waitForContact(target raft.ServerAddress) (deposed bool) {
	for {
		rewired := w.cluster.changes()
		reachable, majority := w.cluster.reach(w.node.ID, target)
		var over <-chan time.Time
		if !majority {
			over = time.After(leaderLease)
		}
		if reachable {
			return false
		}
		select {
		case <-rewired:
		case <-over:
			return true
		case <-w.closed:
			return false
		}
	}
}

// RequestVote makes a candidate step down electionTimeout after a denied or failed vote, in place
// of its own timeout.
func (w *raftTransport) RequestVote(id raft.ServerID, target raft.ServerAddress, args *raft.RequestVoteRequest, resp *raft.RequestVoteResponse) error {
	err := w.call(target, func() error { return w.InmemTransport.RequestVote(id, target, args, resp) })
	if err == nil && resp.Granted {
		return nil
	}
	select {
	case <-time.After(electionTimeout):
	case <-w.closed:
		return err
	}
	if err != nil {
		*resp = raft.RequestVoteResponse{RPCHeader: responseHeader(id, args.RPCHeader), Term: args.Term}
	}
	resp.Term = max(resp.Term, args.Term+1)
	return nil
}

// changes returns a channel that is closed on the next change of a link or a node.
func (c *Cluster) changes() <-chan struct{} {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.rewired
}

// reach reports whether a node can reach target, and whether it can reach a majority.
func (c *Cluster) reach(id string, target raft.ServerAddress) (reachable, majority bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, other := range c.group(id) {
		reachable = reachable || raftAddress(other.peer) == target
	}
	return reachable, 2*len(c.group(id)) > len(c.nodes)
}

// electionTimeout is how long followers wait for a leader. It is the minimum in production.
const electionTimeout = 500 * time.Millisecond

// holdElections replaces Raft's election timer under virtual time (see raftTransport). When a
// majority has had no leader for electionTimeout, it tells the node with the most up-to-date log to
// campaign.
func (c *Cluster) holdElections() {
	leaderless := map[string]time.Time{} // since when each node has had no leader
	for quiet := false; ; {
		changed, pause := c.changes(), settlePause
		var wrote <-chan struct{}
		if !c.checkLeaders(leaderless) {
			pause = electionTimeout / 5
		} else if quiet { // on an unchanged network, a leader steps down only for an entry or a term
			pause = quietPause
			wrote = c.raftWrote
		}
		quiet = false
		select {
		case <-c.life.Done():
			return
		case <-changed:
		case <-wrote:
		case <-time.After(pause):
			quiet = pause >= settlePause
		}
	}
}

// checkLeaders starts any election that is due, and reports whether every node that can reach a
// majority has a leader.
func (c *Cluster) checkLeaders(leaderless map[string]time.Time) (settled bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	leads := func(n *node) bool {
		live := n.current()
		if live == nil {
			return false
		}
		leader, _ := live.LeaderAPI()
		return leader == n.peer.APIAddress && 2*len(c.group(n.peer.ID)) > len(c.nodes)
	}
	settled = true
	for _, id := range slices.Sorted(maps.Keys(c.nodes)) {
		group := c.group(id)
		if 2*len(group) <= len(c.nodes) || slices.ContainsFunc(group, leads) {
			delete(leaderless, id)
			continue
		}
		settled = false
		if leaderless[id].IsZero() {
			leaderless[id] = time.Now()
		}
		if time.Since(leaderless[id]) < electionTimeout {
			continue
		}
		clear(leaderless)
		c.campaign(slices.MaxFunc(group, func(a, b *node) int {
			return c.transports[raftAddress(a.peer)].log.compare(c.transports[raftAddress(b.peer)].log)
		}))
	}
	return settled
}

// group returns the running nodes that a node can reach, including itself. Precondition: mu is
// held.
func (c *Cluster) group(id string) (all []*node) {
	for _, other := range slices.Sorted(maps.Keys(c.nodes)) {
		if n := c.nodes[other]; c.transports[raftAddress(n.peer)] != nil && (other == id || !c.cut[pair(id, other)]) {
			all = append(all, n)
		}
	}
	return all
}

// campaign makes a node start an election, as in a leadership transfer. Precondition: mu is held.
func (c *Cluster) campaign(n *node) {
	wire := c.transports[raftAddress(n.peer)]
	ask := &raft.TimeoutNowRequest{ProtocolVersion: raft.ProtocolVersionMax}
	go func() {
		_ = wire.TimeoutNow(raft.ServerID(n.peer.ID), wire.LocalAddr(), ask, new(raft.TimeoutNowResponse))
	}()
}

// rpcTimeout limits one Raft RPC.
const rpcTimeout = 200 * time.Millisecond

// newTransport creates a node's Raft transport and connects it to the nodes that it can reach.
// A node starts Raft in the background, so it may have been killed already. Its log is then no
// longer the one that it started with, and the transport stays unconnected.
func (c *Cluster) newTransport(n *node, log *raftStore) raft.Transport {
	address, made := raft.NewInmemTransportWithTimeout(raftAddress(n.peer), rpcTimeout)
	n.mu.Lock() // waits for a kill that is under way
	defer n.mu.Unlock()
	c.mu.Lock()
	defer c.mu.Unlock()
	made.Connect(address, made) // for campaign
	w := &raftTransport{
		InmemTransport: made, cluster: c, node: n.peer, log: log, closed: make(chan struct{}),
		acked: map[raft.ServerID]position{}, quiet: map[raft.ServerID]position{}, lost: map[raft.ServerID]bool{},
	}
	if n.log == log {
		c.transports[address] = w
		c.rewire()
	}
	if !c.virtual {
		return made
	}
	return w
}

func raftAddress(p cluster.Peer) raft.ServerAddress {
	return cluster.ServerAddress(p.RaftAddress, p.APIAddress)
}

// rewire connects or disconnects every pair of nodes according to cut. Precondition: mu is held.
func (c *Cluster) rewire() {
	close(c.rewired)
	c.rewired = make(chan struct{})
	for _, a := range c.nodes {
		for _, b := range c.nodes {
			from, to := c.transports[raftAddress(a.peer)], c.transports[raftAddress(b.peer)]
			switch {
			case from == nil || to == nil || a == b:
			case c.cut[pair(a.peer.ID, b.peer.ID)]:
				from.Disconnect(to.LocalAddr())
			default:
				from.Connect(to.LocalAddr(), to.InmemTransport)
			}
		}
	}
}

// unplug removes a node from Raft's network immediately.
func (c *Cluster) unplug(p cluster.Peer) {
	c.mu.Lock()
	defer c.mu.Unlock()
	defer c.rewire()
	gone := c.transports[raftAddress(p)]
	delete(c.transports, raftAddress(p))
	if gone != nil {
		gone.DisconnectAll()
		for _, w := range c.transports {
			w.Disconnect(gone.LocalAddr())
		}
	}
}

func pair(a, b string) [2]string { return [2]string{min(a, b), max(a, b)} }
