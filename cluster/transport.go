package cluster

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/fanfold/fanfold/sdk/api/wire/certs"
)

// ServerAddress joins a node's two addresses into the one that Raft's configuration has room for. So
// every node knows every node's API address from the moment it knows the node, and a new leader's
// from its first message on; nothing else has to be replicated for it.
func ServerAddress(raftAddress, apiAddress string) raft.ServerAddress {
	return raft.ServerAddress(raftAddress + "/" + apiAddress)
}

// splitAddress undoes ServerAddress.
func splitAddress(a raft.ServerAddress) (raftAddress, apiAddress string) {
	raftAddress, apiAddress, _ = strings.Cut(string(a), "/")
	return raftAddress, apiAddress
}

const (
	raftDialTimeout = 10 * time.Second // of a call, too
	// snapshotPace is the slowest a snapshot may be sent and restored: raftDialTimeout for every so
	// many bytes.
	snapshotPace = 64 << 10
	helloTimeout = 5 * time.Second
)

// newStreamLayer carries the connections of one Raft instance, on an open listener.
func newStreamLayer(listener net.Listener, dial dialFunc, self raft.ServerAddress, clusterID func() string) *streamLayer {
	return &streamLayer{Listener: listener, dial: dial, self: self, clusterID: clusterID, parted: func() {}, open: map[net.Conn]bool{}}
}

// tcpTransport makes the transport of one Raft instance.
func tcpTransport(layer *streamLayer, log hclog.Logger) raft.Transport {
	transport := raft.NewNetworkTransportWithConfig(&raft.NetworkTransportConfig{
		Stream:  layer,
		MaxPool: 3,
		Timeout: raftDialTimeout,
		Logger:  log,
		// One call at a time to each follower: pipelining can wedge for good (hashicorp/raft #612)
		// and gains nothing when entries are batches.
		MaxRPCsInFlight: 1,
	})
	transport.TimeoutScale = snapshotPace
	return transport
}

// dialFunc is Config.DialRaft.
type dialFunc func(address string, timeout time.Duration) (net.Conn, error)

// streamLayer carries Raft over TCP. Each connection begins with a greeting that names the cluster,
// so that a node of another cluster that has come to use the same address is turned away.
type streamLayer struct {
	net.Listener
	dial      dialFunc
	self      raft.ServerAddress
	clusterID func() string // hex; "" = not known yet

	// With TLS, the other side has to be a node of this cluster, and the one that it says it is.
	secure   *secure                                    // nil: without
	idAt     func(raft.ServerAddress) string            // of the node that is to be at an address; "": not known
	isMember func(ctx context.Context, id string) error // nil error: it is

	strangers strangers
	parted    func() // is told when the other side has ended a connection that it made

	mu     sync.Mutex // guards what follows
	closed bool
	open   map[net.Conn]bool
}

// Addr returns what Raft takes for this node's address.
func (l *streamLayer) Addr() net.Addr { return nodeAddr(l.self) }

type nodeAddr string

func (nodeAddr) Network() string  { return "tcp" }
func (a nodeAddr) String() string { return string(a) }

// Dial connects to the Raft half of address.
func (l *streamLayer) Dial(address raft.ServerAddress, timeout time.Duration) (net.Conn, error) {
	raftAddress, _ := splitAddress(address)
	conn, err := l.dial(raftAddress, timeout)
	if err != nil {
		return nil, err
	}
	if l.secure != nil {
		ctx, cancel := context.WithTimeout(context.Background(), min(timeout, helloTimeout))
		defer cancel()
		if conn, err = l.secure.dialNode(ctx, conn, l.idAt(address)); err != nil {
			return nil, err
		}
	}
	if _, err := conn.Write(greeting(l.clusterID())); err != nil {
		return nil, errors.Join(err, conn.Close())
	}
	return l.track(conn)
}

// Accept returns at once; the greeting is read by the goroutine that serves the connection.
func (l *streamLayer) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	greeted := &greetedConn{Conn: conn, clusterID: l.clusterID, known: l.strangers.enter(conn), parted: l.parted}
	if l.secure != nil {
		greeted.below = &securedConn{Conn: conn, of: l.secure}
		greeted.secured = tls.Server(greeted.below, l.secure.folder.ServerConfig())
		greeted.Conn, greeted.isMember = greeted.secured, l.isMember
	}
	return l.track(greeted)
}

