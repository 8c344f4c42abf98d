package localcluster

import (
	"io"
	"time"

	"github.com/fanfold/fanfold/cmd/fanfold/internal/apiclient"
	"github.com/fanfold/fanfold/jepsen-lite/netem"
)

// Delay puts a relay in front of both ports of each node, which adds a round-trip time to every
// connection. Call it before the nodes start, and close the result after they have stopped.
func (c *Cluster) Delay(rtt time.Duration) (relays io.Closer, err error) {
	network := netem.New()
	network.Set("outside", "nodes", netem.Fault{Delay: rtt / 2})
	network.Set("nodes", "outside", netem.Fault{Delay: rtt / 2})
	for _, node := range c.Nodes {
		node.listenAPI, node.listenRaft = node.API, node.Raft
		if node.API, err = network.Door("outside", "nodes", node.listenAPI); err == nil {
			node.Raft, err = network.Door("outside", "nodes", node.listenRaft)
		}
		if err != nil {
			_ = network.Close()
			return nil, err
		}
	}
	c.remote = apiclient.New(c.Addresses())
	return network, nil
}
