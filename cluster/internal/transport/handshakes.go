package transport

import (
	"cmp"
	"net"
	"sync"
	"time"
)

const (
	// maxHandshakes limits the connections that have not finished their handshake. Beyond it the
	// oldest is closed, so that stalled connections cannot lock clients out.
	maxHandshakes = 1024
	// HandshakeTimeout limits a TLS handshake between nodes, and the wait for a preamble or a
	// first byte.
	HandshakeTimeout = 5 * time.Second
	// clientHandshakeTimeout applies to the API port. If a worker's upload fills a slow link, each
	// round trip of its heartbeat's handshake takes seconds.
	clientHandshakeTimeout = 15 * time.Second
)

// handshakes limits pending handshakes. The zero value is ready.
type handshakes struct {
	limit int // 0: maxHandshakes

	mu     sync.Mutex // guards what follows
	last   uint64
	oldest uint64 // no connection has a lower number
	conns  map[uint64]net.Conn
}

// LimitHandshakes lowers the number of unfinished handshakes, for a node with few file descriptors.
func (l *StreamLayer) LimitHandshakes(n int) { l.handshakes.limit = min(n, maxHandshakes) }

// add counts a connection until release is called.
func (s *handshakes) add(conn net.Conn) (release func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.conns == nil {
		s.conns = map[uint64]net.Conn{}
	}
	for len(s.conns) >= cmp.Or(s.limit, maxHandshakes) {
		if old, found := s.conns[s.oldest]; found {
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
