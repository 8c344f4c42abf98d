package cluster

import (
	"fmt"
	"io"
	"sync"

	"github.com/hashicorp/raft"

	"github.com/fanfold/fanfold/cluster/internal/transport"
)

// oneCallPerPeer makes any transport what transport.NewRaft is: no pipelining. It tells the instance what followers have, and that they have answered.
func (i *instance) oneCallPerPeer(t raft.Transport) (raft.Transport, error) {
	preVote, ok := t.(raft.WithPreVote)
	if !ok {
		return nil, fmt.Errorf("cluster: the Raft transport %T does not support pre-votes", t)
	}
	return &serialTransport{Transport: t, preVote: preVote, written: i.store.Written, lagging: i.lagging, answers: i.rounds, met: &i.met, standsOn: i.standsOn, absent: i.awaitAbsent}, nil
}

type serialTransport struct {
	raft.Transport
	preVote  raft.WithPreVote
	written  func(committed uint64) uint64
	lagging  *catchUps
	answers  *rounds
	met      *whereabouts
	standsOn func(term uint64) bool
	absent   func(id raft.ServerID, term uint64)
}

func (t *serialTransport) RequestVote(id raft.ServerID, target raft.ServerAddress, args *raft.RequestVoteRequest, resp *raft.RequestVoteResponse) error {
	return t.met.ask(id, target, &resp.RPCHeader, func(at raft.ServerAddress) error { return t.Transport.RequestVote(id, at, args, resp) })
}

// RequestPreVote asks again who refuses: it may miss the leader a moment later (silence.go). A pre-vote changes nothing.
func (t *serialTransport) RequestPreVote(id raft.ServerID, target raft.ServerAddress, args *raft.RequestPreVoteRequest, resp *raft.RequestPreVoteResponse) error {
	for asked := 1; ; asked++ {
		err := t.met.ask(id, target, &resp.RPCHeader, func(at raft.ServerAddress) error { return t.preVote.RequestPreVote(id, at, args, resp) })
		// Who has no leader any more answers with the term that was asked for, or a later one: that refusal stands.
		if err != nil || resp.Granted || resp.Term >= args.Term || asked == canvasses || !t.standsOn(args.Term) {
			return err
		}
	}
}

func (t *serialTransport) TimeoutNow(id raft.ServerID, target raft.ServerAddress, args *raft.TimeoutNowRequest, resp *raft.TimeoutNowResponse) error {
	return t.met.call(id, target, func(at raft.ServerAddress) error { return t.Transport.TimeoutNow(id, at, args, resp) })
}

// AppendEntries tells a follower to apply what is committed on this node's disk, too.
func (t *serialTransport) AppendEntries(id raft.ServerID, target raft.ServerAddress, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	if written := t.written(args.LeaderCommitIndex); written < args.LeaderCommitIndex { // a heartbeat's request, which has none, may still be read
		args.LeaderCommitIndex = written
	}
	round := t.answers.current()
	err := t.met.ask(id, target, &resp.RPCHeader, func(at raft.ServerAddress) error { return t.Transport.AppendEntries(id, at, args, resp) })
	if err != nil && args.PrevLogEntry > 0 {
		t.absent(id, args.Term)
	}
	if err == nil && resp.Term == args.Term {
		t.answers.answered(id, answer{args.Term, round})
	}
	if err == nil && resp.Success && args.PrevLogEntry > 0 { // a heartbeat has no place in the log
		t.lagging.reached(id, args.PrevLogEntry+uint64(len(args.Entries)), args.LeaderCommitIndex)
	}
	return err
}

func (t *serialTransport) InstallSnapshot(id raft.ServerID, target raft.ServerAddress, args *raft.InstallSnapshotRequest, resp *raft.InstallSnapshotResponse, data io.Reader) error {
	err := t.met.call(id, target, func(at raft.ServerAddress) error { return t.Transport.InstallSnapshot(id, at, args, resp, data) })
	if err == nil && resp.Success {
		t.lagging.begin(id, args.LastLogIndex)
	}
	return err
}

func (t *serialTransport) AppendEntriesPipeline(raft.ServerID, raft.ServerAddress) (raft.AppendPipeline, error) {
	return nil, raft.ErrPipelineReplicationNotSupported
}

func (t *serialTransport) Close() error { return transport.Close(t.Transport) }

// reachability is what a leader knows of its followers: who did not answer the last heartbeat.
type reachability struct {
	mu   sync.Mutex
	lost map[raft.ServerID]bool
}

// observePeers follows a Raft instance. Raft calls the filter in its own goroutines; no channel is
// involved, so nothing can block Raft.
func observePeers(r *raft.Raft) *reachability {
	p := &reachability{lost: map[raft.ServerID]bool{}}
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

func (p *reachability) reachable(id raft.ServerID) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return !p.lost[id]
}
