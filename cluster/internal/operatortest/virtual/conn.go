package virtual

import (
	"bytes"
	"io"
	"net"
	"os"
	"sync"
	"syscall"
	"time"
)

const (
	latency = 2 * time.Millisecond
	// bandwidth is that of each Raft connection, in bytes per second. It is low, so that a state
	// that costs little CPU takes seconds to send.
	bandwidth = 64 << 10
	// window is how many unread bytes block the writer of a Raft connection.
	window = 32 << 10
	// alertBytes is enough for TLS's closing alert, which is written under mutexes and never
	// blocks.
	alertBytes = 32
)

// conn is one end of a connection.
type conn struct {
	owner   *endpoint
	address string
	peer    *conn
	// limited applies the bandwidth and the window. API connections have neither: HTTP/2 writes
	// under a mutex, and a goroutine that waits for one stops the clock.
	limited bool
	changed *sync.Cond

	incoming      []segment
	unread        int       // bytes
	busyUntil     time.Time // when all that was written has been sent
	closed        bool
	readDeadline  time.Time
	writeDeadline time.Time
}

type segment struct {
	data    []byte
	arrives time.Time
}

func newConn(owner *endpoint, address string, limited bool) *conn {
	c := &conn{owner: owner, address: address, limited: limited, changed: sync.NewCond(&owner.mu)}
	owner.conns[c] = true
	return c
}

func (c *conn) connected() bool {
	hosts := c.owner.hosts
	return hosts[c.owner.host] == reachable && hosts[c.peer.owner.host] == reachable
}

func (c *conn) Read(p []byte) (int, error) {
	c.owner.mu.Lock()
	defer c.owner.mu.Unlock()
	for {
		wake := c.readDeadline
		switch {
		case c.closed:
			return 0, opError("read", net.ErrClosed)
		case passed(c.readDeadline):
			return 0, opError("read", os.ErrDeadlineExceeded)
		case !c.connected():
		case len(c.incoming) == 0 && c.peer.closed:
			return 0, io.EOF
		case len(c.incoming) == 0:
		case passed(c.incoming[0].arrives):
			return c.take(p), nil
		case wake.IsZero() || c.incoming[0].arrives.Before(wake):
			wake = c.incoming[0].arrives
		}
		c.wait(wake)
	}
}

func (c *conn) take(p []byte) int {
	first := &c.incoming[0]
	n := copy(p, first.data)
	first.data = first.data[n:]
	if len(first.data) == 0 {
		c.incoming = c.incoming[1:]
	}
	if c.unread >= window {
		c.peer.changed.Broadcast()
	}
	c.unread -= n
	return n
}

func (c *conn) Write(p []byte) (int, error) {
	c.owner.mu.Lock()
	defer c.owner.mu.Unlock()
	for {
		switch {
		case c.closed:
			return 0, opError("write", net.ErrClosed)
		case passed(c.writeDeadline):
			return 0, opError("write", os.ErrDeadlineExceeded)
		case c.peer.closed && c.peer.unread > 0 && c.connected(): // the first write only causes the reset
			return 0, opError("write", syscall.EPIPE)
		case !c.limited || c.peer.unread < window || len(p) <= alertBytes:
			c.send(p)
			return len(p), nil
		}
		c.wait(c.writeDeadline)
	}
}

func (c *conn) send(p []byte) {
	if now := time.Now(); c.busyUntil.Before(now) {
		c.busyUntil = now
	}
	if c.limited {
		c.busyUntil = c.busyUntil.Add(time.Duration(len(p)) * time.Second / bandwidth)
	}
	c.peer.incoming = append(c.peer.incoming, segment{data: bytes.Clone(p), arrives: c.busyUntil.Add(latency)})
	c.peer.unread += len(p)
	c.peer.changed.Broadcast()
}

// wait returns after a change, or at the given time unless that is zero.
func (c *conn) wait(until time.Time) {
	if !until.IsZero() {
		timer := time.AfterFunc(time.Until(until), func() { _ = c.change(func() {}) })
		defer timer.Stop()
	}
	c.changed.Wait()
}

func (c *conn) change(f func()) error {
	c.owner.mu.Lock()
	defer c.owner.mu.Unlock()
	f()
	c.changed.Broadcast()
	return nil
}

func (c *conn) closeLocked() {
	c.closed = true
	delete(c.owner.conns, c)
	c.changed.Broadcast()
	c.peer.changed.Broadcast()
}

func (c *conn) Close() error                       { return c.change(c.closeLocked) }
func (c *conn) LocalAddr() net.Addr                { return tcpAddr(c.address) }
func (c *conn) RemoteAddr() net.Addr               { return tcpAddr(c.peer.address) }
func (c *conn) SetReadDeadline(t time.Time) error  { return c.change(func() { c.readDeadline = t }) }
func (c *conn) SetWriteDeadline(t time.Time) error { return c.change(func() { c.writeDeadline = t }) }

func (c *conn) SetDeadline(t time.Time) error {
	return c.change(func() {
		c.readDeadline = t
		c.writeDeadline = t
	})
}

func passed(t time.Time) bool { return !t.IsZero() && !time.Now().Before(t) }

func opError(op string, err error) error { return &net.OpError{Op: op, Net: "tcp", Err: err} }
