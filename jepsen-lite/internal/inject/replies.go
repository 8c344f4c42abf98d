//go:build chaos

package inject

import (
	"bytes"
	"encoding/binary"
	"math/rand/v2"
	"net"
	"sync"
)

// Listener wraps the API listener so that it can drop replies. It resets the connection just before
// the reply's first byte, when the call has already taken effect.
func (f *Faults) Listener(under net.Listener) net.Listener { return &listener{under, f} }

type listener struct {
	net.Listener
	faults *Faults
}

func (l *listener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return &conn{Conn: c, faults: l.faults}, nil
}

// conn is an HTTP/2 connection (from the SDK or another node) or an HTTP/1.1 connection.
type conn struct {
	net.Conn
	faults *Faults

	mu    sync.Mutex
	frame frameReader
}

func (c *conn) Write(p []byte) (int, error) {
	c.mu.Lock()
	replies := c.frame.replies(p)
	c.mu.Unlock()
	o, _, _ := c.faults.current()
	for range replies {
		if o.DropReplies > 0 && rand.Float64() < o.DropReplies {
			c.faults.dropped.Add(int64(replies))
			if tcp, ok := c.Conn.(*net.TCPConn); ok {
				_ = tcp.SetLinger(0)
			}
			_ = c.Conn.Close()
			return 0, net.ErrClosed
		}
	}
	return c.Conn.Write(p)
}

// frameReader finds the beginnings of replies in what a server writes.
type frameReader struct {
	begun  bool
	http1  bool
	tls    bool
	header []byte // the part of the next frame header seen so far
	body   int    // bytes of the current frame that are still to come
}

const (
	frameHeader  = 9 // RFC 9113, section 4.1
	frameHeaders = 1 // type of a HEADERS frame, which starts a reply or its trailers

	tlsHandshake, tlsData = 22, 23 // record types: RFC 8446, section 5.1
)

func (r *frameReader) replies(p []byte) (n int) {
	if !r.begun {
		r.begun = true
		r.http1 = bytes.HasPrefix(p, []byte("HTTP/1"))
		r.tls = bytes.HasPrefix(p, []byte{tlsHandshake})
	}
	if r.tls { // the frames are encrypted, so any data may begin a reply
		if bytes.HasPrefix(p, []byte{tlsData}) {
			return 1
		}
		return 0
	}
	if r.http1 {
		if bytes.HasPrefix(p, []byte("HTTP/1")) {
			return 1
		}
		return 0
	}
	for len(p) > 0 {
		if r.body > 0 {
			skip := min(r.body, len(p))
			r.body, p = r.body-skip, p[skip:]
			continue
		}
		take := min(frameHeader-len(r.header), len(p))
		r.header, p = append(r.header, p[:take]...), p[take:]
		if len(r.header) == frameHeader {
			r.body = int(binary.BigEndian.Uint32(append([]byte{0}, r.header[:3]...)))
			if r.header[3] == frameHeaders {
				n++
			}
			r.header = r.header[:0]
		}
	}
	return n
}
