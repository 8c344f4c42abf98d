package cluster

import (
	"strings"
	"testing"
	"testing/synctest"

	"github.com/fanfold/fanfold/engine"
	"github.com/fanfold/fanfold/fsm"
)

// TestFinishUpgrade_WaitsForEveryNode: an older program would stop at the first entry of the new
// version.
func TestFinishUpgrade_WaitsForEveryNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ids := []string{"n1", "n2", "n3"}
		w := newWorld(t, ids...)
		newer := func(c *Config) { c.maxVersion = fsm.Version + 1 }
		w.start("n1", newer)
		w.start("n2", newer)
		leader := w.leader("n1", "n2")
		w.start("n3")
		w.until("n3 has joined", func() bool { n3 := leader.member("n3"); return n3.Voter && n3.AppliedIndex > 0 })
		finish := func() error {
			e, _ := leader.Leading()
			_, err := leader.FinishUpgrade(w.ctx, e)
			return err
		}
		if err := finish(); err == nil || !strings.Contains(err.Error(), "n3 runs an older version") {
			t.Errorf("with an old program on n3: %v", err)
		}
		w.stop("n3")
		if err := finish(); err == nil || !strings.Contains(err.Error(), "n3 is unreachable") {
			t.Errorf("without n3: %v", err)
		}
		w.start("n3", newer)
		w.until("the leader knows of the new program", func() bool {
			for _, n := range leader.Status().Nodes {
				if n.NewestVersion != fsm.Version+1 {
					return false
				}
			}
			return true
		})
		if err := finish(); err != nil {
			t.Errorf("with new programs everywhere: %v", err)
		}
	})
}

func TestNewCluster_NeverStartsBelowTheMinimumVersion(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, threeNodes...)
		for _, id := range threeNodes {
			w.start(id, func(c *Config) { c.maxVersion = 1 })
		}
		if got := w.leader(threeNodes...).Machine().Version(); got != engine.MinVersion {
			t.Errorf("got version %d, want %d", got, engine.MinVersion)
		}
	})
}

func TestFinishUpgrade_NamesSeveralNodesInThePlural(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, "n1", "n2", "n3", "n4", "n5")
		for _, id := range []string{"n1", "n2", "n3"} {
			w.start(id, func(c *Config) { c.maxVersion = fsm.Version + 1 })
		}
		leader := w.leader("n1", "n2", "n3")
		for _, id := range []string{"n4", "n5"} {
			w.start(id)
			w.until(id+" has joined", func() bool { n := leader.member(id); return n.Voter && n.AppliedIndex > 0 })
		}
		e, _ := leader.Leading()
		_, err := leader.FinishUpgrade(w.ctx, e)
		if err == nil || !strings.Contains(err.Error(), "run an older version: upgrade them") {
			t.Errorf("with two old programs: %v", err)
		}
	})
}
