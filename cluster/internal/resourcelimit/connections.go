package resourcelimit

import (
	"container/list"
	"crypto/tls"
	"errors"
	"net"
	"net/http"
	"runtime"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// firstRequestTime is how long a new connection may take to send a request before it can be
	// closed to make room. Without it, a flood of connections would close each other unread.
	firstRequestTime = time.Second
	// minIdleTime is the same for an idle connection. One of HTTP/2 counts as idle before its first
	// request is read, and before its last response is flushed.
	minIdleTime = 100 * time.Millisecond
	// roomCheck is how often a waiting connection looks for an idle one to replace.
	roomCheck = 10 * time.Millisecond
)

// Connections limits the connections to the API port. At a limit it closes the connection that has
// been idle for longest. Since Streams limits those that stay busy, a new caller always gets its
// turn, if only to be told that there is no room for its stream.
type Connections struct {
	maxIdle int
	open    chan struct{} // semaphore

	mu       sync.Mutex // guards what follows
	idle     list.List  // of idleConn, the oldest first
	elements map[net.Conn]*list.Element
}

type idleConn struct {
	conn      net.Conn
	keepUntil time.Time
}

// NewConnections enforces the limits of a plan. A server must use both Listen and ConnState.
func NewConnections(p Plan) *Connections {
	return &Connections{maxIdle: p.Idle, open: make(chan struct{}, p.Connections), elements: map[net.Conn]*list.Element{}}
}

// ConnState implements http.Server.ConnState.
func (c *Connections) ConnState(conn net.Conn, state http.ConnState) {
	if secured, ok := conn.(*tls.Conn); ok {
		conn = secured.NetConn() // closing the TLS layer would wait for the peer
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.forget(conn)
	if state != http.StateNew && state != http.StateIdle {
		return
	}
	if len(c.elements) >= c.maxIdle {
		c.close(c.idle.Front().Value.(idleConn).conn)
	}
	idle := idleConn{conn, time.Now().Add(minIdleTime)}
	if state == http.StateNew {
		idle.keepUntil = time.Now().Add(firstRequestTime)
	}
	c.elements[conn] = c.idle.PushBack(idle)
}

func (c *Connections) forget(conn net.Conn) {
	if element := c.elements[conn]; element != nil {
		c.idle.Remove(element)
		delete(c.elements, conn)
	}
}

func (c *Connections) close(conn net.Conn) {
	c.forget(conn)
	_ = conn.Close()
}

// closeOldest closes one idle connection, if there is any.
func (c *Connections) closeOldest() {
	c.mu.Lock()
	defer c.mu.Unlock()
	now := time.Now()
	for e := c.idle.Front(); e != nil; e = e.Next() {
		if idle := e.Value.(idleConn); now.After(idle.keepUntil) {
			c.close(idle.conn)
			return
		}
	}
}

// Listen returns a listener that keeps within the limit. While every connection is busy, further
// ones wait in the kernel's backlog, where they take no descriptor.
func (c *Connections) Listen(l net.Listener) net.Listener {
	return &listener{Listener: l, limit: c, closed: make(chan struct{})}
}

type listener struct {
	net.Listener
	limit   *Connections
	closed  chan struct{}
	closing sync.Once
	calls   atomic.Uint64 // of Accept
}

func (l *listener) Accept() (net.Conn, error) {
	if l.calls.Add(1)%perRound == 0 { // see Pacer
		runtime.Gosched()
	}
	conn, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	counted := &countedConn{Conn: conn, open: l.limit.open}
	select {
	case l.limit.open <- struct{}{}:
		return counted, nil
	default:
	}
	for {
		l.limit.closeOldest()
		select {
		case l.limit.open <- struct{}{}:
			return counted, nil
		case <-time.After(roomCheck):
		case <-l.closed:
			_ = conn.Close()
			return nil, net.ErrClosed
		}
	}
}

func (l *listener) Close() error {
	l.closing.Do(func() { close(l.closed) })
	return l.Listener.Close()
}

type countedConn struct {
	net.Conn
	open    chan struct{}
	closing sync.Once
}

func (c *countedConn) Close() error {
	defer c.closing.Do(func() { <-c.open })
	return c.Conn.Close()
}

// CloseWrite lets the HTTP server deliver a response to a client that is still sending.
func (c *countedConn) CloseWrite() error {
	if half, ok := c.Conn.(interface{ CloseWrite() error }); ok {
		return half.CloseWrite()
	}
	return errors.ErrUnsupported
}
