package pipenet

import "time"

// Heartbeats dominate the cost of a test that covers days of virtual time. The network knows when
// it cannot lose anything, a state that it calls calm, and hosts may skip their heartbeats
// meanwhile.

// CalmAfter makes the network calm once no link has been cut or restored, and no host killed, for
// d. By default it is never calm.
func (n *Network) CalmAfter(d time.Duration) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.calmAfter = d
}

// Calm returns a channel that is closed before the next link is cut or host is killed. It returns
// nil if the network is not calm.
func (n *Network) Calm() <-chan struct{} {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.calmAfter == 0 || len(n.cut) > 0 || time.Since(n.lastFault) < n.calmAfter {
		return nil
	}
	if n.calm == nil {
		n.calm = make(chan struct{})
	}
	return n.calm
}

// noteFault ends the calm. Precondition: mu is held.
func (n *Network) noteFault() {
	n.lastFault = time.Now()
	if n.calm != nil {
		close(n.calm)
		n.calm = nil
	}
}

// Calm is Network.Calm, for callers that have only the connection.
func (c *conn) Calm() <-chan struct{} { return c.network.Calm() }
