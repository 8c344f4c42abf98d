package cluster

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/oklog/ulid/v2"

	"github.com/fanfold/fanfold/cluster/internal/transport"
	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/jepsen-lite/child"
)

func TestNode_OneNodeFoundsACluster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.start("n1")
		n := w.leader("n1")
		job, index := w.submit(n)
		if !w.hasJob("n1", job) {
			t.Error("the job is not in the state")
		}
		cluster := n.ClusterID()
		if len(cluster) != transport.ClusterIDLen {
			t.Errorf("cluster id %q", cluster)
		}
		if address, known := n.LeaderAPI(); !known || address != "n1:2" {
			t.Errorf("the leader's API is %q", address)
		}

		if err := w.stop("n1"); err != nil {
			t.Fatal(err)
		}
		w.start("n1")
		n = w.leader("n1")
		w.caughtUp(index, "n1")
		if !w.hasJob("n1", job) {
			t.Error("the job is gone after a restart")
		}
		if n.ClusterID() != cluster {
			t.Errorf("cluster id %q became %q", cluster, n.ClusterID())
		}
		w.submit(n)
	})
}

func TestNode_ThreeNodesSurviveTheLossOfTheLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ids := []string{"n1", "n2", "n3"}
		w := newWorld(t, ids...)
		for _, id := range ids {
			w.start(id)
		}
		first := w.leader(ids...)
		job, index := w.submit(first)
		w.caughtUp(index, ids...)

		w.isolate(first.id)
		if err := w.stop(first.id); err != nil {
			t.Fatal(err)
		}
		second := w.leader(ids...)
		if second.id == first.id {
			t.Fatal("the stopped node leads")
		}
		if !w.hasJob(second.id, job) {
			t.Error("an acknowledged job is gone")
		}
		_, index = w.submit(second)
		w.heal(first.id)
		w.start(first.id)
		w.caughtUp(index, ids...)
		w.sameHash(second, ids...)
		for _, id := range ids {
			if got := w.nodes[id].ClusterID(); got != second.ClusterID() || got == "" {
				t.Errorf("%s: cluster id %q", id, got)
			}
		}
	})
}

// Hashing a large state takes long, and must not block requests.
func TestNode_HashesItsStateBesideWhatItApplies(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.start("n1")
		n := w.leader("n1")
		goesOn, beside := make(chan struct{}), make(chan bool, 1)
		n.Machine().Opts.Background(func() {
			select {
			case <-goesOn:
				beside <- true
			case <-time.After(time.Minute):
				beside <- false
			}
		})
		close(goesOn)
		if !<-beside {
			t.Error("while the state is hashed, nothing is applied")
		}
		w.submit(n)
		w.sameHash(n)
	})
}

func freePorts(t *testing.T, count int) []string {
	addresses, err := child.Ports(count)
	if err != nil {
		t.Fatal(err)
	}
	return addresses
}

// After `go node.Run(ctx)`, Close can come first. Run must then leave the closed log alone, since
// an error of the log ends the process.
func TestNode_RunAfterCloseDoesNothing(t *testing.T) {
	t.Parallel()
	node, err := Open(Config{
		NodeID: "n1", DataDir: t.TempDir(), RaftAddress: "127.0.0.1:0", APIAddress: "127.0.0.1:0",
		Logger: testLogger(),
		Exit:   func(code int) { t.Errorf("the process exits with %d", code) },
	})
	if err != nil {
		t.Fatal(err)
	}
	if err := node.Close(); err != nil {
		t.Fatal(err)
	}
	if err := node.Run(t.Context()); err != nil {
		t.Errorf("Run: %v", err)
	}
}

