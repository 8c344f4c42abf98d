package cluster

import "net"

// SetRaftListener lets external tests run the real Raft transport on a network in memory.
func SetRaftListener(c *Config, listen func(network, address string) (net.Listener, error)) {
	c.listenRaft = listen
}
