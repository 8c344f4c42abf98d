package cluster

import (
	"errors"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/hashicorp/raft"

	"github.com/fanfold/fanfold/cluster/atomicfile"
	"github.com/fanfold/fanfold/cluster/internal/datadir"
	"github.com/fanfold/fanfold/cluster/internal/transport"
)

func TestOpen_ReportsEveryProblemAtOnce(t *testing.T) {
	_, err := Open(Config{
		NodeID: "a b", RaftAddress: "nowhere", Join: []string{"x:1"},
		Peers: []Peer{{ID: "p", RaftAddress: "h:1", APIAddress: "h"}}, TimeoutMultiplier: 50, StallTimeout: 1,
	})
	if err == nil {
		t.Fatal("accepted")
	}
	for _, part := range []string{
		"invalid node ID", "data directory", "Raft address", "mutually exclusive", "peer \"p\"",
		"must include this node", "multiplier", "stall timeout",
	} {
		if !strings.Contains(err.Error(), part) {
			t.Errorf("nothing about %q in:\n%v", part, err)
		}
	}
}

// runOnce runs a node for a while and stops it: its disk belongs to a cluster then.
func (w *world) runOnce(id string) *testNode {
	w.t.Helper()
	w.start(id)
	n := w.leader(id)
	for range 5 {
		w.submit(n)
	}
	if err := w.stop(id); err != nil {
		w.t.Fatal(err)
	}
	return w.nodes[id]
}

func TestOpen_RejectsAMismatchedDataDirectory(t *testing.T) {
	for _, test := range []struct {
		name   string
		change func(*world, *testNode, *Config)
		want   string
	}{
		{"another node's directory", func(w *world, n *testNode, c *Config) { c.NodeID = "n2" }, `belongs to node "n1", not "n2"`},
		{"no identity", func(w *world, n *testNode, c *Config) { n.disk.Remove("/data/node.json") }, "node.json is missing"},
		{"damaged identity", func(w *world, n *testNode, c *Config) {
			atomicfile.WriteFile(n.disk, "/data", datadir.IdentityFile, []byte("{"))
		}, "is corrupt"},
		{"a newer version's directory", func(w *world, n *testNode, c *Config) {
			atomicfile.WriteFile(n.disk, "/data", datadir.IdentityFile, []byte(`{"format":2,"node":"n1"}`))
		}, "newer version"},
		{"another cluster's state", func(w *world, n *testNode, c *Config) {
			datadir.WriteIdentity(n.disk, "/data", datadir.Identity{Node: "n1", Cluster: strings.Repeat("0", transport.ClusterIDLen)})
		}, "is from cluster"},
	} {
		t.Run(test.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t)
				n := w.runOnce("n1")
				_, err := w.open("n1", func(c *Config) { test.change(w, n, c) })
				n.Node = nil
				if err == nil || !strings.Contains(err.Error(), test.want) {
					t.Errorf("error %v, want %q", err, test.want)
				}
			})
		})
	}
}

func TestRun_DoesNotStartWithIncompleteData(t *testing.T) {
	for _, test := range []struct {
		name string
		lose func(*testNode)
		want string
	}{
		{"the votes are gone", func(n *testNode) { n.vote = raft.NewInmemStore() }, "votes are missing"},
		{"the log is gone", func(n *testNode) { n.log = raft.NewInmemStore() }, "log is missing"},
		{"the end of the log is gone", func(n *testNode) {
			last, _ := n.log.LastIndex()
			n.log.DeleteRange(last-1, last)
		}, "the log has lost entries"},
		{"the state is gone", func(n *testNode) {
			n.disk.RemoveAll("/data/state")
			first, _ := n.log.FirstIndex()
			n.log.DeleteRange(first, first+2)
		}, "but the state ends at 0"},
		{"the log is gone before the first flush", func(n *testNode) {
			n.disk.RemoveAll("/data/state")
			n.log = raft.NewInmemStore()
		}, "log is missing"},
		{"the log is gone before anything was applied", func(n *testNode) {
			n.disk.RemoveAll("/data/state")
			n.log = raft.NewInmemStore()
			datadir.WriteIdentity(n.disk, "/data", datadir.Identity{Node: "n1"})
		}, "log is missing"},
		{"the votes are gone before the first flush", func(n *testNode) {
			n.disk.RemoveAll("/data/state")
			n.vote = raft.NewInmemStore()
		}, "votes are missing"},
	} {
		t.Run(test.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t)
				test.lose(w.runOnce("n1"))
				_, err := w.open("n1")
				var exit *ExitError
				if !errors.As(err, &exit) || exit.Code != ExitCorruption || !strings.Contains(exit.Reason, test.want) {
					t.Errorf("error %v, want %q", err, test.want)
				}
			})
		})
	}
}

// The state alone may be lost when the log goes back to the beginning: it is replayed.
func TestRun_ALostStateIsReplayed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		n := w.runOnce("n1")
		n.disk.RemoveAll("/data/state")
		w.start("n1")
		leader := w.leader("n1")
		if got := leader.Machine().ClusterID(); got != leader.ClusterID() || got == "" {
			t.Errorf("cluster id %q", got)
		}
	})
}