// Three nodes run on real disks and TCP. Replaying each one's log into an empty machine must give
// the hash that all of them reported.
func TestNode_ThreeNodesOnDiskAndTCP(t *testing.T) {
	t.Parallel() // it mostly waits, in real time
	ports := freePorts(t, 6)
	var peers []Peer
	for i := range 3 {
		peers = append(peers, Peer{ID: fmt.Sprintf("n%d", i+1), RaftAddress: ports[2*i], APIAddress: ports[2*i+1]})
	}
	w := &world{t: t, ctx: t.Context(), nodes: map[string]*testNode{}}
	dirs := map[string]string{}
	for _, p := range peers {
		dirs[p.ID] = t.TempDir()
		node, err := Open(Config{
			NodeID: p.ID, DataDir: dirs[p.ID], Peers: peers, RaftAddress: p.RaftAddress, APIAddress: p.APIAddress,
			Logger: testLogger(),
			Exit:   func(code int) { t.Errorf("%s exits with %d", p.ID, code) },
		})
		if err != nil {
			t.Fatal(err)
		}
		n := &testNode{Node: node, id: p.ID, run: make(chan error, 1)}
		go func() { n.run <- node.Run(w.ctx) }()
		w.nodes[p.ID] = n
	}
	ids := []string{"n1", "n2", "n3"}
	index, want := w.workForReal()
	for _, id := range ids {
		if got, _ := w.nodes[id].NodeHash(w.ctx, index); got != want {
			t.Errorf("%s: hash %q at %d, the leader has %q", id, got, index, want)
		}
	}

	if _, err := ReplayLog(w.ctx, dirs["n1"], testLogger()); err == nil || !strings.Contains(err.Error(), "another process") {
		t.Errorf("the log of a running node was replayed: %v", err)
	}
	if _, err := Open(Config{NodeID: "n1", DataDir: dirs["n1"], RaftAddress: "127.0.0.1:0", APIAddress: "127.0.0.1:0"}); err == nil ||
		!strings.Contains(err.Error(), "data directory is in use by another process") {
		t.Errorf("a second process with the same directory: %v", err)
	}
	var stopping sync.WaitGroup
	for _, id := range ids {
		stopping.Go(func() {
			if err := w.stop(id); err != nil {
				t.Errorf("%s: %v", id, err)
			}
		})
	}
	stopping.Wait()
	for _, id := range ids {
		replayed, err := ReplayLog(w.ctx, dirs[id], testLogger())
		if err != nil {
			t.Fatalf("replay %s: %v", id, err)
		}
		if !slices.Contains(replayed.Hashes, fsm.HashResult{Index: index, Hash: want}) {
			t.Errorf("%s: the replay's hashes are %v, the nodes' at %d is %s", id, replayed.Hashes, index, want)
		}
	}
	if _, err := ReplayLog(w.ctx, t.TempDir(), testLogger()); err == nil || !strings.Contains(err.Error(), "not a node's data directory") {
		t.Errorf("an empty directory was replayed: %v", err)
	}
}

// workForReal submits a job and returns the state hash. It retries if an overloaded host causes a
// change of leader.
func (w *world) workForReal() (index uint64, hash string) {
	w.t.Helper()
	for range 20 {
		leader := w.awaitLeader(30 * time.Second)
		e, ok := leader.Leading()
		if !ok {
			continue
		}
		id := fsm.JobID(ulid.Make())
		if _, _, err := e.Submit(w.ctx, []*fsmpb.SubmitJob{{
			Job: id[:], Namespace: "default", Graph: oneStep, Input: &fsmpb.Value{Inline: []byte(`1`)},
		}}); err != nil {
			continue
		}
		if index, err := e.HashState(w.ctx); err == nil {
			hash, _ := leader.NodeHash(w.ctx, index)
			return index, hash
		}
	}
	w.t.Fatal("no leader lasts")
	return 0, ""
}

// awaitLeader waits in real time, by asking each node's engine for a read.
func (w *world) awaitLeader(limit time.Duration) *testNode {
	w.t.Helper()
	ctx, cancel := context.WithTimeout(w.ctx, limit)
	defer cancel()
	tick := time.NewTicker(5 * time.Millisecond)
	defer tick.Stop()
	for {
		for _, n := range w.nodes {
			if e, ok := n.Leading(); ok {
				if _, err := e.ReadIndex(ctx); err == nil {
					return n
				}
			}
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			w.t.Fatal("no leader")
		}
	}
}
