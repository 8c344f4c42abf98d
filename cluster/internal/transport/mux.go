package transport

import (
	"context"
	"errors"
	"io"
	"net"
	"sync"
	"time"
)

// Mux separates TLS from plaintext connections on the API port, so that a client without TLS can
// get an HTTP error that explains it.
type Mux struct {
	net.Listener
	secure     *TLS
	handshakes handshakes
	ctx        context.Context // canceled by close
	close      context.CancelFunc

	// Encrypted yields connections that have completed a TLS handshake, and Plain all others.
	Encrypted, Plain muxListener
}

// muxListener yields one kind of connection.
type muxListener struct {
	owner *Mux
	conns chan net.Conn
}

// NewMux splits a listener. Nothing is accepted before Run.
func NewMux(l net.Listener, s *TLS) *Mux {
	m := &Mux{Listener: l, secure: s}
	m.ctx, m.close = context.WithCancel(context.Background())
	m.Encrypted, m.Plain = muxListener{m, make(chan net.Conn)}, muxListener{m, make(chan net.Conn)}
	return m
}

// Run accepts connections until the listener fails or is closed.
func (m *Mux) Run() error {
	var routing sync.WaitGroup
	defer routing.Wait()
	defer m.close()
	for {
		conn, err := m.Accept()
		if err != nil {
			if temporary(err) { // such as too many open files
				time.Sleep(5 * time.Millisecond)
				continue
			}
			return err
		}
		release := m.handshakes.add(conn)
		routing.Go(func() {
			defer release()
			m.route(conn)
		})
	}
}

func temporary(err error) bool {
	var transient interface{ Temporary() bool }
	return errors.As(err, &transient) && transient.Temporary() && !errors.Is(err, net.ErrClosed)
}

// route peeks at the first byte: a TLS handshake starts with 22, and HTTP with a letter.
func (m *Mux) route(conn net.Conn) {
	ctx, cancel := context.WithTimeout(m.ctx, clientHandshakeTimeout)
	defer cancel()
	stop := context.AfterFunc(ctx, func() { _ = conn.SetDeadline(time.Unix(1, 0)) })
	silent := time.AfterFunc(HandshakeTimeout, cancel)
	first := make([]byte, 1)
	_, err := io.ReadFull(conn, first)
	silent.Stop()
	if err != nil {
		_ = conn.Close()
		return
	}
	peeked := &peekedConn{Conn: conn, first: first}
	to, routed := m.Plain, net.Conn(peeked)
	if first[0] == 22 {
		secured, err := m.secure.accept(ctx, peeked)
		if err != nil {
			m.secure.logFailedHandshake(conn.RemoteAddr(), err)
			_ = conn.Close()
			return
		}
		to, routed = m.Encrypted, secured
	}
	if !stop() { // timed out
		_ = routed.Close()
		return
	}
	select {
	case to.conns <- routed:
	case <-m.ctx.Done():
		_ = routed.Close()
	}
}

// peekedConn returns the peeked byte first.
type peekedConn struct {
	net.Conn
	first []byte
}

func (c *peekedConn) Read(p []byte) (int, error) {
	if len(c.first) > 0 && len(p) > 0 {
		n := copy(p, c.first)
		c.first = c.first[n:]
		return n, nil
	}
	return c.Conn.Read(p)
}

func (l muxListener) Accept() (net.Conn, error) {
	select {
	case conn := <-l.conns:
		return conn, nil
	case <-l.owner.ctx.Done():
		return nil, net.ErrClosed
	}
}

func (l muxListener) Addr() net.Addr { return l.owner.Listener.Addr() }

// Close closes the whole Mux.
func (l muxListener) Close() error {
	l.owner.close()
	if err := l.owner.Listener.Close(); !errors.Is(err, net.ErrClosed) {
		return err
	}
	return nil
}
