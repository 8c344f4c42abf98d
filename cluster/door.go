package cluster

import (
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"sync"
	"time"

	"github.com/fanfold/fanfold/cluster/api"
)

const (
	// strangersMax bounds the connections that have not shown yet what they speak, nor by which certificate. One more costs the
	// oldest its place, so that those who only sit there keep nobody out.
	strangersMax = 1024
	// strangerTime is how long one may take for that.
	strangerTime = 5 * time.Second
)

// strangers are the connections that nothing is known of yet.
type strangers struct {
	mu     sync.Mutex // guards what follows
	last   uint64
	oldest uint64 // no one before it is there
	conns  map[uint64]net.Conn
}

// enter takes a connection in; known is called when it is a stranger no more.
func (s *strangers) enter(conn net.Conn) (known func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.conns == nil {
		s.conns = map[uint64]net.Conn{}
	}
	for len(s.conns) >= strangersMax {
		if old, there := s.conns[s.oldest]; there {
			delete(s.conns, s.oldest)
			_ = old.Close()
		}
		s.oldest++
	}
	s.last++
	number := s.last
	s.conns[number] = conn
	return func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		delete(s.conns, number)
	}
}

// door stands before the API where the node speaks TLS. Who begins without it is told so, in HTTP.
type door struct {
	net.Listener
	secure    *secure
	strangers strangers
	ctx       context.Context // ends with the door
	close     context.CancelFunc
	encrypted visitors
	plain     visitors
}

// visitors is a listener for the connections that the door has sorted.
type visitors struct {
	of    *door
	conns chan net.Conn
}

func newDoor(l net.Listener, s *secure) *door {
	d := &door{Listener: l, secure: s}
	d.ctx, d.close = context.WithCancel(context.Background())
	d.encrypted, d.plain = visitors{d, make(chan net.Conn)}, visitors{d, make(chan net.Conn)}
	return d
}

// run takes connections until the listener is closed, and returns why it ended.
func (d *door) run() error {
	var sorting sync.WaitGroup
	defer sorting.Wait()
	defer d.close()
	for {
		conn, err := d.Accept()
		if err != nil {
			if temporary(err) { // no file is free, say
				time.Sleep(5 * time.Millisecond)
				continue
			}
			return err
		}
		known := d.strangers.enter(conn)
		sorting.Go(func() {
			defer known()
			d.sort(conn)
		})
	}
}

func temporary(err error) bool {
	var passing interface{ Temporary() bool }
	return errors.As(err, &passing) && passing.Temporary() && !errors.Is(err, net.ErrClosed)
}

// sort learns what a connection speaks. A TLS record begins with 22, a request by HTTP with a letter.
func (d *door) sort(conn net.Conn) {
	ctx, cancel := context.WithTimeout(d.ctx, strangerTime)
	defer cancel()
	stop := context.AfterFunc(ctx, func() { _ = conn.SetDeadline(time.Unix(1, 0)) })
	first := make([]byte, 1)
	if _, err := io.ReadFull(conn, first); err != nil {
		_ = conn.Close()
		return
	}
	begun := &begunConn{Conn: conn, first: first}
	to, sorted := d.plain, net.Conn(begun)
	if first[0] == 22 {
		secured, err := d.secure.accept(ctx, begun)
		if err != nil {
			d.secure.logger.Debug("API connection closed during the TLS handshake", "from", conn.RemoteAddr(), "error", err)
			_ = conn.Close()
			return
		}
		to, sorted = d.encrypted, secured
	}
	if !stop() { // its time is over
		_ = sorted.Close()
		return
	}
	select {
	case to.conns <- sorted:
	case <-d.ctx.Done():
		_ = sorted.Close()
	}
}

// begunConn gives the first byte back.
type begunConn struct {
	net.Conn
	first []byte
}

func (c *begunConn) Read(p []byte) (int, error) {
	if len(c.first) > 0 && len(p) > 0 {
		n := copy(p, c.first)
		c.first = c.first[n:]
		return n, nil
	}
	return c.Conn.Read(p)
}

func (v visitors) Accept() (net.Conn, error) {
	select {
	case conn := <-v.conns:
		return conn, nil
	case <-v.of.ctx.Done():
		return nil, net.ErrClosed
	}
}

func (v visitors) Addr() net.Addr { return v.of.Listener.Addr() }

// Close ends the door, whoever of the two closes first.
func (v visitors) Close() error {
	v.of.close()
	return ignoreClosed(v.of.Listener.Close())
}

// newPlainServer tells those who speak no TLS that they have to.
func newPlainServer() *http.Server {
	s := newHTTPServer(api.PlainRefused())
	s.IdleTimeout, s.MaxHeaderBytes = strangerTime, 64<<10
	return s
}
