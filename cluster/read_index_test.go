package cluster

import (
	"context"
	"errors"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/fanfold/fanfold/cluster/internal/raftadapter"
	"github.com/fanfold/fanfold/engine"
)

// delayingNet delays messages to one node: the responses that others have already given to its
// heartbeats, and their calls.
type delayingNet struct {
	to raft.ServerAddress

	mu      sync.Mutex
	waiting int
	answers chan struct{} // closed to release them; nil if nothing is delayed
	calls   chan struct{}
}

func (l *delayingNet) isTo(address raft.ServerAddress) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return address == l.to
}

func (l *delayingNet) hold() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.waiting, l.answers, l.calls = 0, make(chan struct{}), make(chan struct{})
}

func (l *delayingNet) release(which *chan struct{}) {
	l.mu.Lock()
	defer l.mu.Unlock()
	close(*which)
	*which = nil
}

func (l *delayingNet) pass(which *chan struct{}) {
	l.mu.Lock()
	held := *which
	if held != nil && which == &l.answers {
		l.waiting++
	}
	l.mu.Unlock()
	if held != nil {
		<-held
	}
}

func (l *delayingNet) held() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.waiting
}

type delayingTransport struct {
	*raft.InmemTransport
	net *delayingNet
}

func (t delayingTransport) AppendEntries(id raft.ServerID, to raft.ServerAddress, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	if t.net.isTo(to) {
		t.net.pass(&t.net.calls)
	}
	err := t.InmemTransport.AppendEntries(id, to, args, resp)
	if t.net.isTo(t.LocalAddr()) {
		t.net.pass(&t.net.answers)
	}
	return err
}

func (t delayingTransport) RequestVote(id raft.ServerID, to raft.ServerAddress, args *raft.RequestVoteRequest, resp *raft.RequestVoteResponse) error {
	if to == t.net.to {
		t.net.pass(&t.net.calls)
	}
	return t.InmemTransport.RequestVote(id, to, args, resp)
}

// A leader receives heartbeat responses that predate the next leader's election. The test uses a
// leadership transfer, so that everything happens within the old leader's lease. A host that slept
// for any length of time sees the same.
func TestVerifyLeader_IgnoresRepliesToEarlierRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ids := []string{"n1", "n2", "n3"}
		w := newWorld(t, ids...)
		late := &delayingNet{}
		for _, id := range ids {
			w.start(id, func(c *Config) {
				c.RaftTransport = func() (raft.Transport, error) {
					return delayingTransport{w.transport(id).(*raft.InmemTransport), late}, nil
				}
			})
		}
		old := w.leader(ids...)
		_, index := w.submit(old)
		w.caughtUp(index, ids...)
		late.mu.Lock()
		late.to = w.address(old.id)
		late.mu.Unlock()
		time.Sleep(time.Second)

		late.hold()
		for late.held() < 2 {
			time.Sleep(time.Millisecond)
			synctest.Wait()
		}
		began := time.Now()
		next := w.nodes[map[string]string{"n1": "n2", "n2": "n3", "n3": "n1"}[old.id]]
		raftOf := func(n *testNode) *raft.Raft { return n.instance.Load().raft }
		raftOf(old).LeadershipTransferToServer(raft.ServerID(next.id), w.address(next.id))
		for raftOf(next).State() != raft.Leader {
			time.Sleep(time.Millisecond)
			synctest.Wait()
		}
		w.submit(w.leader(next.id))
		if raftOf(old).State() != raft.Leader {
			t.Fatalf("after %v the old leader knows already: the test does not test", time.Since(began))
		}

		answer := make(chan error, 1)
		go func() { answer <- old.instance.Load().log.VerifyLeader(w.ctx) }()
		synctest.Wait()
		late.release(&late.answers)
		synctest.Wait()
		late.release(&late.calls)
		if err := <-answer; !errors.Is(err, engine.ErrNotLeader) {
			t.Errorf("a leader that was deposed before it was asked confirms itself: %v", err)
		}
	})
}

func TestVerifyLeader_ContactsPeersWithoutWritingToTheLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, "n1", "n2", "n3")
		leader, _ := w.three()
		log := leader.instance.Load().log
		before, began := leader.Status().LastLogIndex, time.Now()
		for range 100 {
			if err := log.VerifyLeader(w.ctx); err != nil {
				t.Fatal(err)
			}
		}
		if after := leader.Status().LastLogIndex; after != before {
			t.Errorf("a hundred checks wrote %d entries", after-before)
		}
		if took := time.Since(began); took > time.Millisecond {
			t.Errorf("a hundred checks waited %v for heartbeats that were due anyway", took)
		}
		w.isolate(leader.id)
		ctx, cancel := context.WithTimeout(w.ctx, time.Minute)
		defer cancel()
		if err := log.VerifyLeader(ctx); !errors.Is(err, engine.ErrNotLeader) {
			t.Errorf("cut off: %v", err)
		}
		if leader.instance.Load().raft.State() == raft.Leader {
			t.Error("it still leads")
		}
	})
}

func TestRounds_OnlyVotersCount(t *testing.T) {
	r := raftadapter.NewRounds()
	servers := []raft.Server{{ID: "n1"}, {ID: "n2"}, {ID: "n3"}, {ID: "n4", Suffrage: raft.Nonvoter}}
	since := raftadapter.Ack{Term: 3, Round: r.Begin()}
	confirmed := func() bool { yes, _ := r.Confirm("n1", servers, since); return yes }
	r.Record("n4", raftadapter.Ack{Term: 3, Round: since.Round})
	r.Record("n2", raftadapter.Ack{Term: 3, Round: since.Round - 1})
	r.Record("n3", raftadapter.Ack{Term: 2, Round: since.Round + 1})
	if confirmed() {
		t.Error("confirmed by one that has no vote, an older answer, and one of an older term")
	}
	r.Record("n2", raftadapter.Ack{Term: 3, Round: since.Round})
	if !confirmed() {
		t.Error("two of three voters do not confirm")
	}
	if yes, _ := r.Confirm("n1", servers[:1], raftadapter.Ack{Term: 3, Round: r.Begin()}); !yes {
		t.Error("the only voter does not confirm itself")
	}
}
