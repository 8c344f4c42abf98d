package cluster

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fanfold/fanfold/jepsen-lite/testrun"
)

// A skewed clock does not move the cluster's time, and every node reports it, even if it is the
// leader's from the start of its term.
func TestClocks_ASkewedClockIsIgnoredAndReported(t *testing.T) {
	testrun.Slow(t)
	for _, off := range []time.Duration{2 * time.Hour, -2 * time.Hour} {
		synctest.Test(t, func(t *testing.T) {
			ids := []string{"n1", "n2", "n3"}
			w := newWorld(t, ids...)
			var wrong atomic.Value // the id of a node
			wrong.Store("")
			for _, id := range ids {
				w.start(id, func(c *Config) {
					c.Now = func() time.Time {
						if id == wrong.Load() {
							return time.Now().Add(off)
						}
						return time.Now()
					}
				})
			}
			wrong.Store(w.leader(ids...).id)
			for range 2 { // the second leader starts with a skewed clock
				time.Sleep(time.Minute)
				leader := w.leader(ids...)
				_, index := w.submit(leader)
				v := leader.Machine().View()
				for what, ms := range map[string]int64{"elapsed": v.NowMS(), "wall": v.WallMS()} {
					if d := time.Since(time.UnixMilli(ms)); d.Abs() > 100*time.Millisecond {
						t.Errorf("the %s time is %v late", what, d)
					}
				}
				v.Close()
				w.caughtUp(index, ids...)
				for _, id := range ids {
					for _, node := range w.nodes[id].Status().Nodes {
						want := time.Duration(0)
						if node.ID == wrong.Load() {
							want = off
						}
						if d := node.ClockAhead - want; d.Abs() > 100*time.Millisecond {
							t.Errorf("%s says that the clock of %s is %v ahead, want %v", id, node.ID, node.ClockAhead, want)
						}
					}
				}
				for _, id := range ids {
					if id != leader.id {
						wrong.Store(id)
					}
				}
				if err := leader.TransferLeadership(w.ctx, wrong.Load().(string)); err != nil {
					t.Fatal(err)
				}
			}
		})
	}
}

func TestClocks_AFollowerThatWasSuspendedTakesTheTimeFromTheLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ids := []string{"n1", "n2", "n3"}
		w := newWorld(t, ids...)
		for _, id := range ids {
			w.start(id)
		}
		leader := w.leader(ids...)
		follower := w.nodes[w.others(leader, ids...)[0]]
		for range 5 { // at several points between two status requests
			time.Sleep(5200 * time.Millisecond)
			before := time.Now().Add(-5 * time.Second).UnixMilli()
			follower.clock.Hear(before, before, true)
			_, index := w.submit(leader)
			w.caughtUp(index, follower.id)
			nowMS, wallMS, _ := follower.clock.Times()
			for what, ms := range map[string]int64{"elapsed": nowMS, "wall": wallMS} {
				if d := time.Since(time.UnixMilli(ms)); d.Abs() > 200*time.Millisecond {
					t.Errorf("the %s time is %v late", what, d)
				}
			}
		}
	})
}
