package cluster

import "testing"

// The node that has moved lacks entries, so the other one must win, and must find it first.
func TestMove_IsFoundWithoutALeader(t *testing.T) {
	ids := []string{"n1", "n2", "n3"}
	inWiredWorlds(t, ids, func(t *testing.T, w *wiredWorld) {
		leader := w.startAll(ids...)
		followers := w.others(leader, ids...)
		mover := followers[0]
		w.stop(mover)
		_, index := w.submit(leader)
		w.stop(leader.id)

		w.start(mover, w.movedTo("elsewhere"))
		w.leader(followers...)
		w.caughtUp(index, mover)
	})
}

// movedTo gives a node the addresses of another host.
func (w *wiredWorld) movedTo(host string) func(*Config) {
	return func(c *Config) {
		c.APIListener.Close()
		c.RaftAddress = host + ":1"
		c.RaftAdvertise = c.RaftAddress
		c.APIAdvertise = host + ":2"
		var err error
		if c.APIListener, err = w.network.Listen(c.APIAdvertise); err != nil {
			w.t.Fatal(err)
		}
	}
}
