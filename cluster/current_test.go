package cluster

import (
	"context"
	"errors"
	"net"
	"testing"
	"testing/synctest"
	"time"
)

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

// A node may hear the leader by Raft and not reach its API: behind a proxy, say, that only clients get through.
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
