package cluster

import (
	"bytes"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func waitForPeers(c *Config) { c.WaitForPeers = true }

// loseTwoDisks runs n1 to n3, stops them, and leaves the data only on n3.
func (w *world) loseTwoDisks() {
	leader, _ := w.three()
	_, index := w.submit(leader)
	w.caughtUp(index, "n3")
	w.isolate("n3")
	for _, id := range []string{"n3", "n1", "n2"} {
		w.stop(id)
	}
	w.heal("n3")
	delete(w.nodes, "n1")
	delete(w.nodes, "n2")
}

func (w *world) staysEmpty(ids ...string) {
	w.t.Helper()
	time.Sleep(20 * time.Second)
	for _, id := range ids {
		if n := w.nodes[id]; n.instance.Load() != nil || n.ClusterID() != "" {
			w.t.Errorf("%s has started Raft, in cluster %q", id, n.ClusterID())
		}
	}
}

func TestBootstrap_WaitsForEveryPeer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, "n1", "n2", "n3")
		n1 := w.start("n1", waitForPeers)
		w.start("n2", waitForPeers)
		w.staysEmpty("n1", "n2")
		if absent := n1.Status().AbsentFounders; !slices.Equal(absent, []string{"n3"}) {
			t.Errorf("waits for %v", absent)
		}
		w.start("n3", waitForPeers)
		_, index := w.submit(w.leader("n1", "n2", "n3"))
		w.caughtUp(index, "n1", "n2", "n3")
		if absent := n1.Status().AbsentFounders; len(absent) > 0 {
			t.Errorf("still waits for %v", absent)
		}
	})
}

func TestBootstrap_NeverBesideAPeerThatHasData(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, "n1", "n2", "n3")
		w.loseTwoDisks()
		w.start("n3")
		w.start("n1")
		w.start("n2")
		w.staysEmpty("n1", "n2")
	})
}

func TestBootstrap_ByAMajorityWarnsAboutTheAbsent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, "n1", "n2", "n3")
		var log bytes.Buffer
		logger := slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelWarn}))
		for _, id := range []string{"n1", "n2"} {
			w.start(id, func(c *Config) { c.Logger = logger })
		}
		w.leader("n1", "n2")
		w.stop("n1")
		w.stop("n2")
		if text := log.String(); !strings.Contains(text, "--wait-for-peers prevents this") || !strings.Contains(text, "absent=[n3]") {
			t.Errorf("no warning in:\n%s", text)
		}
	})
}
