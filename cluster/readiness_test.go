package cluster

import (
	"context"
	"errors"
	"net"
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

// A rolling restart must not continue while a restarted node is still behind.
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

func TestChase_AGoalCountsWhenItIsReachedSoon(t *testing.T) {
	began := time.Now()
	for _, c := range []struct {
		what        string
		goal        uint64
		applied     uint64
		after       time.Duration
		over, needs bool
	}{
		{"it has not asked yet", 0, 0, 0, false, true},
		{"it is on its way", 10, 9, time.Second, false, false},
		{"it has what the leader had, who has gone on: one that follows always is a little behind", 10, 10, time.Second, true, true},
		{"it took minutes, in which the leader has gone on", 10, 10, time.Minute, false, true},
	} {
		chase := catchUpTarget{c.goal, began}
		if over, needs := chase.check(c.applied, began.Add(c.after)); over != c.over || needs != c.needs {
			t.Errorf("%s: over %v, needs a goal %v", c.what, over, needs)
		}
	}
}

// A node may reach the leader over Raft but not its API, for example behind a proxy that admits
// only clients.
func TestReady_ThoughTheLeadersAPIIsOutOfReach(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, "n1", "n2", "n3")
		leader, others := w.three()
		away := others[0]
		if err := w.stop(away); err != nil {
			t.Fatal(err)
		}
		_, index := w.submit(leader)
		n := w.start(away, func(c *Config) {
			c.DialAPI = func(context.Context, string) (net.Conn, error) { return nil, errors.New("no way") }
		})
		w.until("it is ready", func() bool { return n.Unready() == "" })
		if applied, _ := n.Machine().Applied(); applied < index {
			t.Errorf("it is ready with %d entries of %d", applied, index)
		}
	})
}
