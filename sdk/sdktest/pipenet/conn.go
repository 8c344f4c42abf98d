package pipenet

import (
	"io"
	"net"
	"os"
	"sync"
	"syscall"
	"time"
)

// conn is one end of a connection.
//
// Unlike with net.Pipe, a write never blocks. HTTP/2 writes while holding a mutex, and a goroutine
// that waits for a mutex stops a bubble's clock, so a cut link would never heal. The protocols'
// flow control limits the buffered data.
type conn struct {
	network *Network
	link    link  // from this end
	in, out *half // the data to read, and the data written
	once    sync.Once
	closed  chan struct{}
	limit   deadline // of reads
}

func newConns(n *Network, l link) (near, far *conn) {
	there, back := newHalf(), newHalf()
	near = &conn{network: n, link: l, in: back, out: there, closed: make(chan struct{})}
	far = &conn{network: n, link: link{l.to, l.from}, in: there, out: back, closed: make(chan struct{})}
	near.limit.set(time.Time{})
	far.limit.set(time.Time{})
	return near, far
}

// healed returns a channel that is closed when the link heals, or nil if it is not cut.
func (c *conn) healed() chan struct{} {
	c.network.mu.Lock()
	defer c.network.mu.Unlock()
	return c.network.blocked(c.link.from, c.link.to)
}

func (c *conn) Read(b []byte) (int, error) {
	for {
		select {
		case <-c.closed:
			return 0, net.ErrClosed
		default:
		}
		change := c.healed()
		if change == nil {
			var n int
			var err error
			n, change, err = c.in.read(b)
			if change == nil {
				return n, err
			}
		}
		select {
		case <-change:
		case <-c.closed:
		case <-c.limit.passed():
			return 0, os.ErrDeadlineExceeded
		}
	}
}

func (c *conn) Write(b []byte) (int, error) {
	select {
	case <-c.closed:
		return 0, net.ErrClosed
	default:
	}
	if !c.out.write(b) && c.healed() == nil {
		return 0, &net.OpError{Op: "write", Net: "pipe", Err: syscall.EPIPE}
	}
	return len(b), nil
}

// Close closes this end immediately. The other end reads the remaining data and then EOF.
func (c *conn) Close() error {
	c.once.Do(func() {
		c.network.mu.Lock()
		delete(c.network.conns, c)
		c.network.mu.Unlock()
		close(c.closed)
		c.out.end()
		c.in.leave()
	})
	return nil
}

func (c *conn) LocalAddr() net.Addr               { return addr(c.link.from) }
func (c *conn) RemoteAddr() net.Addr              { return addr(c.link.to) }
func (c *conn) SetReadDeadline(t time.Time) error { c.limit.set(t); return nil }
func (c *conn) SetWriteDeadline(time.Time) error  { return nil } // a write never blocks
func (c *conn) SetDeadline(t time.Time) error     { return c.SetReadDeadline(t) }

// half is one direction of a connection.
type half struct {
	mu     sync.Mutex // guards what follows
	data   []byte
	ended  bool          // the writer has closed
	left   bool          // the reader has closed
	change chan struct{} // closed, and replaced, when there is something to read
}

func newHalf() *half { return &half{change: make(chan struct{})} }

// read returns buffered data or EOF. If there is neither, it returns a channel that is closed on
// the next change.
func (h *half) read(b []byte) (n int, change chan struct{}, err error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	switch {
	case len(h.data) > 0:
		n = copy(b, h.data)
		h.data = h.data[n:]
		if len(h.data) == 0 {
			h.data = nil
		}
		return n, nil, nil
	case h.ended:
		return 0, nil, io.EOF
	}
	return 0, h.change, nil
}

// write buffers b, and returns false if the reader has closed.
func (h *half) write(b []byte) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.left {
		return false
	}
	h.data = append(h.data, b...)
	h.signal()
	return true
}

func (h *half) end() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.ended = true
	h.signal()
}

func (h *half) leave() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.left, h.data = true, nil
}

// signal wakes the reader. Precondition: mu is held.
func (h *half) signal() {
	close(h.change)
	h.change = make(chan struct{})
}

// deadline is an adjustable read deadline.
type deadline struct {
	mu    sync.Mutex // guards what follows
	timer *time.Timer
	c     chan struct{} // closed when it has passed
}

func (d *deadline) passed() chan struct{} {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.c
}

// set moves the deadline; the zero time means none. It applies to a blocked read too, which
// net/http relies on to interrupt one.
func (d *deadline) set(t time.Time) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.timer != nil && !d.timer.Stop() {
		<-d.c // the timer has fired; wait until it has closed the channel
	}
	d.timer = nil
	fresh := d.c == nil || isClosed(d.c)
	if fresh {
		d.c = make(chan struct{})
	}
	if t.IsZero() {
		return
	}
	if left := time.Until(t); left > 0 {
		c := d.c
		d.timer = time.AfterFunc(left, func() { close(c) })
		return
	}
	close(d.c)
}

func isClosed(c chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}
