package cluster

import (
	"fmt"
	"io"
	"sync"

	"github.com/hashicorp/raft"

	"github.com/fanfold/fanfold/cluster/internal/transport"
)

// wrapTransport wraps a transport in a serialTransport for this instance.
func (i *instance) wrapTransport(t raft.Transport) (raft.Transport, error) {
	preVote, ok := t.(raft.WithPreVote)
	if !ok {
		return nil, fmt.Errorf("cluster: the Raft transport %T does not support pre-votes", t)
	}
	return &serialTransport{Transport: t, preVote: preVote, written: i.store.Written, catchUps: i.catchUps, rounds: i.rounds, addresses: &i.addresses, stillCandidate: i.stillCandidate, awaitFollower: i.awaitFollower}, nil
}

// serialTransport disables pipelining for any transport, as transport.NewRaft does for its own. It
// also applies address overrides, and tells the instance which followers have responded and how
// much of the log they have.
type serialTransport struct {
	raft.Transport
	preVote        raft.WithPreVote
	written        func(committed uint64) uint64
	catchUps       *replica_CatchUps
	rounds         *raftadapter_Rounds
	addresses      *raftadapter_AddressOverrides
	stillCandidate func(term uint64) bool
	awaitFollower  func(id raft.ServerID, term uint64)
}

func (t *serialTransport) RequestVote(id raft.ServerID, target raft.ServerAddress, args *raft.RequestVoteRequest, resp *raft.RequestVoteResponse) error {
	return t.addresses.CallVerified(id, target, &resp.RPCHeader, func(at raft.ServerAddress) error { return t.Transport.RequestVote(id, at, args, resp) })
}

// RequestPreVote retries a voter that refuses, because the voter's heartbeat timeout may expire a
// moment later (see election.go). A pre-vote changes no state.
func (t *serialTransport) RequestPreVote(id raft.ServerID, target raft.ServerAddress, args *raft.RequestPreVoteRequest, resp *raft.RequestPreVoteResponse) error {
	for asked := 1; ; asked++ {
		err := t.addresses.CallVerified(id, target, &resp.RPCHeader, func(at raft.ServerAddress) error { return t.preVote.RequestPreVote(id, at, args, resp) })
		// A voter without a leader responds with the requested term or a later one, and that
		// refusal is final.
		if err != nil || resp.Granted || resp.Term >= args.Term || asked == maxPreVoteAttempts || !t.stillCandidate(args.Term) {
			return err
		}
	}
}

func (t *serialTransport) TimeoutNow(id raft.ServerID, target raft.ServerAddress, args *raft.TimeoutNowRequest, resp *raft.TimeoutNowResponse) error {
	return t.addresses.Call(id, target, func(at raft.ServerAddress) error { return t.Transport.TimeoutNow(id, at, args, resp) })
}

// AppendEntries caps the commit index that it sends at what is on this node's own disk.
func (t *serialTransport) AppendEntries(id raft.ServerID, target raft.ServerAddress, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	// Write only when necessary: a heartbeat's request has no commit index, and may still be read
	// concurrently.
	if written := t.written(args.LeaderCommitIndex); written < args.LeaderCommitIndex {
		args.LeaderCommitIndex = written
	}
	round := t.rounds.Current()
	err := t.addresses.CallVerified(id, target, &resp.RPCHeader, func(at raft.ServerAddress) error { return t.Transport.AppendEntries(id, at, args, resp) })
	if err != nil && args.PrevLogEntry > 0 {
		t.awaitFollower(id, args.Term)
	}
	if err == nil && resp.Term == args.Term {
		t.rounds.Record(id, raftadapter_Ack{args.Term, round})
	}
	if err == nil && resp.Success && args.PrevLogEntry > 0 { // a heartbeat has no log position
		t.catchUps.Reached(id, args.PrevLogEntry+uint64(len(args.Entries)), args.LeaderCommitIndex)
	}
	return err
}

func (t *serialTransport) InstallSnapshot(id raft.ServerID, target raft.ServerAddress, args *raft.InstallSnapshotRequest, resp *raft.InstallSnapshotResponse, data io.Reader) error {
	err := t.addresses.Call(id, target, func(at raft.ServerAddress) error { return t.Transport.InstallSnapshot(id, at, args, resp, data) })
	if err == nil && resp.Success {
		t.catchUps.Begin(id, args.LastLogIndex)
	}
	return err
}

func (t *serialTransport) AppendEntriesPipeline(raft.ServerID, raft.ServerAddress) (raft.AppendPipeline, error) {
	return nil, raft.ErrPipelineReplicationNotSupported
}

func (t *serialTransport) Close() error { return transport.Close(t.Transport) }

// Reachability tracks which followers did not answer the leader's last heartbeat.
type raftadapter_Reachability struct {
	mu   sync.Mutex
	lost map[raft.ServerID]bool
}

// ObservePeers starts tracking the followers of a Raft instance. Raft calls the filter in its own
// goroutines, and no channel is involved, so nothing can block Raft.
func raftadapter_ObservePeers(r *raft.Raft) *raftadapter_Reachability {
	p := &raftadapter_Reachability{lost: map[raft.ServerID]bool{}}
	r.RegisterObserver(raft.NewObserver(nil, false, func(o *raft.Observation) bool {
		p.mu.Lock()
		defer p.mu.Unlock()
		switch seen := o.Data.(type) {
		case raft.FailedHeartbeatObservation:
			p.lost[seen.PeerID] = true
		case raft.ResumedHeartbeatObservation:
			delete(p.lost, seen.PeerID)
		case raft.PeerObservation:
			delete(p.lost, seen.Peer.ID)
		}
		return false
	}))
	return p
}

// Reachable reports false if the last heartbeat to a follower failed.
func (p *raftadapter_Reachability) Reachable(id raft.ServerID) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return !p.lost[id]
}