// Close ends the listener and every connection: Raft's transport leaves those it serves open.
func (l *streamLayer) Close() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.closed = true
	for conn := range l.open {
		conn.Close()
	}
	return l.Listener.Close()
}

func (l *streamLayer) track(conn net.Conn) (net.Conn, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.closed {
		conn.Close()
		return nil, net.ErrClosed
	}
	l.open[conn] = true
	return &trackedConn{Conn: conn, layer: l}, nil
}

type trackedConn struct {
	net.Conn
	layer *streamLayer
}

func (c *trackedConn) Close() error {
	c.layer.mu.Lock()
	delete(c.layer.open, c.Conn)
	c.layer.mu.Unlock()
	return c.Conn.Close()
}

// The greeting is a magic word with its version, and the cluster id padded to 32 bytes.
const (
	greetingMagic = "fanfold-raft/1 "
	clusterIDLen  = 32
)

func greeting(clusterID string) []byte {
	return fmt.Appendf(nil, "%s%-*s", greetingMagic, clusterIDLen, clusterID)
}

// greetedConn reads the greeting before anything else.
type greetedConn struct {
	net.Conn
	clusterID func() string
	greeted   bool
	known     func() // it is no stranger any more
	parted    func()

	below    *securedConn // nil: without TLS, as are the two below
	secured  *tls.Conn
	isMember func(ctx context.Context, id string) error
}

func (c *greetedConn) Close() error {
	c.known()
	return c.Conn.Close()
}

func (c *greetedConn) Read(p []byte) (int, error) {
	if !c.greeted {
		if err := c.greet(); err != nil {
			return 0, err
		}
		c.greeted = true
	}
	n, err := c.Conn.Read(p)
	if err != nil && !errors.Is(err, net.ErrClosed) {
		c.parted()
	}
	return n, err
}

func (c *greetedConn) greet() error {
	defer c.known()
	if err := c.Conn.SetReadDeadline(time.Now().Add(helloTimeout)); err != nil {
		return err
	}
	if c.secured != nil {
		if err := c.identify(); errors.Is(err, io.EOF) {
			return io.EOF // somebody has looked whether this node is there
		} else if err != nil {
			return fmt.Errorf("cluster: Raft connection from %s rejected: %w", c.RemoteAddr(), err)
		}
	}
	got := make([]byte, len(greetingMagic)+clusterIDLen)
	if _, err := io.ReadFull(c.Conn, got); err != nil {
		return err
	}
	magic, theirs := got[:len(greetingMagic)], string(bytes.TrimRight(got[len(greetingMagic):], " "))
	if string(magic) != greetingMagic {
		return fmt.Errorf("cluster: %s does not use Fanfold's Raft protocol", c.RemoteAddr())
	}
	if ours := c.clusterID(); ours != "" && theirs != "" && ours != theirs {
		return fmt.Errorf("cluster: %s belongs to cluster %s, this node to %s", c.RemoteAddr(), theirs, ours)
	}
	return c.Conn.SetReadDeadline(time.Time{})
}

// identify learns by its certificate which node the other side is.
func (c *greetedConn) identify() error {
	ctx, cancel := context.WithTimeout(context.Background(), helloTimeout)
	defer cancel()
	if err := c.secured.HandshakeContext(ctx); err != nil {
		return err
	}
	shown := c.secured.ConnectionState().PeerCertificates
	if err := c.below.of.folder.Current().VerifyNode(shown, ""); err != nil {
		return err
	}
	if err := c.isMember(ctx, certs.Of(shown[0]).Name); err != nil {
		return err
	}
	c.below.replicates = true
	c.below.of.keep(c.below, shown)
	return nil
}

// oneCallPerPeer makes any transport what tcpTransport is: no pipelining. It tells the instance what followers have, and that they have answered.
func (i *instance) oneCallPerPeer(t raft.Transport) (raft.Transport, error) {
	preVote, ok := t.(raft.WithPreVote)
	if !ok {
		return nil, fmt.Errorf("cluster: the Raft transport %T does not support pre-votes", t)
	}
	return &serialTransport{Transport: t, preVote: preVote, written: i.store.written, lagging: i.lagging, answers: i.rounds, met: &i.met, standsOn: i.standsOn, absent: i.awaitAbsent}, nil
}

type serialTransport struct {
	raft.Transport
	preVote  raft.WithPreVote
	written  func(committed uint64) uint64
	lagging  *catchUps
	answers  *rounds
	met      *whereabouts
	standsOn func(term uint64) bool
	absent   func(id raft.ServerID, term uint64)
}

