package raftadapter

import (
	"fmt"
	"maps"
	"sync"

	"github.com/hashicorp/raft"
)

// AddressOverrides holds the actual addresses of members whose configured addresses are stale. If
// all nodes restart with new addresses, the configuration is useless, and only a leader can change
// it. So Raft calls members at the addresses where they were discovered, until a leader is elected
// and updates the configuration.
type AddressOverrides struct {
	Redial func(raft.ServerAddress) // closes the connections to an address

	mu    sync.Mutex
	moved map[raft.ServerID]Moved
}

// Moved is the configured and the actual address of a member.
type Moved struct{ Configured, Actual raft.ServerAddress }

// Call calls a member at its discovered address, or else at the configured one. It forgets a
// discovered address at which the call fails.
func (w *AddressOverrides) Call(id raft.ServerID, configured raft.ServerAddress, call func(at raft.ServerAddress) error) error {
	w.mu.Lock()
	last, at := w.moved[id], configured
	w.mu.Unlock()
	if last.Configured == configured && last.Actual != "" {
		at = last.Actual
	}
	err := call(at)
	if err != nil && at != configured {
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
func (w *AddressOverrides) CallVerified(id raft.ServerID, configured raft.ServerAddress, answer *raft.RPCHeader,
	call func(at raft.ServerAddress) error) error {
	return w.Call(id, configured, func(at raft.ServerAddress) error {
		if err := call(at); err != nil {
			return err
		}
		err := CheckResponder(id, at, *answer)
		if err != nil && w.IDAt(at) != string(answer.ID) { // otherwise the address is correct for the responder
			w.Redial(at)
		}
		return err
	})
}

// IDAt returns the ID of the member discovered at an address, or "".
func (w *AddressOverrides) IDAt(address raft.ServerAddress) string {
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
func (w *AddressOverrides) Set(moved map[raft.ServerID]Moved) (changed bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	changed = !maps.Equal(w.moved, moved)
	w.moved = moved
	return changed
}

// CheckResponder rejects a response from a node other than the one that was called. That node has
// taken over the address, and its vote or its copy of the log would count twice.
func CheckResponder(asked raft.ServerID, at raft.ServerAddress, answer raft.RPCHeader) error {
	if len(answer.ID) == 0 || string(answer.ID) == string(asked) {
		return nil
	}
	return fmt.Errorf("cluster: %s is now node %s, not %s", at, answer.ID, asked)
}
