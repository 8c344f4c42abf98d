// Package pipenet (SDK plumbing) is an in-memory network. It has listeners and connections but uses
// no sockets, so it works in a testing/synctest bubble. Links between hosts can be cut and healed.
// As in a real network partition, a cut link causes no errors: data and the closing of a connection
// are delayed until it heals.
//
// The package does not depend on Fanfold. All methods are safe for concurrent use.
package pipenet

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"time"
)

// Network connects hosts. A host is the part of an address before the colon.
type Network struct {
	mu        sync.Mutex // guards what follows
	listeners map[string]*Listener
	cut       map[link]chan struct{} // closed when the link heals
	conns     map[*conn]bool

	reliableAfter time.Duration // 0: never
	lastFault     time.Time     // when a link was last cut or restored, or a host killed
	reliable      chan struct{} // closed by the next such event; nil until Reliable is called
}

// link is one direction between two hosts.
type link struct{ from, to string }

// New returns an empty network.
func New() *Network {
	return &Network{listeners: map[string]*Listener{}, cut: map[link]chan struct{}{}, conns: map[*conn]bool{}}
}

// Listen listens on an address, host:port. It fails if the address is in use.
func (n *Network) Listen(address string) (*Listener, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.listeners[address] != nil {
		return nil, fmt.Errorf("pipenet: %s is in use", address)
	}
	l := &Listener{network: n, address: address, backlog: make(chan net.Conn), closed: make(chan struct{})}
	n.listeners[address] = l
	return l, nil
}

// Dialer returns a dial function for the given host, with the signature of net.Dialer.DialContext.
func (n *Network) Dialer(from string) func(ctx context.Context, network, address string) (net.Conn, error) {
	return func(ctx context.Context, _, address string) (net.Conn, error) { return n.dial(ctx, from, address) }
}

func (n *Network) dial(ctx context.Context, from, address string) (net.Conn, error) {
	to := hostOf(address)
	for {
		n.mu.Lock()
		l, healed := n.listeners[address], n.blocked(from, to)
		n.mu.Unlock()
		if healed == nil {
			if l == nil {
				return nil, dialError(address, errRefused)
			}
			return n.connect(ctx, l, from, to)
		}
		select {
		case <-healed:
		case <-ctx.Done():
			return nil, dialError(address, ctx.Err())
		}
	}
}

// connect registers the connection before the listener can accept it, so that Kill finds it.
func (n *Network) connect(ctx context.Context, l *Listener, from, to string) (net.Conn, error) {
	near, far := newConns(n, link{from, to})
	n.mu.Lock()
	if n.listeners[l.address] != l {
		n.mu.Unlock()
		return nil, dialError(l.address, errRefused)
	}
	n.conns[near], n.conns[far] = true, true
	n.mu.Unlock()
	err := errRefused
	select {
	case l.backlog <- far:
		return near, nil
	case <-l.closed:
	case <-ctx.Done():
		err = ctx.Err()
	}
	near.Close()
	far.Close()
	return nil, dialError(l.address, err)
}

var errRefused = errors.New("connection refused")

func dialError(address string, err error) error {
	return &net.OpError{Op: "dial", Net: "pipe", Addr: addr(address), Err: err}
}

// blocked returns a channel that is closed when the link between two hosts heals, or nil if it is
// not cut. Precondition: mu is held.
func (n *Network) blocked(from, to string) chan struct{} {
	if c := n.cut[link{from, to}]; c != nil {
		return c
	}
	return n.cut[link{to, from}]
}

// Cut cuts the link between two hosts, in both directions.
func (n *Network) Cut(a, b string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if a != b && n.blocked(a, b) == nil {
		n.noteFault()
		n.cut[link{a, b}] = make(chan struct{})
	}
}

// Reconnect restores the link between two hosts.
func (n *Network) Reconnect(a, b string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, l := range []link{{a, b}, {b, a}} {
		if c := n.cut[l]; c != nil {
			n.noteFault()
			close(c)
			delete(n.cut, l)
		}
	}
}

// Close closes all connections and listeners. The network remains usable.
func (n *Network) Close() {
	n.killHosts(func(string) bool { return true })
}

// Heal restores all links, and delivers the delayed data.
func (n *Network) Heal() {
	n.mu.Lock()
	defer n.mu.Unlock()
	for l, c := range n.cut {
		n.noteFault()
		close(c)
		delete(n.cut, l)
	}
}

// Kill closes all connections and listeners of a host, as the death of a process does.
func (n *Network) Kill(host string) {
	n.killHosts(func(other string) bool { return other == host })
}

func (n *Network) killHosts(dies func(host string) bool) {
	n.mu.Lock()
	n.noteFault()
	var dead []interface{ Close() error }
	for address, l := range n.listeners {
		if dies(hostOf(address)) {
			delete(n.listeners, address) // now, or a connection could arrive after the loop below
			dead = append(dead, l)
		}
	}
	for c := range n.conns {
		if dies(c.link.from) {
			dead = append(dead, c)
		}
	}
	n.mu.Unlock()
	for _, d := range dead {
		d.Close()
	}
}

func hostOf(address string) string {
	host, _, err := net.SplitHostPort(address)
	if err != nil {
		return address
	}
	return host
}

// Listener is a net.Listener of the network.
type Listener struct {
	network *Network
	address string
	backlog chan net.Conn
	once    sync.Once
	closed  chan struct{}
}

// Accept waits for a connection.
func (l *Listener) Accept() (net.Conn, error) {
	select {
	case c := <-l.backlog:
		return c, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

// Close frees the address. It does not close accepted connections.
func (l *Listener) Close() error {
	l.once.Do(func() {
		l.network.mu.Lock()
		defer l.network.mu.Unlock()
		if l.network.listeners[l.address] == l {
			delete(l.network.listeners, l.address)
		}
		close(l.closed)
	})
	return nil
}

// Addr returns the listener's address.
func (l *Listener) Addr() net.Addr { return addr(l.address) }

type addr string

func (a addr) Network() string { return "pipe" }
func (a addr) String() string  { return string(a) }