func (t *serialTransport) RequestVote(id raft.ServerID, target raft.ServerAddress, args *raft.RequestVoteRequest, resp *raft.RequestVoteResponse) error {
	return t.met.ask(id, target, &resp.RPCHeader, func(at raft.ServerAddress) error { return t.Transport.RequestVote(id, at, args, resp) })
}

// RequestPreVote asks again who refuses: it may miss the leader a moment later (silence.go). A pre-vote changes nothing.
func (t *serialTransport) RequestPreVote(id raft.ServerID, target raft.ServerAddress, args *raft.RequestPreVoteRequest, resp *raft.RequestPreVoteResponse) error {
	for asked := 1; ; asked++ {
		err := t.met.ask(id, target, &resp.RPCHeader, func(at raft.ServerAddress) error { return t.preVote.RequestPreVote(id, at, args, resp) })
		// Who has no leader any more answers with the term that was asked for, or a later one: that refusal stands.
		if err != nil || resp.Granted || resp.Term >= args.Term || asked == canvasses || !t.standsOn(args.Term) {
			return err
		}
	}
}

func (t *serialTransport) TimeoutNow(id raft.ServerID, target raft.ServerAddress, args *raft.TimeoutNowRequest, resp *raft.TimeoutNowResponse) error {
	return t.met.call(id, target, func(at raft.ServerAddress) error { return t.Transport.TimeoutNow(id, at, args, resp) })
}

// AppendEntries tells a follower to apply what is committed on this node's disk, too.
func (t *serialTransport) AppendEntries(id raft.ServerID, target raft.ServerAddress, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	if written := t.written(args.LeaderCommitIndex); written < args.LeaderCommitIndex { // a heartbeat's request, which has none, may still be read
		args.LeaderCommitIndex = written
	}
	round := t.answers.current()
	err := t.met.ask(id, target, &resp.RPCHeader, func(at raft.ServerAddress) error { return t.Transport.AppendEntries(id, at, args, resp) })
	if err != nil && args.PrevLogEntry > 0 {
		t.absent(id, args.Term)
	}
	if err == nil && resp.Term == args.Term {
		t.answers.answered(id, answer{args.Term, round})
	}
	if err == nil && resp.Success && args.PrevLogEntry > 0 { // a heartbeat has no place in the log
		t.lagging.reached(id, args.PrevLogEntry+uint64(len(args.Entries)), args.LeaderCommitIndex)
	}
	return err
}

func (t *serialTransport) InstallSnapshot(id raft.ServerID, target raft.ServerAddress, args *raft.InstallSnapshotRequest, resp *raft.InstallSnapshotResponse, data io.Reader) error {
	err := t.met.call(id, target, func(at raft.ServerAddress) error { return t.Transport.InstallSnapshot(id, at, args, resp, data) })
	if err == nil && resp.Success {
		t.lagging.begin(id, args.LastLogIndex)
	}
	return err
}

func (t *serialTransport) AppendEntriesPipeline(raft.ServerID, raft.ServerAddress) (raft.AppendPipeline, error) {
	return nil, raft.ErrPipelineReplicationNotSupported
}

func (t *serialTransport) Close() error { return closeTransport(t.Transport) }

func closeTransport(t raft.Transport) error {
	if c, ok := t.(raft.WithClose); ok {
		return c.Close()
	}
	return nil
}

// reachability is what a leader knows of its followers: who did not answer the last heartbeat.
type reachability struct {
	mu   sync.Mutex
	lost map[raft.ServerID]bool
}

// observePeers follows a Raft instance. Raft calls the filter in its own goroutines; no channel is
// involved, so nothing can block Raft.
func observePeers(r *raft.Raft) *reachability {
	p := &reachability{lost: map[raft.ServerID]bool{}}
	r.RegisterObserver(raft.NewObserver(nil, false, func(o *raft.Observation) bool {
		p.mu.Lock()
		defer p.mu.Unlock()
		switch seen := o.Data.(type) {
		case raft.FailedHeartbeatObservation:
			p.lost[seen.PeerID] = true
		case raft.ResumedHeartbeatObservation:
			delete(p.lost, seen.PeerID)
		case raft.PeerObservation:
			delete(p.lost, seen.Peer.ID)
		}
		return false
	}))
	return p
}

func (p *reachability) reachable(id raft.ServerID) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return !p.lost[id]
}
