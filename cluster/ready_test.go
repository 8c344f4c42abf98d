package cluster

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestProgress_OnlyAStateThatStandsWhileThereIsMoreIsStuck(t *testing.T) {
	for _, c := range []struct {
		name  string
		looks [][2]uint64 // applied, known
		want  bool
	}{
		{"idle", [][2]uint64{{9, 9}, {9, 9}, {9, 9}, {9, 9}, {9, 9}}, false},
		{"behind, and on its way", [][2]uint64{{1, 900}, {2, 900}, {3, 900}, {4, 900}, {5, 900}}, false},
		{"it stands", [][2]uint64{{1, 900}, {1, 900}, {1, 900}, {1, 900}}, true},
		{"it stood, and goes on", [][2]uint64{{1, 900}, {1, 900}, {1, 900}, {1, 900}, {2, 900}}, false},
		{"it has caught up", [][2]uint64{{1, 9}, {1, 9}, {1, 9}, {1, 9}, {9, 9}}, false},
	} {
		p := &applyProgress{}
		for _, l := range c.looks {
			p.observe(l[0], l[1])
		}
		if p.stalled() != c.want {
			t.Errorf("%s: %t", c.name, p.stalled())
		}
	}
}

// Whoever restarts the nodes in turn must not go on while one still lacks what the others have.
func TestReady_NotBeforeItHasWhatTheLeaderHas(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, "n1", "n2", "n3")
		leader, others := w.three()
		away := others[0]
		w.until("a new cluster is ready", func() bool { return w.nodes[away].Unready() == "" })
		if err := w.stop(away); err != nil {
			t.Fatal(err)
		}
		var index uint64
		for range 20 {
			_, index = w.submit(leader)
		}
		w.isolate(away)
		n := w.start(away)
		time.Sleep(5 * time.Second)
		if why := n.Unready(); why == "" {
			t.Error("it is ready without what the others did while it was away")
		}
		w.heal(away)
		w.until("it is ready", func() bool { return n.Unready() == "" })
		if applied, _ := n.Machine().Applied(); applied < index {
			t.Errorf("it is ready with %d entries of %d", applied, index)
		}
	})
}
