package cluster

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/fanfold/fanfold/cluster/internal/foreigncluster"
	"github.com/fanfold/fanfold/jepsen-lite/testrun"
)

func (w *wiredWorld) backUp(id string) string {
	w.t.Helper()
	status, snapshot := w.call(id, caller{token: "root"}, route{path: "/backup"})
	if status != http.StatusOK {
		w.t.Fatalf("backup of %s: %d %s", id, status, snapshot)
	}
	return snapshot
}

// restoreAlone restores a stopped node as a cluster of its own, and starts it with its usual peers.
func (w *wiredWorld) restoreAlone(id, snapshot string) *testNode {
	w.t.Helper()
	to := Restore{
		NodeID: id, DataDir: w.t.TempDir(), RaftAddress: id + ":1", APIAddress: id + ":2", Logger: testLogger(),
	}
	if _, err := to.Run(strings.NewReader(snapshot)); err != nil {
		w.t.Fatal(err)
	}
	mustResume(w.t, to.DataDir)
	w.t.Cleanup(func() { w.stop(id) }) // before its directory is removed
	return w.start(id, func(c *Config) {
		c.DataDir = to.DataDir
		c.FS = vfs.Default
		c.OpenLogs = WALLogs
	})
}

// awaitBlocked waits until a node is blocked by the one at an address, and checks what it serves.
func (w *wiredWorld) awaitBlocked(n *testNode, by string) {
	w.t.Helper()
	w.until(n.id+" is blocked", func() bool {
		_, serves := n.Leading()
		return !serves && n.blocked() != ""
	})
	for _, r := range []route{{path: "/readyz"}, {path: rpcPath + "SubmitJobs", body: `{"jobs":[{}]}`}} {
		status, why := w.call(n.id, caller{token: "root"}, r)
		namesBoth := strings.Contains(why, n.ClusterID()) && strings.Contains(why, by)
		if status != http.StatusServiceUnavailable || !namesBoth {
			w.t.Errorf("%s at %s: %d %s", r, n.id, status, why)
		}
	}
	if status := w.admin(n.id, "ClusterStatus", "{}"); !strings.Contains(status, "is blocked") {
		w.t.Errorf("its status does not say why: %s", status)
	}
	if n.Status().LeaderID != "" {
		w.t.Error("it attracts clients as a leader")
	}
	w.backUp(n.id)
}

func TestRivals_CopiesOfOneBackupBlockEachOtherUntilOneIsLeft(t *testing.T) {
	inWiredWorlds(t, []string{"n1", "n2"}, func(t *testing.T, w *wiredWorld) {
		old := w.startAll("n1", "n2")
		job, _ := w.submit(old)
		w.createToken(old.id, "root", "admin", "")
		snapshot := w.backUp(old.id)
		w.stop("n1")
		w.stop("n2")

		w.network.Cut("n1", "n2")
		first := w.restoreAlone("n1", snapshot)
		w.submit(w.leader("n1")) // a silent address does not block it
		w.network.Heal()
		second := w.restoreAlone("n2", snapshot)
		w.until("n2 has decided", func() bool {
			if _, serves := second.Leading(); serves {
				t.Fatal("n2 serves before it has asked")
			}
			return second.blocked() != ""
		})
		w.awaitBlocked(second, "n1:2")
		w.awaitBlocked(first, "n2:2")

		w.stop("n2")
		time.Sleep(foreigncluster.TTL / 2)
		if first.blocked() == "" {
			t.Error("a short silence has released it")
		}
		delete(w.nodes, "n2")
		w.start("n2", func(c *Config) { c.Token = "root" }) // empty, as the message advises
		w.submit(w.leader("n1"))
		w.settle("n1", "n2")
		if !w.hasJob("n2", job) {
			t.Error("the job is missing")
		}
	})
}

func TestRivals_TheMembersServeBesideABlockedNode(t *testing.T) {
	testrun.Slow(t)
	inWiredWorlds(t, []string{"n1", "n2", "n3"}, func(t *testing.T, w *wiredWorld) {
		old := w.startAll("n1", "n2", "n3")
		snapshot := w.backUp(old.id)
		w.stop("n1")
		w.awaitBlocked(w.restoreAlone("n1", snapshot), old.ClusterID())
		w.submit(w.leader("n2", "n3"))
	})
}
