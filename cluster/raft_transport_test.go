package cluster

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

func TestAbsent_AFollowerThatIsBackCanStandInForAnotherAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		all := []string{"n1", "n2", "n3"}
		w := newWorld(t, all...)
		for _, id := range all {
			w.start(id)
		}
		leader := w.leader(all...)
		followers := slices.DeleteFunc(all, func(id string) bool { return id == leader.cfg.NodeID })
		w.isolate(followers[0])
		for i, away := range []time.Duration{12 * time.Second, 25 * time.Second, time.Minute} {
			w.submit(leader)
			time.Sleep(away)
			w.heal(followers[i%2])
			time.Sleep(time.Second)
			w.isolate(followers[1-i%2])
			began := time.Now()
			if w.submit(leader); time.Since(began) > 100*time.Millisecond {
				t.Errorf("after %v away, it had the next entry in %v", away, time.Since(began))
			}
		}
	})
}
