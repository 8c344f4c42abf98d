package cluster

import (
	"errors"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/hashicorp/raft"

	"github.com/fanfold/fanfold/engine"
	"github.com/fanfold/fanfold/fsm"
)

func TestLog_AnErrorOfRaftIsToldAsWhatItIs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ids := []string{"n1", "n2", "n3"}
		w := newWorld(t, ids...)
		for _, id := range ids {
			w.start(id)
		}
		leader := w.leader(ids...).instance.Load()
		nobody := func() raft.Future { return leader.raft.LeadershipTransferToServer("n9", "n9:1/n9:2") }
		if err := leader.log.wait(w.ctx, nobody); err == nil || errors.Is(err, engine.ErrNotLeader) || !strings.Contains(err.Error(), "cannot find") {
			t.Errorf("leadership for a node that there is not: %v", err)
		}
		follower := w.nodes[w.others(w.leader(ids...), ids...)[0]].instance.Load()
		if err := follower.log.wait(w.ctx, func() raft.Future { return follower.raft.Barrier(0) }); !errors.Is(err, engine.ErrNotLeader) {
			t.Errorf("a follower: %v", err)
		}
	})
}

func TestLog_AChangeThatLosesItsLeaderIsUnknown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, "n1", "n2", "n3")
		leader, others := w.three()
		w.isolate(leader.id)
		i := leader.instance.Load()
		err := i.log.change(w.ctx, func() raft.Future { return i.raft.RemoveServer(raft.ServerID(others[0]), 0, 0) })
		if !errors.Is(err, engine.ErrOutcomeUnknown) || errors.Is(err, engine.ErrNotLeader) {
			t.Errorf("the leader was cut off while it removed a node: %v", err)
		}
	})
}

// Raft abandons proposals when it shuts down. An isolated leader, which cannot commit one,
// simulates that.
func TestLog_AFutureEndsWithItsLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, "n1", "n2", "n3")
		leader, _ := w.three()
		w.isolate(leader.id)
		future, ended := leader.instance.Load().raft.Apply(nil, 0), make(chan struct{})
		endWith(future, ended)
		close(ended)
		if err := future.Error(); !errors.Is(err, raft.ErrRaftShutdown) {
			t.Errorf("it ended with %v", err)
		}
	})
}

// A leadership check on a stopping node must not block forever, although Raft may accept the call
// and never process it.
func TestLog_NobodyWaitsForRaftThatHasStopped(t *testing.T) {
	synctest.Test(t, func(t *testing.T) { // fails if a goroutine remains
		w := newWorld(t, "n1")
		w.start("n1")
		i := w.leader("n1").instance.Load()
		if err := w.stop("n1"); err != nil {
			t.Fatal(err)
		}
		for range 40 { // Raft accepts about half of them
			if err := i.log.wait(w.ctx, i.raft.VerifyLeader); !errors.Is(err, engine.ErrNotLeader) {
				t.Fatalf("it has stopped, and says %v", err)
			}
		}
	})
}

// An isolated leader promptly reports an unknown outcome. A follower reports a definite failure,
// and does not touch its log.
func TestLog_OutcomesAreNamedTruthfully(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ids := []string{"n1", "n2", "n3"}
		w := newWorld(t, ids...)
		for _, id := range ids {
			w.start(id)
		}
		leader := w.leader(ids...)
		propose := func(n *testNode) error {
			data, err := fsm.EncodeEntry(1, nil)
			if err != nil {
				t.Fatal(err)
			}
			done := make(chan error, 1)
			n.instance.Load().log.Propose(data, func(_ *fsm.Result, err error) { done <- err })
			return <-done
		}
		other := w.nodes[w.others(leader, ids...)[0]]
		before := other.Status().LastLogIndex
		if err := propose(other); !errors.Is(err, engine.ErrNotLeader) {
			t.Errorf("a follower: %v", err)
		}
		if after := other.Status().LastLogIndex; after != before {
			t.Error("a refused entry is in the log")
		}
		if err := propose(leader); err != nil {
			t.Errorf("the leader: %v", err)
		}
		w.isolate(leader.id)
		if err := propose(leader); !errors.Is(err, engine.ErrOutcomeUnknown) {
			t.Errorf("a leader that is cut off: %v", err)
		}
		if _, ok := leader.Leading(); ok {
			synctest.Wait()
			if _, ok := leader.Leading(); ok {
				t.Error("it still claims to lead")
			}
		}
	})
}
