package cluster

import (
	"context"
	"net"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/fanfold/fanfold/cluster/internal/raftadapter"
	"github.com/fanfold/fanfold/cluster/internal/transport"
)

// overrideAddresses makes Raft call the members at the addresses that they have reported, where those
// differ from the configured ones.
func (n *Node) overrideAddresses(i *instance, reports []peerReport) {
	servers, _ := i.members()
	moved := map[raft.ServerID]raftadapter.Moved{}
	for _, r := range reports {
		found := raft.Server{ID: raft.ServerID(r.NodeId), Address: raft.ServerAddress(r.Advertised)}
		configured, known := member(servers, string(found.ID))
		if known && string(found.ID) != n.cfg.NodeID && found.Address != "" && found.Address != configured.Address {
			moved[found.ID] = raftadapter.Moved{Configured: configured.Address, Actual: found.Address}
		}
	}
	for _, r := range reports {
		// A member that also responds where it is configured has not moved: the other process is a
		// copy.
		if id := raft.ServerID(r.NodeId); moved[id].Configured == raft.ServerAddress(r.Advertised) {
			delete(moved, id)
		}
	}
	if i.addresses.Set(moved) {
		for id, m := range moved {
			n.logger.Info("member is at a different address than configured", "member", id, "listed", m.Configured, "at", m.Actual)
		}
	}
}

// noteCaller remembers the address that a member names as a candidate, so that the next survey asks
// there. If the leader fails before it has recorded a member's move, that is the only trace of the
// new address, and the member itself lacks the entries to be elected.
func (i *instance) noteCaller(rpc raft.RPC) {
	call, ok := rpc.Command.(*raft.RequestPreVoteRequest)
	if !ok || !i.node.isListed(string(call.ID)) {
		return
	}
	_, address := transport.SplitAddress(raft.ServerAddress(call.Addr))
	if checkAddress(address) == nil {
		i.callers.Store(string(call.ID), address)
	}
}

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

// idAt returns the ID of the node expected at a Raft address, or "" if unknown.
func (n *Node) idAt(address raft.ServerAddress) string {
	if i := n.instance.Load(); i != nil {
		if id := i.addresses.IDAt(address); id != "" {
			return id
		}
		for _, s := range i.raft.GetConfiguration().Configuration().Servers {
			if s.Address == address {
				return string(s.ID)
			}
		}
	}
	return ""
}

// knownAPIAddresses returns the API addresses of all other nodes that this one knows of.
func (n *Node) knownAPIAddresses(i *instance) []string {
	all := slices.Clone(n.cfg.Join)
	servers, _ := i.members()
	for _, s := range servers {
		if _, address := transport.SplitAddress(s.Address); string(s.ID) != n.cfg.NodeID {
			all = append(all, address)
		}
		if address, called := i.callers.Load(string(s.ID)); called {
			all = append(all, address.(string))
		}
	}
	for _, p := range n.cfg.Peers {
		if p.ID != n.cfg.NodeID {
			all = append(all, p.APIAddress)
		}
	}
	slices.Sort(all)
	return slices.Compact(all)
}
