package cluster

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

func (n *testNode) member(id string) NodeStatus {
	for _, node := range n.Status().Nodes {
		if node.ID == id {
			return node
		}
	}
	return NodeStatus{}
}

func TestStatus_EveryNodeKnowsHowFarTheOthersAre(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, "n1", "n2", "n3")
		leader, others := w.three()
		_, index := w.submit(leader)
		w.caughtUp(index, others...)
		follower, last := w.nodes[others[0]], others[1]
		w.until("it is known", func() bool { return follower.member(last).AppliedIndex >= index })
		if node := follower.member(last); !node.Reachable || node.Behind != 0 {
			t.Errorf("%+v", node)
		}
		w.stop(last)
		w.until("its silence is known", func() bool {
			return follower.member(last) == NodeStatus{
				ID: last, RaftAddress: last + ":1", APIAddress: last + ":2", Voter: true}
		})
	})
}

func TestStatus_ANodeThatLagsIsBehind(t *testing.T) {
	n := &peerStatuses{}
	for id, before := range map[string]int64{"n2": 40, "n3": -2} {
		n.put(peerStatus{id: id, lead: before, at: time.Now()})
	}
	if first := n.maxLead(); first != 40 {
		t.Errorf("the first is %d entries before this node", first)
	}
}

func TestNoLeader_SaysHowManyAnswer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, "n1", "n2", "n3")
		leader, others := w.three()
		w.stop(leader.id)
		w.stop(others[1])
		left := w.nodes[others[0]]
		w.until("it knows that it is alone", func() bool {
			s := left.Status()
			reached, _ := s.Quorum()
			return reached == 1 && s.LeaderID == "" // it may have led for a moment
		})
		_, err := left.client(others[0]+":2").CancelJob(t.Context(), &apiv1.CancelJobRequest{Id: "x"})
		if err == nil || !strings.Contains(err.Error(), "no leader: 1 of 3 nodes is reachable, and a quorum needs 2") {
			t.Error(err)
		}
	})
}
