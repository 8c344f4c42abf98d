package cluster

import (
	"net"
	"strings"
	"sync"
)

// resolver maps the names of nodes to their listeners, wrongly while stale is set.
type resolver struct {
	mu        sync.Mutex
	listeners map[string]string
	stale     bool
	misled    map[string]bool // "FROM NAME" that were dialed while stale
}

func (r *resolver) dial(from, name string) (net.Conn, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if host, port, _ := strings.Cut(name, ":"); r.stale && host != from {
		r.misled[from+" "+name] = true
		name = strings.NewReplacer(from, "", host, "").Replace("abc") + ":" + port // the third node
	}
	return net.Dial("tcp", r.listeners[name])
}
