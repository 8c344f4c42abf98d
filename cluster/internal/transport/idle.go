package transport

import (
	"container/list"
	"crypto/tls"
	"net"
	"net/http"
	"sync"
)

// maxIdleConns applies when file descriptors are plentiful. A connection takes about 20 KB.
const maxIdleConns = 16384

// IdleLimiter closes the oldest idle API connection when there are too many. They could otherwise
// use all file descriptors, and lock out workers and the stores.
type IdleLimiter struct {
	limit int

	mu       sync.Mutex // guards what follows
	order    list.List  // of net.Conn, the oldest first
	elements map[net.Conn]*list.Element
}

// NewIdleLimiter lets idle connections use half of the process's open files; 0 means plenty.
func NewIdleLimiter(openFiles uint64) *IdleLimiter {
	limit := uint64(maxIdleConns)
	if openFiles > 0 {
		limit = min(openFiles/2+1, limit)
	}
	return &IdleLimiter{limit: int(limit), elements: map[net.Conn]*list.Element{}}
}

// ConnState implements http.Server.ConnState.
func (s *IdleLimiter) ConnState(conn net.Conn, state http.ConnState) {
	if secured, ok := conn.(*tls.Conn); ok {
		conn = secured.NetConn() // closing the TLS layer would wait for the peer
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.forget(conn)
	if state != http.StateNew && state != http.StateIdle {
		return
	}
	if len(s.elements) >= s.limit {
		oldest := s.order.Front().Value.(net.Conn)
		s.forget(oldest)
		_ = oldest.Close()
	}
	s.elements[conn] = s.order.PushBack(conn)
}

func (s *IdleLimiter) forget(conn net.Conn) {
	if element := s.elements[conn]; element != nil {
		s.order.Remove(element)
		delete(s.elements, conn)
	}
}
