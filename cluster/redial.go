package cluster

import (
	"context"
	"net"
	"time"

	"github.com/hashicorp/raft"

	"github.com/fanfold/fanfold/cluster/internal/transport"
)

// trackDials lets the node close its connections to an address at which the wrong node answered.
func (n *Node) trackDials() {
	dialRaft, dialAPI := n.cfg.DialRaft, n.cfg.DialAPI
	n.cfg.DialRaft = func(address string, timeout time.Duration) (net.Conn, error) {
		conn, err := dialRaft(address, timeout)
		if err != nil {
			return nil, err
		}
		return n.dialed.Track(address, conn), nil
	}
	n.cfg.DialAPI = func(ctx context.Context, address string) (net.Conn, error) {
		conn, err := dialAPI(ctx, address)
		if err != nil {
			return nil, err
		}
		return n.dialed.Track(address, conn), nil
	}
}

// redialRaft makes the next Raft calls to an address resolve it again.
func (n *Node) redialRaft(address raft.ServerAddress) {
	raftAddress, _ := transport.SplitAddress(address)
	n.dialed.Disconnect(raftAddress)
}

// memberAtAPI returns the ID of the member that is configured with an API address, or "".
func (n *Node) memberAtAPI(address string) string {
	if i := n.instance.Load(); i != nil {
		for _, s := range i.raft.GetConfiguration().Configuration().Servers {
			if _, api := transport.SplitAddress(s.Address); api == address {
				return string(s.ID)
			}
		}
	}
	return ""
}
