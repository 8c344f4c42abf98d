package cluster

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/hashicorp/raft"

	"github.com/fanfold/fanfold/cluster/internal/transport"
	"github.com/fanfold/fanfold/engine"
	"github.com/fanfold/fanfold/fsm"
)

// leader returns the running instance if it leads.
func (n *Node) leader() (*instance, error) {
	i := n.instance.Load()
	if i == nil || i.raft.State() != raft.Leader {
		return nil, engine.ErrNotLeader
	}
	return i, nil
}

// members returns Raft's latest configuration and its log index. The index is 0 while the
// configuration is uncommitted and may still be rolled back.
func (i *instance) members() (servers []raft.Server, index uint64) {
	servers = i.raft.GetConfiguration().Configuration().Servers
	index, committed := i.node.replica.Machine().Configuration()
	if len(committed) == 0 || !slices.Equal(raft.DecodeConfiguration(committed).Servers, servers) {
		return servers, 0
	}
	return servers, index
}

// member returns the entry of a node, if it has one.
func member(servers []raft.Server, id string) (raft.Server, bool) {
	at := slices.IndexFunc(servers, func(s raft.Server) bool { return string(s.ID) == id })
	if at < 0 {
		return raft.Server{}, false
	}
	return servers[at], true
}

// unknownNodeError is the error for an ID that is not a member. It lists the members, in case of a
// typo.
func unknownNodeError(servers []raft.Server, id string) error {
	var ids []string
	for _, s := range servers {
		ids = append(ids, string(s.ID))
	}
	return refusal(fsm.CodeNotFound, "the cluster has no node %q: it has %s (see `fanfold cluster status`)", id, strings.Join(ids, ", "))
}

// unavailableReason returns why a member cannot take part in a quorum now, or "" if it can. It
// checks the ID in the response, because another node may have taken over the address.
func (n *Node) unavailableReason(ctx context.Context, i *instance, s raft.Server) string {
	if string(s.ID) == n.cfg.NodeID {
		return ""
	}
	raftAddress, apiAddress := transport.SplitAddress(s.Address)
	status, err := n.quickStatusOf(ctx, apiAddress)
	first, _ := n.logs.FirstIndex()
	switch {
	case err != nil:
		return fmt.Sprintf("node %s is unreachable at %s", s.ID, apiAddress)
	case status.NodeId != string(s.ID):
		return fmt.Sprintf("node %s responds at the address of %s, %s", status.NodeId, s.ID, apiAddress)
	case !i.followers.Reachable(s.ID):
		return fmt.Sprintf("node %s is unreachable at its Raft address %s", s.ID, raftAddress)
	case status.LastLogIndex+1 < first:
		return fmt.Sprintf("node %s is far behind and needs a snapshot", s.ID)
	}
	return ""
}

// checkAvailable probes members concurrently. It returns the available ones, and a reason for each
// of the others.
func (n *Node) checkAvailable(ctx context.Context, i *instance, servers []raft.Server) (available []raft.Server, reasons []string) {
	found := make([]string, len(servers))
	var asked sync.WaitGroup
	for at, s := range servers {
		asked.Go(func() { found[at] = n.unavailableReason(ctx, i, s) })
	}
	asked.Wait()
	for at, s := range servers {
		if found[at] == "" {
			available = append(available, s)
		} else {
			reasons = append(reasons, found[at])
		}
	}
	return available, reasons
}

// lockMembership serializes membership changes.
func (n *Node) lockMembership(ctx context.Context) error {
	select {
	case n.membershipLock <- struct{}{}:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (n *Node) unlockMembership() { <-n.membershipLock }

func refusal(code fsm.Code, format string, args ...any) error {
	return &fsm.Refusal{Code: code, Message: fmt.Sprintf(format, args...)}
}
