package cluster

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fanfold/fanfold/cluster/internal/datadir"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// The new member's state is empty after the power failure, and the returning one has never heard of it.
// Together they are a majority of the voters.
func TestMembership_ANewMemberAndAReturningOneServe(t *testing.T) {
	inWiredWorlds(t, []string{"n1", "n2", "gone"}, func(t *testing.T, w *wiredWorld) {
		w.startAll("n1", "n2", "gone")
		w.stop("n1")
		w.join("n3", w.leader("n2", "gone").id)
		w.remove("gone", "n2", "n3", "gone")
		w.endsRemoved(w.nodes["gone"])
		job, _ := w.submit(w.leader("n2", "n3"))
		w.crash("n3", true, nil)
		w.crash("n2", true, nil)
		// Release 0.5 did not flush the state at a removal.
		if err := w.nodes["n3"].disk.RemoveAll("/data/state"); err != nil {
			t.Fatal(err)
		}

		w.start("n1")
		w.keepRunning("n1")
		w.start("n3", joining("n1:2"))
		w.keepRunning("n1", "n3")
		_, index := w.submit(w.leader("n1", "n3"))
		w.caughtUp(index, "n1")
		if !w.hasJob("n1", job) {
			t.Error("the job is lost")
		}
		w.stop("n3")
		w.keepRunning("n1")
		if w.certs != "" && w.nodes["n1"].isMember(w.ctx, "gone") == nil {
			t.Error("without a leader, n1 accepts a certificate that it knows to be revoked")
		}
	})
}

func TestMembership_OnlyACurrentLeaderIsBelieved(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.start("n1")
		n := w.leader("n1")
		term := n.Status().Term
		for _, test := range []struct {
			leader   string
			term     uint64
			believed bool
		}{
			{leader: "peer", term: term, believed: true},
			{leader: "peer", term: term - 1},
			{leader: "another", term: term + 1},
			{leader: "", term: term + 1},
		} {
			status := &apiv1.ClusterStatusResponse{NodeId: "peer", LeaderId: test.leader, Term: test.term}
			if n.instance.Load().isCurrentLeader(peerReport{ClusterStatusResponse: status}) != test.believed {
				t.Errorf("in term %d: %+v", term, test)
			}
		}
	})
}

func TestMembership_ARemovalStoredByAnEarlierReleaseIsCheckedAgain(t *testing.T) {
	inWiredWorlds(t, []string{"n1", "n2", "gone"}, func(t *testing.T, w *wiredWorld) {
		job, _ := w.submit(w.startAll("n1", "n2", "gone"))
		stopAsRemoved := func(id string) {
			if err := w.nodes[id].changeIdentity(func(id *datadir.Identity) { id.Removed = true }); err != nil {
				t.Fatal(err)
			}
			w.stop(id)
		}
		stopAsRemoved("gone")
		w.remove("gone", "n1", "n2")
		stopAsRemoved("n1")
		stopAsRemoved("n2")

		if leader := w.startAll("n1", "n2"); !w.hasJob(leader.id, job) {
			t.Error("the job is lost")
		}
		w.endsRemoved(w.start("gone"))
		w.keepRunning("n1", "n2")
	})
}

func TestJoin_OneThatCannotFinishBlocksNoOtherChange(t *testing.T) {
	withAndWithoutTLS(t, func(t *testing.T, secure bool) {
		w := newAccessWorld(t, secure, "n1")
		w.start("n1")
		leader := w.leader("n1")
		w.lag("n2")
		stalled := w.start("n2", joining("n1:2"))
		w.until("n2 is a non-voter", func() bool { return leader.isListed("n2") })

		w.start("n3", joining("n1:2"))
		w.settle("n1", "n3")
		ctx, cancel := context.WithTimeout(w.ctx, 5*time.Second)
		defer cancel()
		if err := leader.RemoveNode(ctx, "n2"); err != nil {
			t.Fatal(err)
		}
		w.endsRemoved(stalled)
		if leader.isListed("n2") {
			t.Error("the removed node has joined again")
		}
	})
}

func TestJoin_FinishesAfterARestartWithoutItsSeed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newAccessWorld(t, false, "n1")
		w.start("n1")
		leader := w.leader("n1")
		w.lag("n2")
		w.start("n2", joining("n1:2"))
		w.until("n2 is a non-voter", func() bool { return leader.isListed("n2") })
		if err := w.stop("n2"); err != nil {
			t.Fatal(err)
		}
		w.release("n2")
		w.start("n2", joining("nobody:2"))
		w.settle("n1", "n2")
		if voters := w.voters("n1"); voters != 2 {
			t.Errorf("%d voters", voters)
		}
	})
}
