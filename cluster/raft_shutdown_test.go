package cluster

import (
	"testing"
	"time"
)

// In an idle cluster, a node that has just stopped has as much of the log as any other.
func TestShutdown_TransfersLeadershipToARunningNode(t *testing.T) {
	ids := []string{"n1", "n2", "n3"}
	inWiredWorlds(t, ids, func(t *testing.T, w *wiredWorld) {
		leader := w.startAll(ids...)
		followers := w.others(leader, ids...)
		time.Sleep(5 * time.Second) // virtual: the new leader's own entries are replicated
		w.stop(followers[0])        // Raft prefers the first of equals

		leader.instance.Load().transferOnShutdown()
		w.leader(followers[1])
	})
}
