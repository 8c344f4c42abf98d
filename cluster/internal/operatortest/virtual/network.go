package virtual

import (
	"context"
	"net"
	"net/netip"
	"os"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/fanfold/fanfold/cluster/internal/operatortest"
)

// hostState is what a host does with packets.
type hostState int

const (
	unreachable hostState = iota // also the state of an address that nobody has
	frozen                       // connections are established, but no data moves
	reachable
)

// network is TCP in memory. Unlike sdktest's pipenet, it has latency, bandwidth, writes that block
// and refused connections, because Raft's deadlines and elections depend on those.
type network struct {
	mu        sync.Mutex // guards the network with its endpoints, listeners and connections
	hosts     map[string]hostState
	listeners map[string]*listener
	conns     map[*conn]bool
}

func newNetwork() *network {
	return &network{hosts: map[string]hostState{}, listeners: map[string]*listener{}, conns: map[*conn]bool{}}
}

func (n *network) setState(host string, state hostState) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.hosts[host] = state
	for c := range n.conns {
		c.changed.Broadcast()
	}
}

// endpoint holds the sockets of one process.
type endpoint struct {
	*network
	host string
	dead bool
}

// kill closes the sockets, and allows no new ones. Peers notice once the host is reachable.
func (e *endpoint) kill() {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.dead = true
	for _, l := range e.listeners {
		if l.owner == e {
			l.closeLocked()
		}
	}
	for c := range e.conns {
		if c.owner != e {
			continue
		}
		if e.hosts[e.host] != reachable {
			c.peer.incoming = nil // nobody is left to send it again
		}
		c.closeLocked()
	}
}

// synInterval is how often a connection to an unreachable host is attempted.
const synInterval = time.Second

func (e *endpoint) dial(ctx context.Context, address string, timeout time.Duration) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	for wait := 2 * latency; ; wait = synInterval {
		select {
		case <-ctx.Done():
			return nil, &net.OpError{Op: "dial", Net: "tcp", Err: os.ErrDeadlineExceeded}
		case <-time.After(wait):
		}
		c, err := e.connect(address)
		if err != nil {
			return nil, &net.OpError{Op: "dial", Net: "tcp", Err: err}
		}
		if c != nil {
			return c, nil
		}
	}
}

// connect returns neither a connection nor an error if there is no response.
func (e *endpoint) connect(address string) (*conn, error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	host, port, _ := strings.Cut(address, ":")
	l := e.listeners[address]
	switch {
	case e.dead:
		return nil, net.ErrClosed
	case e.hosts[e.host] != reachable || e.hosts[host] == unreachable:
		return nil, nil
	case l == nil:
		return nil, syscall.ECONNREFUSED
	}
	near := newConn(e, e.host+":49152", port == operatortest.RaftPort)
	far := newConn(l.owner, address, port == operatortest.RaftPort)
	near.peer = far
	far.peer = near
	l.backlog = append(l.backlog, far)
	l.changed.Broadcast()
	return near, nil
}

func (e *endpoint) listen(_, address string) (net.Listener, error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.dead {
		return nil, net.ErrClosed
	}
	if e.listeners[address] != nil {
		return nil, syscall.EADDRINUSE
	}
	l := &listener{owner: e, address: address, changed: sync.NewCond(&e.mu)}
	e.listeners[address] = l
	return l, nil
}

type listener struct {
	owner   *endpoint
	address string
	changed *sync.Cond
	backlog []*conn
	closed  bool
}

func (l *listener) Accept() (net.Conn, error) {
	l.owner.mu.Lock()
	defer l.owner.mu.Unlock()
	for !l.closed && len(l.backlog) == 0 {
		l.changed.Wait()
	}
	if l.closed {
		return nil, net.ErrClosed
	}
	c := l.backlog[0]
	l.backlog = l.backlog[1:]
	return c, nil
}

func (l *listener) Close() error {
	l.owner.mu.Lock()
	defer l.owner.mu.Unlock()
	l.closeLocked()
	return nil
}

func (l *listener) closeLocked() {
	if l.closed {
		return
	}
	l.closed = true
	delete(l.owner.listeners, l.address)
	for _, c := range l.backlog {
		c.closeLocked()
	}
	l.changed.Broadcast()
}

func (l *listener) Addr() net.Addr { return tcpAddr(l.address) }

func tcpAddr(address string) net.Addr {
	return net.TCPAddrFromAddrPort(netip.MustParseAddrPort(address))
}
