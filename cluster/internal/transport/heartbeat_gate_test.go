package transport

import (
	"errors"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/fanfold/fanfold/cluster/internal/logstore"
)

// A leader hears of a newer term by a heartbeat, and then gets a proposal.
func TestHeartbeatGate_DeposedLeaderAppendsNothingUnderTheNewTerm(t *testing.T) {
	gate := new(HeartbeatGate)
	transport := gate.Guard(NewRaft(listen(t, ""), hclog.NewNullLogger()))
	conf := raft.DefaultConfig()
	conf.LocalID, conf.Logger = "old", hclog.NewNullLogger()
	conf.HeartbeatTimeout, conf.ElectionTimeout, conf.LeaderLeaseTimeout = 200*time.Millisecond, 200*time.Millisecond, 200*time.Millisecond
	logs, snapshots := raft.NewInmemStore(), raft.NewInmemSnapshotStore()
	stable := gatedTerms{raft.NewInmemStore(), gate}
	members := raft.Configuration{Servers: []raft.Server{{ID: conf.LocalID, Address: transport.LocalAddr()}}}
	if err := raft.BootstrapCluster(conf, logs, stable, snapshots, transport, members); err != nil {
		t.Fatal(err)
	}
	r, err := raft.NewRaft(conf, &raft.MockFSM{}, logs, stable, snapshots, transport)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = r.Shutdown().Error() }()
	gate.mu.Lock()
	gate.Follows = func(term uint64) bool { return r.State() == raft.Follower && r.CurrentTerm() == term }
	gate.mu.Unlock()
	<-r.LeaderCh()
	if err := r.Barrier(0).Error(); err != nil {
		t.Fatal(err)
	}

	successor := NewRaft(listen(t, ""), hclog.NewNullLogger())
	defer Close(successor)
	term := r.CurrentTerm() + 1
	heartbeat := &raft.AppendEntriesRequest{Term: term,
		ProtocolVersion: conf.ProtocolVersion, ID: []byte("new"), Addr: []byte(successor.LocalAddr())}
	var reply raft.AppendEntriesResponse
	if err := successor.AppendEntries(conf.LocalID, transport.LocalAddr(), heartbeat, &reply); err != nil || !reply.Success {
		t.Fatalf("heartbeat: %v, %+v", err, reply)
	}
	proposed := r.Apply([]byte("late"), 0).Error()

	for index := uint64(1); ; index++ {
		var entry raft.Log
		if errors.Is(logs.GetLog(index, &entry), raft.ErrLogNotFound) {
			break
		}
		if entry.Term == term {
			t.Errorf("entry %d has term %d, which another node leads (the proposal returned %v)", index, term, proposed)
		}
	}
}

func TestHeartbeatGate_OnlyTheCurrentTermOfAFollowerBypassesTheMainLoop(t *testing.T) {
	for _, test := range []struct {
		name              string
		stored, heartbeat uint64
		follower, direct  bool
	}{
		{"current term", 7, 7, true, true},
		{"newer term", 7, 8, true, false},
		{"candidate", 7, 7, false, false},
		{"a newer term is being written", 8, 7, true, false},
	} {
		gate := &HeartbeatGate{Follows: func(term uint64) bool { return test.follower && term == 7 }}
		if err := (gatedTerms{raft.NewInmemStore(), gate}).SetUint64([]byte(logstore.TermKey), test.stored); err != nil {
			t.Fatal(err)
		}
		handled := false
		rpc := raft.RPC{Command: &raft.AppendEntriesRequest{Term: test.heartbeat}}
		if direct := gate.handleDirectly(rpc, func(raft.RPC) { handled = true }); direct != test.direct || handled != test.direct {
			t.Errorf("%s: direct %v, handled %v", test.name, direct, handled)
		}
	}
}
