package cluster

import (
	"slices"

	"github.com/hashicorp/raft"
)

// admitCandidate lets this node vote for a candidate that became a voter while this node was away. It
// sees each call before Raft's main loop does.
//
// Raft rejects a candidate that is no voter in the receiver's configuration, to keep removed nodes from
// disturbing the cluster. But that configuration may be the outdated one. A new member and a returning
// one then never elect a leader, although they are a majority. Safety does not need the check, since
// a candidate counts votes by its own configuration. So a candidate whose log is ahead passes under the
// ID of a known voter. Raft uses the ID for nothing else, and records the vote by address.
func (i *instance) admitCandidate(rpc raft.RPC) {
	switch q := rpc.Command.(type) {
	case *raft.RequestPreVoteRequest:
		q.ID = i.candidateID(q.ID, q.LastLogIndex, q.LastLogTerm)
	case *raft.RequestVoteRequest:
		q.ID = i.candidateID(q.ID, q.LastLogIndex, q.LastLogTerm)
	}
}

// candidateID returns the ID under which Raft sees a candidate whose log ends at an index and term.
func (i *instance) candidateID(id []byte, index, term uint64) []byte {
	if !i.started.Load() || i.node.ClusterID() == "" { // a node without a cluster has not been away
		return id
	}
	servers := i.raft.GetConfiguration().Configuration().Servers
	if s, known := member(servers, string(id)); known && s.Suffrage == raft.Voter {
		return id
	}
	ownTerm := i.lastEntryTerm()
	ahead := term > ownTerm || (term == ownTerm && index > i.raft.LastIndex())
	voter := slices.IndexFunc(servers, func(s raft.Server) bool { return s.Suffrage == raft.Voter })
	if !ahead || voter < 0 {
		return id
	}
	return []byte(servers[voter].ID)
}
