package cluster

import (
	"fmt"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/fanfold/fanfold/cluster/internal/logstore"
	"github.com/fanfold/fanfold/cluster/internal/raftadapter"
	"github.com/fanfold/fanfold/cluster/internal/replica"
	"github.com/fanfold/fanfold/cluster/internal/transport"
)

// wrapTransport wraps a transport in a serialTransport for this instance.
func (i *instance) wrapTransport(t raft.Transport) (raft.Transport, error) {
	preVote, ok := t.(raft.WithPreVote)
	if !ok {
		return nil, fmt.Errorf("cluster: the Raft transport %T does not support pre-votes", t)
	}
	return &serialTransport{
		Transport: t, preVote: preVote, written: i.store.Written, entry: i.store.GetLog, catchUps: i.catchUps, rounds: i.rounds,
		addresses: &i.addresses, stillCandidate: i.stillCandidate, awaitFollower: i.awaitFollower,
		followers: i.followers, term: i.gate.Term, leads: i.leads, self: i.conf.LocalID, transferTimeout: i.conf.ElectionTimeout,
	}, nil
}

// serialTransport disables pipelining for any transport, as transport.NewRaft does for its own. It
// also applies address overrides, and tells the instance which followers have responded and how
// much of the log they have.
//
// Raft builds a leader's requests on goroutines that outlive its term, from values that they read
// at different times. serialTransport corrects or withholds what is then unsafe to send
// (docs/internals/raft.md).
type serialTransport struct {
	raft.Transport
	preVote        raft.WithPreVote
	written        func(committed uint64) uint64
	entry          func(index uint64, into *raft.Log) error
	catchUps       *replica.CatchUps
	rounds         *raftadapter.Rounds
	addresses      *raftadapter.AddressOverrides
	stillCandidate func(term uint64) bool
	awaitFollower  func(id raft.ServerID, term uint64)

	followers       *raftadapter.Reachability
	term            func() uint64
	leads           func() bool
	self            raft.ServerID
	transferTimeout time.Duration

	transfers sync.Map // by follower: a semaphore for InstallSnapshot
}

func (t *serialTransport) RequestVote(id raft.ServerID, target raft.ServerAddress,
	args *raft.RequestVoteRequest, resp *raft.RequestVoteResponse) error {
	return t.addresses.CallVerified(id, target, &resp.RPCHeader, func(at raft.ServerAddress) error {
		return t.Transport.RequestVote(id, at, args, resp)
	})
}

// RequestPreVote retries a voter that refuses, because the voter's heartbeat timeout may expire a
// moment later (see election.go). A pre-vote changes no state.
func (t *serialTransport) RequestPreVote(id raft.ServerID, target raft.ServerAddress,
	args *raft.RequestPreVoteRequest, resp *raft.RequestPreVoteResponse) error {
	for asked := 1; ; asked++ {
		err := t.addresses.CallVerified(id, target, &resp.RPCHeader, func(at raft.ServerAddress) error {
			return t.preVote.RequestPreVote(id, at, args, resp)
		})
		// A voter without a leader responds with the requested term or a later one, and that
		// refusal is final.
		if err != nil || resp.Granted || resp.Term >= args.Term || asked == maxPreVoteAttempts || !t.stillCandidate(args.Term) {
			return err
		}
	}
}

// TimeoutNow makes a node start an election. The request has no term, so one from a former leader
// would depose its successor. Raft rejects all entries until the call returns, even in a later
// term, so it does not wait for a target that hangs.
func (t *serialTransport) TimeoutNow(id raft.ServerID, target raft.ServerAddress,
	args *raft.TimeoutNowRequest, _ *raft.TimeoutNowResponse) error {
	if id != t.self && !t.leads() { // a follower calls itself in watchLeaderExit
		return raft.ErrLeadershipLost
	}
	done := make(chan error, 1)
	go func() {
		done <- t.addresses.Call(id, target, func(at raft.ServerAddress) error {
			return t.Transport.TimeoutNow(id, at, args, new(raft.TimeoutNowResponse))
		})
	}()
	select {
	case err := <-done:
		return err
	case <-time.After(t.transferTimeout):
		return fmt.Errorf("no response in %v", t.transferTimeout)
	}
}

// AppendEntries sends a request only in the term for which it was built. Raft reads it from the log
// entry by entry, and the next leader may have replaced the log in between. The term changes before
// the log does, so a complete request whose term is still current comes from one log.
//
// The commit index is capped at what is on this node's own disk, and at the request's last entry. A
// follower commits up to the end of its own log, which may continue with entries of an older term.
func (t *serialTransport) AppendEntries(id raft.ServerID, target raft.ServerAddress,
	args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	if args.Term != t.term() {
		return raft.ErrLeadershipLost
	}
	if logstore.HasStandIn(args.Entries) {
		return raft.ErrLogNotFound
	}
	committed, last := t.written(args.LeaderCommitIndex), args.PrevLogEntry+uint64(len(args.Entries))
	// Write only when necessary: a heartbeat's request has no commit index, and may still be read
	// concurrently.
	if capped := min(committed, last); capped < args.LeaderCommitIndex {
		args.LeaderCommitIndex = capped
	}
	round := t.rounds.Current()
	err := t.addresses.CallVerified(id, target, &resp.RPCHeader, func(at raft.ServerAddress) error {
		return t.Transport.AppendEntries(id, at, args, resp)
	})
	if last == 0 { // a heartbeat has no log position
		t.followers.Record(id, args.Term, err == nil)
		if err != nil {
			t.catchUps.Lost(id)
		}
	}
	if err != nil && args.PrevLogEntry > 0 {
		t.awaitFollower(id, args.Term)
	}
	if err == nil && resp.Term == args.Term {
		t.rounds.Record(id, raftadapter.Ack{Term: args.Term, Round: round})
	}
	if err == nil && resp.Success && args.PrevLogEntry > 0 {
		t.catchUps.Reached(id, last, committed)
	}
	return err
}

func (t *serialTransport) AppendEntriesPipeline(raft.ServerID, raft.ServerAddress) (raft.AppendPipeline, error) {
	return nil, raft.ErrPipelineReplicationNotSupported
}

func (t *serialTransport) Close() error { return transport.Close(t.Transport) }

// awaitFollower blocks until a follower answers a heartbeat of the given term, or until this node
// stops leading that term or the follower stops being a member.
//
// Each time entries fail to reach a follower, Raft doubles its backoff, up to ten seconds, and a
// successful heartbeat does not reset it. A node that came back would get no entries for that long,
// and the cluster would stall if another node failed meanwhile. So the transport withholds the
// error until the follower is back: Raft counts one failure and retries at once.
func (i *instance) awaitFollower(id raft.ServerID, term uint64) {
	if !i.started.Load() {
		return
	}
	since := raftadapter.Ack{Term: term, Round: i.rounds.Begin()}
	for !i.followers.Reachable(id) && i.raft.State() == raft.Leader && i.raft.CurrentTerm() == term && i.node.isListed(string(id)) {
		back, moved := i.rounds.Confirm("", []raft.Server{{ID: id, Suffrage: raft.Voter}}, since)
		if back {
			return
		}
		select {
		case <-moved:
		case <-time.After(i.conf.HeartbeatTimeout):
		case <-i.down:
			return
		}
	}
}
