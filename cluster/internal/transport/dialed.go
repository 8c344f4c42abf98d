package transport

import (
	"net"
	"sync"
)

// Dialed tracks outgoing connections by address. Connection pools never resolve a name again while
// a connection works, so one that stale DNS has led to the wrong node must be closed from outside.
// The zero value is ready, and safe for concurrent use.
type Dialed struct {
	mu    sync.Mutex
	conns map[*dialedConn]bool
}

type dialedConn struct {
	net.Conn
	address string
	owner   *Dialed
}

// Track returns a connection that Disconnect can close.
func (d *Dialed) Track(address string, conn net.Conn) net.Conn {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.conns == nil {
		d.conns = map[*dialedConn]bool{}
	}
	tracked := &dialedConn{conn, address, d}
	d.conns[tracked] = true
	return tracked
}

// Disconnect closes all connections to an address.
func (d *Dialed) Disconnect(address string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for c := range d.conns {
		if c.address == address {
			delete(d.conns, c)
			_ = c.Conn.Close()
		}
	}
}

func (c *dialedConn) Close() error {
	c.owner.mu.Lock()
	delete(c.owner.conns, c)
	c.owner.mu.Unlock()
	return c.Conn.Close()
}
