package netem

import (
	"errors"
	"net"
	"sync"
	"syscall"
	"time"
)

// proxy forwards the connections from one host to one address of another, the target. While the
// target is down, the proxy stops listening too, so that the dialer gets "connection refused" and
// knows that nothing was sent. Over a cut link, connections hang instead.
type proxy struct {
	address *net.TCPAddr
	port    reservation // holds the port while listener is nil
	target  string
	there   *direction // from the dialer to the target
	back    *direction // from the target to the dialer
	done    chan struct{}
	group   sync.WaitGroup

	mu       sync.Mutex
	listener net.Listener // nil while connections are refused
	conns    map[*net.TCPConn]bool
	closed   bool
}

func newProxy(target string, there, back *direction) (*proxy, error) {
	listener, err := listen("127.0.0.1:0")
	if err != nil {
		return nil, err
	}
	p := &proxy{address: listener.Addr().(*net.TCPAddr), target: target, there: there, back: back, done: make(chan struct{}), conns: map[*net.TCPConn]bool{}}
	if p.port, err = reserve(p.address); err != nil {
		return nil, errors.Join(err, listener.Close())
	}
	p.listener = listener
	p.group.Go(func() { p.accept(listener) })
	return p, nil
}

func (p *proxy) accept(listener net.Listener) {
	for {
		conn, err := listener.Accept()
		if err != nil {
			return
		}
		p.group.Go(func() { p.serve(conn.(*net.TCPConn)) })
	}
}

// serve forwards one connection. It dials the target only when the link is not cut, because a SYN
// would get no answer otherwise.
func (p *proxy) serve(from *net.TCPConn) {
	if !p.track(from) {
		return
	}
	defer p.untrack(from)
	if !p.there.open(p.done) || !p.back.open(p.done) {
		return
	}
	conn, err := net.DialTimeout("tcp", p.target, dialTimeout)
	if err != nil {
		p.refuse()
		_ = from.SetLinger(0) // it was accepted before the target was known to be down
		return
	}
	to := conn.(*net.TCPConn)
	if !p.track(to) {
		return
	}
	defer p.untrack(to)
	var both sync.WaitGroup
	both.Go(func() { p.there.copy(to, from, p.done, nil) })
	both.Go(func() { p.back.copy(from, to, p.done, p.probe) })
	both.Wait()
}

const (
	dialTimeout = 5 * time.Second
	// probeInterval is how often a target that is down is probed.
	probeInterval = 10 * time.Millisecond
)

// targetDown reports whether the target refuses connections.
func (p *proxy) targetDown() bool {
	conn, err := net.DialTimeout("tcp", p.target, dialTimeout)
	if err == nil {
		_ = conn.Close()
	}
	return errors.Is(err, syscall.ECONNREFUSED)
}

// probe checks whether the target is down. It runs when the target closes a connection, before the
// other side can notice and reconnect.
func (p *proxy) probe() {
	if mayRefuse && p.targetDown() {
		p.refuse()
	}
}

// refuse stops listening until the target is back or the link is cut.
func (p *proxy) refuse() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !mayRefuse || p.closed || p.listener == nil {
		return
	}
	_ = p.listener.Close()
	p.listener = nil
	p.group.Go(p.await)
}

// await resumes listening once the target is back or the link is cut.
func (p *proxy) await() {
	ticker := time.NewTicker(probeInterval)
	defer ticker.Stop()
	for {
		select {
		case <-p.done:
			return
		case <-ticker.C:
		}
		if !p.there.isCut() && !p.back.isCut() && p.targetDown() {
			continue
		}
		p.mu.Lock()
		if !p.closed {
			if l, err := listen(p.address.String()); err == nil {
				p.listener = l
				p.group.Go(func() { p.accept(l) })
			}
		}
		again := p.listener == nil && !p.closed
		p.mu.Unlock()
		if !again {
			return
		}
	}
}

func (p *proxy) track(c *net.TCPConn) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed {
		_ = c.Close()
		return false
	}
	p.conns[c] = true
	return true
}

func (p *proxy) untrack(c *net.TCPConn) {
	p.mu.Lock()
	delete(p.conns, c)
	p.mu.Unlock()
	_ = c.Close()
}

// reset breaks every connection with a RST, and returns how many there were.
func (p *proxy) reset() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	for c := range p.conns {
		_ = c.SetLinger(0)
		_ = c.Close()
	}
	return len(p.conns)
}

func (p *proxy) close() error {
	p.mu.Lock()
	closed, listener := p.closed, p.listener
	p.closed = true
	p.mu.Unlock()
	if closed {
		return nil
	}
	close(p.done)
	var err error
	if listener != nil {
		err = listener.Close()
	}
	p.reset()
	p.group.Wait()
	return errors.Join(err, p.port.Close())
}
