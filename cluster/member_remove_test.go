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

// three starts three nodes, and returns the leader first.
func (w *world) three() (leader *testNode, others []string) {
	w.t.Helper()
	ids := []string{"n1", "n2", "n3"}
	for _, id := range ids {
		w.start(id)
	}
	leader = w.leader(ids...)
	return leader, w.others(leader, ids...)
}

// refused checks that an error is a refusal with a code, whose message has all of the words.
func refused(t *testing.T, err error, code fsm.Code, words ...string) {
	t.Helper()
	var r *fsm.Refusal
	if !errors.As(err, &r) || r.Code != code {
		t.Errorf("no refusal %s: %v", code, err)
		return
	}
	for _, word := range words {
		if !strings.Contains(r.Message, word) {
			t.Errorf("nothing about %q in: %s", word, r.Message)
		}
	}
}

func TestRemoveNode_WhatWouldStopTheClusterIsRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, "n1", "n2", "n3")
		leader, others := w.three()
		dead, alive := others[0], others[1]
		w.stop(dead)
		refused(t, leader.RemoveNode(w.ctx, alive), fsm.CodeConflict, "1 of 2 voters", "node "+dead+" is unreachable")
		refused(t, leader.RemoveNode(w.ctx, leader.id), fsm.CodeConflict, "1 of 2 voters")
		refused(t, leader.TransferLeadership(w.ctx, dead), fsm.CodeConflict, "node "+dead+" is unreachable")
		w.submit(leader) // it still leads, and has its majority
		if err := leader.RemoveNode(w.ctx, dead); err != nil {
			t.Errorf("the dead node: %v", err)
		}
		_, index := w.submit(leader)
		w.caughtUp(index, alive)
	})
}

// A node whose API answers may still be cut off from the others' Raft.
func TestRemoveNode_WhoIsCutOffDoesNotCount(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, "n1", "n2", "n3")
		leader, others := w.three()
		w.isolate(others[0])
		w.until("the leader misses it", func() bool { return !leader.instance.Load().followers.Reachable(raft.ServerID(others[0])) })
		refused(t, leader.RemoveNode(w.ctx, others[1]), fsm.CodeConflict, "Raft address")
	})
}

func TestRemoveNode_ThreeBecomeOneStepByStep(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, "n1", "n2", "n3")
		leader, others := w.three()
		job, index := w.submit(leader)
		w.caughtUp(index, others...)

		// The leader goes first: it hands over, and the next one removes it.
		if err := leader.RemoveNode(w.ctx, leader.id); !errors.Is(err, engine.ErrNotLeader) {
			t.Fatalf("the leader removes itself: %v", err)
		}
		next := w.leader(others...)
		if err := next.RemoveNode(w.ctx, leader.id); err != nil {
			t.Fatal(err)
		}
		w.endsRemoved(leader)
		last := w.others(next, others...)[0]
		if err := next.RemoveNode(w.ctx, last); err != nil {
			t.Fatal(err)
		}
		w.endsRemoved(w.nodes[last])
		refused(t, next.RemoveNode(w.ctx, next.id), fsm.CodeConflict, "last voter")
		w.submit(next)
		if !w.hasJob(next.id, job) {
			t.Error("the job is lost")
		}

		// A removed node refuses to restart. With an empty disk it joins as a new one.
		var exit *ExitError
		if _, err := w.open(last); !errors.As(err, &exit) || exit.Code != ExitRemoved {
			t.Errorf("it starts again: %v", err)
		}
		delete(w.nodes, last)
		w.start(last, joining(next.id+":2"))
		w.until("it is a voter again", func() bool { return w.voters(next.id) == 2 })
	})
}

// endsRemoved waits until a node has found out that it was removed.
func (w *world) endsRemoved(n *testNode) {
	w.t.Helper()
	w.until(n.id+" has ended", func() bool { return len(n.run) > 0 })
	var exit *ExitError
	if err := <-n.run; !errors.As(err, &exit) || exit.Code != ExitRemoved || !strings.Contains(exit.Reason, "--join") {
		w.t.Errorf("%s ended with %v", n.id, err)
	}
	n.run = nil
	w.stop(n.id)
}
