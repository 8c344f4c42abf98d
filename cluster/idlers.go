package cluster

import (
	"container/list"
	"crypto/tls"
	"net"
	"net/http"
	"sync"
)

// idlersMax bounds them where files are plenty: each takes about 20 KB.
const idlersMax = 16384

// idlers are the connections of the API on which no call is under way. Whoever has asked for /livez may stay for minutes, and enough of them
// would take all files of the process: no worker gets in then, and the stores cannot open theirs. So one too many costs the oldest its place.
type idlers struct {
	most int

	mu     sync.Mutex // guards what follows
	order  list.List  // of net.Conn, the oldest first
	places map[net.Conn]*list.Element
}

func newIdlers(most int) *idlers { return &idlers{most: most, places: map[net.Conn]*list.Element{}} }

// changed is http.Server.ConnState.
func (s *idlers) changed(conn net.Conn, state http.ConnState) {
	if secured, ok := conn.(*tls.Conn); ok {
		conn = secured.NetConn() // a goodbye by TLS would wait for the other side
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.forget(conn)
	if state != http.StateNew && state != http.StateIdle {
		return
	}
	if len(s.places) >= s.most {
		oldest := s.order.Front().Value.(net.Conn)
		s.forget(oldest)
		_ = oldest.Close()
	}
	s.places[conn] = s.order.PushBack(conn)
}

func (s *idlers) forget(conn net.Conn) {
	if place := s.places[conn]; place != nil {
		s.order.Remove(place)
		delete(s.places, conn)
	}
}

// idlersOf is how many of them a process can afford.
func idlersOf(openFiles uint64) int {
	if openFiles == 0 {
		return idlersMax
	}
	return int(min(openFiles/2+1, idlersMax))
}
