package pipenet

import "time"

// Heartbeats dominate the cost of a test that covers days of virtual time. The network knows when
// it cannot lose anything, so it counts as reliable, and hosts may skip their heartbeats
// meanwhile.

// ReliableAfter makes the network reliable once no link has been cut or restored, and no host
// killed, for d. By default it is never reliable.
func (n *Network) ReliableAfter(d time.Duration) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.reliableAfter = d
}

// Reliable returns a channel that is closed before the next link is cut or host is killed. It
// returns nil if the network is not reliable.
func (n *Network) Reliable() <-chan struct{} {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.reliableAfter == 0 || len(n.cut) > 0 || time.Since(n.lastFault) < n.reliableAfter {
		return nil
	}
	if n.reliable == nil {
		n.reliable = make(chan struct{})
	}
	return n.reliable
}

// noteFault ends a reliable period. Precondition: mu is held.
func (n *Network) noteFault() {
	n.lastFault = time.Now()
	if n.reliable != nil {
		close(n.reliable)
		n.reliable = nil
	}
}

// Reliable is Network.Reliable, for callers that have only the connection.
func (c *conn) Reliable() <-chan struct{} { return c.network.Reliable() }
