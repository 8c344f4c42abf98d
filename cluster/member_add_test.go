package cluster

import (
	"math/rand/v2"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/raft"

	"github.com/fanfold/fanfold/cluster/internal/datadir"
	"github.com/fanfold/fanfold/cluster/internal/raftadapter"
	"github.com/fanfold/fanfold/fsm"
)

func TestAddNode_WhatDoesNotAnswerLeavesNothingBehind(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.start("n1")
		leader := w.leader("n1")
		began := time.Now()
		_, err := leader.AddNode(w.ctx, "n9", "nobody:1", "nobody:2", "")
		refused(t, err, fsm.CodeNotFound, "nobody:2", "nothing was changed", "fanfold server --id n9")
		if took := time.Since(began); took > 10*time.Second {
			t.Errorf("it took %v", took)
		}

		// This one answers, and dies before it has caught up.
		dying := w.start("n2", joining("nobody:2"))
		w.isolate("n2")
		dying.changeIdentity(func(id *datadir.Identity) { id.Cluster, id.Joining = leader.ClusterID(), true })
		added := make(chan error, 1)
		go func() {
			_, err := leader.AddNode(w.ctx, "n2", "n2:1", "n2:2", leader.ClusterID())
			added <- err
		}()
		w.until("it follows", func() bool { return len(leader.Status().Nodes) == 2 })
		w.stop("n2")
		refused(t, <-added, fsm.CodeNotFound, "n2:2", "the node was not added")
		if nodes := leader.Status().Nodes; len(nodes) != 1 {
			t.Errorf("members %v", nodes)
		}
	})
}

// When an operator adds a node, its identity is checked before anything changes.
func TestAddNode_APersonsSlipsAreRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.start("n1")
		leader := w.leader("n1")
		w.start("n2", joining("n1:2"))
		w.until("n2 is a voter", func() bool { return w.voters("n1") == 2 })
		w.start("other") // bootstraps its own cluster
		w.leader("other")
		w.start("idle", joining("nobody:2"))
		add := func(id, raftAddress, apiAddress string) error {
			_, err := leader.AddNode(w.ctx, id, raftAddress, apiAddress, "")
			return err
		}
		refused(t, add("other", "other:1", "other:2"), fsm.CodeConflict, "belongs to cluster", "--join n1:2")
		refused(t, add("ohter", "other:1", "other:2"), fsm.CodeConflict, "is other, not ohter")
		refused(t, add("n3", "n2:1", "n3:2"), fsm.CodeConflict, "node n2 already has the address")
		refused(t, add("n2", "n3:1", "n3:2"), fsm.CodeConflict, "node n2 already exists")
		refused(t, add("idle", "idle:1", "idle:2"), fsm.CodeConflict, "is not trying to join this cluster", "--join n1:2")
		if err := add("n2", "n2:1", "n2:2"); err != nil {
			t.Errorf("a member is added again: %v", err)
		}
		if nodes := leader.Status().Nodes; len(nodes) != 2 {
			t.Errorf("members %v", nodes)
		}
		w.start("n3", joining("n1:2")) // it joins by itself, and AddNode waits for that
		if err := add("n3", "n3:1", "n3:2"); err != nil || w.voters("n1") != 3 {
			t.Errorf("%d voters: %v", w.voters("n1"), err)
		}
	})
}

// A node that was started with the loopback address of its own machine would have the leader talk
// to itself.
func TestAddNode_AnAddressThatIsAnothersFromHereIsRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.start("n1")
		leader := w.leader("n1")
		w.listeners["localhost:2"] = w.listeners["n1:2"]
		_, err := leader.AddNode(w.ctx, "n2", "localhost:1", "localhost:2", leader.ClusterID())
		refused(t, err, fsm.CodeConflict, "that address reaches node n1", "--api-advertise")
		if nodes := leader.Status().Nodes; len(nodes) != 1 {
			t.Errorf("members %v", nodes)
		}
	})
}

// copyOf creates a test node named place with a copy of a node's disk.
func (w *world) copyOf(id, place string) {
	w.t.Helper()
	from := w.nodes[id]
	logs := &killableStore{InmemStore: raft.NewInmemStore()}
	first, _ := from.log.FirstIndex()
	last, _ := from.log.LastIndex()
	for index := first; index <= last; index++ {
		entry := new(raft.Log)
		if err := from.log.GetLog(index, entry); err != nil {
			w.t.Fatal(err)
		}
		logs.StoreLogs([]*raft.Log{entry})
	}
	for key := range stableKeys {
		value, _ := from.vote.Get([]byte(summedPrefix + key))
		logs.Set([]byte(summedPrefix+key), value)
	}
	disk := from.disk.(*vfs.MemFS).CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: 100, RNG: rand.New(rand.NewPCG(1, 2))})
	w.nodes[place] = &testNode{id: place, disk: disk, log: logs, vote: logs}
}

func as(id string) func(*Config) { return func(c *Config) { c.NodeID = id } }

func TestRun_ACopiedDataDirectoryIsRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, "n1", "n2", "n3")
		leader, others := w.three()
		id := others[0]
		_, index := w.submit(leader)
		w.caughtUp(index, others...)
		w.copyOf(id, "copy")

		copied := w.start("copy", as(id))
		err := <-copied.run
		copied.run = nil
		if err == nil || !strings.Contains(err.Error(), "is already running at "+id+":2") {
			t.Errorf("error %v", err)
		}
		w.stop("copy")

		// While the original is down, the copy counts as the same node at a new address. The
		// original then cannot return.
		w.stop(id)
		w.copyOf(id, "copy")
		w.start("copy", as(id))
		w.until("the cluster knows its address", func() bool {
			for _, n := range leader.Status().Nodes {
				if n.ID == id {
					return n.APIAddress == "copy:2"
				}
			}
			return false
		})
		_, index = w.submit(leader)
		w.caughtUp(index, "copy")
		first := w.start(id)
		err = <-first.run
		first.run = nil
		if err == nil || !strings.Contains(err.Error(), "is running at copy:2") {
			t.Errorf("error %v", err)
		}
	})
}

// Every address in the configuration is stale, and only a leader can change it.
func TestRun_AllNodesComeBackWithNewAddresses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, "n1", "n2", "n3")
		leader, others := w.three()
		job, index := w.submit(leader)
		w.caughtUp(index, others...)
		old := w.peers
		w.peers = nil
		for _, p := range old {
			w.stop(p.ID)
			w.copyOf(p.ID, "new-"+p.ID)
			moved := w.peer("new-" + p.ID)
			moved.ID = p.ID
			w.peers = append(w.peers, moved)
		}
		for _, p := range old {
			w.start("new-"+p.ID, as(p.ID))
		}
		leader = w.leader("new-n1", "new-n2", "new-n3")
		w.until("the list has the new addresses", func() bool {
			for _, n := range leader.Status().Nodes {
				if n.APIAddress != "new-"+n.ID+":2" {
					return false
				}
			}
			return true
		})
		if !w.hasJob(leader.id, job) {
			t.Error("the job is gone")
		}
		_, index = w.submit(leader)
		w.caughtUp(index, "new-n1", "new-n2", "new-n3")
	})
}

func TestTransport_AnotherNodesVoteDoesNotCount(t *testing.T) {
	for _, test := range []struct {
		answers string
		counts  bool
	}{{"n2", true}, {"", true}, {"n3", false}, {"n1", false}} {
		if err := raftadapter.CheckResponder("n2", "here:1", raft.RPCHeader{ID: []byte(test.answers)}); (err == nil) != test.counts {
			t.Errorf("the answer of %q to a question for n2: %v", test.answers, err)
		}
	}
}
