package cluster

import (
	"context"
	"fmt"
	"maps"
	"sync"

	"github.com/hashicorp/raft"
)

// whereabouts are the addresses of members that are not where the cluster's list has them. After a restart of all nodes with new addresses the
// list leads nowhere, and only a leader can change it: so Raft speaks to them where they were met, until one is elected, and they are listed anew.
type whereabouts struct {
	redial func(raft.ServerAddress) // closes the connections to an address

	mu  sync.Mutex
	met map[raft.ServerID]encounter
}

type encounter struct{ listed, at raft.ServerAddress }

// call speaks to a member where it was met last, or else where it is listed. A place where it does not answer is forgotten.
func (w *whereabouts) call(id raft.ServerID, listed raft.ServerAddress, call func(at raft.ServerAddress) error) error {
	w.mu.Lock()
	last, at := w.met[id], listed
	w.mu.Unlock()
	if last.listed == listed && last.at != "" {
		at = last.at
	}
	err := call(at)
	if err != nil && at != listed {
		w.mu.Lock()
		if w.met[id] == last {
			delete(w.met, id)
		}
		w.mu.Unlock()
	}
	return err
}

// ask is call for a question that only the member itself may answer. answer is the header of what call gets.
func (w *whereabouts) ask(id raft.ServerID, listed raft.ServerAddress, answer *raft.RPCHeader, call func(at raft.ServerAddress) error) error {
	return w.call(id, listed, func(at raft.ServerAddress) error {
		if err := call(at); err != nil {
			return err
		}
		err := another(id, at, *answer)
		if err != nil && w.who(at) != string(answer.ID) { // else the address is right for that node
			w.redial(at)
		}
		return err
	})
}

// who was met at an address; "" when nobody was.
func (w *whereabouts) who(address raft.ServerAddress) string {
	w.mu.Lock()
	defer w.mu.Unlock()
	for id, last := range w.met {
		if last.at == address {
			return string(id)
		}
	}
	return ""
}

// set replaces what is known, and reports whether it was something else.
func (w *whereabouts) set(met map[raft.ServerID]encounter) (news bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	news = !maps.Equal(w.met, met)
	w.met = met
	return news
}

// lookAround asks all nodes that this one has heard of who they are, and where.
func (n *Node) lookAround(ctx context.Context, i *instance) {
	addresses := n.acquaintances(i)
	answers := make(chan raft.Server, len(addresses))
	for _, address := range addresses {
		go func() {
			status, err := n.askBriefly(ctx, address)
			if err != nil || status.ClusterId != n.ClusterID() {
				answers <- raft.Server{}
				return
			}
			answers <- raft.Server{ID: raft.ServerID(status.NodeId), Address: raft.ServerAddress(status.Advertised)}
		}()
	}
	servers, _ := i.members()
	met := map[raft.ServerID]encounter{}
	for range addresses {
		one := <-answers
		listed, known := member(servers, string(one.ID))
		if known && string(one.ID) != n.cfg.NodeID && one.Address != "" && one.Address != listed.Address {
			met[one.ID] = encounter{listed.Address, one.Address}
		}
	}
	if i.met.set(met) {
		for id, last := range met {
			n.logger.Info("member is at a different address than configured", "member", id, "listed", last.listed, "at", last.at)
		}
	}
}

// another refuses the answer of a node that is not the one that was asked: it has come to use that one's address, and its vote, or what it has of
// the log, would count twice.
func another(asked raft.ServerID, at raft.ServerAddress, answer raft.RPCHeader) error {
	if len(answer.ID) == 0 || string(answer.ID) == string(asked) {
		return nil
	}
	return fmt.Errorf("cluster: %s is now node %s, not %s", at, answer.ID, asked)
}
