package cluster

import (
	"context"
	"fmt"
	"maps"
	"sync"

	"github.com/hashicorp/raft"
)

// AddressOverrides holds the actual addresses of members whose configured addresses are stale. If
// all nodes restart with new addresses, the configuration is useless, and only a leader can change
// it. So Raft calls members at the addresses where they were discovered, until a leader is elected
// and updates the configuration.
type raftadapter_AddressOverrides struct {
	Redial func(raft.ServerAddress) // closes the connections to an address

	mu    sync.Mutex
	moved map[raft.ServerID]raftadapter_Moved
}

// Moved is the configured and the actual address of a member.
type raftadapter_Moved struct{ Configured, Actual raft.ServerAddress }

// Call calls a member at its discovered address, or else at the configured one. It forgets a
// discovered address at which the call fails.
func (w *raftadapter_AddressOverrides) Call(id raft.ServerID, listed raft.ServerAddress, call func(at raft.ServerAddress) error) error {
	w.mu.Lock()
	last, at := w.moved[id], listed
	w.mu.Unlock()
	if last.Configured == listed && last.Actual != "" {
		at = last.Actual
	}
	err := call(at)
	if err != nil && at != listed {
		w.mu.Lock()
		if w.moved[id] == last {
			delete(w.moved, id)
		}
		w.mu.Unlock()
	}
	return err
}

// CallVerified is like Call, but fails unless the member itself responded. answer is the header of
// the response that call fills in.
func (w *raftadapter_AddressOverrides) CallVerified(id raft.ServerID, listed raft.ServerAddress, answer *raft.RPCHeader, call func(at raft.ServerAddress) error) error {
	return w.Call(id, listed, func(at raft.ServerAddress) error {
		if err := call(at); err != nil {
			return err
		}
		err := raftadapter_CheckResponder(id, at, *answer)
		if err != nil && w.IDAt(at) != string(answer.ID) { // otherwise the address is correct for the responder
			w.Redial(at)
		}
		return err
	})
}

// IDAt returns the ID of the member discovered at an address, or "".
func (w *raftadapter_AddressOverrides) IDAt(address raft.ServerAddress) string {
	w.mu.Lock()
	defer w.mu.Unlock()
	for id, last := range w.moved {
		if last.Actual == address {
			return string(id)
		}
	}
	return ""
}

// Set replaces all overrides, and reports whether they changed.
func (w *raftadapter_AddressOverrides) Set(met map[raft.ServerID]raftadapter_Moved) (news bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	news = !maps.Equal(w.moved, met)
	w.moved = met
	return news
}

// discoverAddresses asks all known nodes for their IDs and addresses, and overrides the configured
// addresses that differ.
func (n *Node) discoverAddresses(ctx context.Context, i *instance) {
	addresses := n.knownAPIAddresses(i)
	answers := make(chan raft.Server, len(addresses))
	for _, address := range addresses {
		go func() {
			status, err := n.quickStatusOf(ctx, address)
			if err != nil || status.ClusterId != n.ClusterID() {
				answers <- raft.Server{}
				return
			}
			answers <- raft.Server{ID: raft.ServerID(status.NodeId), Address: raft.ServerAddress(status.Advertised)}
		}()
	}
	servers, _ := i.members()
	met := map[raft.ServerID]raftadapter_Moved{}
	for range addresses {
		one := <-answers
		listed, known := member(servers, string(one.ID))
		if known && string(one.ID) != n.cfg.NodeID && one.Address != "" && one.Address != listed.Address {
			met[one.ID] = raftadapter_Moved{listed.Address, one.Address}
		}
	}
	if i.addresses.Set(met) {
		for id, last := range met {
			n.logger.Info("member is at a different address than configured", "member", id, "listed", last.Configured, "at", last.Actual)
		}
	}
}

// CheckResponder rejects a response from a node other than the one that was called. That node has
// taken over the address, and its vote or its copy of the log would count twice.
func raftadapter_CheckResponder(asked raft.ServerID, at raft.ServerAddress, answer raft.RPCHeader) error {
	if len(answer.ID) == 0 || string(answer.ID) == string(asked) {
		return nil
	}
	return fmt.Errorf("cluster: %s is now node %s, not %s", at, answer.ID, asked)
}
