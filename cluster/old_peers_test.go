package cluster

import (
	"context"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fanfold/fanfold/engine"
	"github.com/fanfold/fanfold/fsm"
)

// release08 and release09 make a node report the versions of those releases.
func release08(c *Config) {
	c.minVersion = 1
	c.maxVersion = engine.MinVersion - 1
}

func release09(c *Config) {
	c.minVersion = 1
	c.maxVersion = engine.MinVersion
}

func thisRelease(*Config) {}

var threeNodes = []string{"n1", "n2", "n3"}

// restartAll stops all nodes, starts them with a release, and returns the leader.
func (w *world) restartAll(release func(*Config)) *testNode {
	for _, id := range threeNodes {
		w.stop(id)
	}
	for _, id := range threeNodes {
		w.start(id, release)
	}
	leader := w.leader(threeNodes...)
	time.Sleep(3 * time.Second) // until all have caught up and polled each other
	return leader
}

func followerOf(leader *testNode) string {
	return threeNodes[(slices.Index(threeNodes, leader.id)+1)%len(threeNodes)]
}

// readyz returns the status and the body of a node's /readyz.
func (w *world) readyz(id string) (int, string) {
	w.t.Helper()
	transport := &http.Transport{DialContext: func(ctx context.Context, _, address string) (net.Conn, error) {
		return w.dial(ctx, address)
	}}
	defer transport.CloseIdleConnections()
	res, err := (&http.Client{Transport: transport}).Get("http://" + w.peer(id).APIAddress + "/readyz")
	if err != nil {
		w.t.Fatal(err)
	}
	defer res.Body.Close()
	body, _ := io.ReadAll(res.Body)
	return res.StatusCode, string(body)
}

func TestOldPeers_ARollingUpgradeFromAnOldVersionStopsTheNewNode(t *testing.T) {
	for name, peers := range map[string]func(*Config){"0.8": release08, "unfinished 0.9": release09} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t, threeNodes...)
				w.restartAll(release08)
				leader := w.restartAll(peers)
				id := followerOf(leader)
				w.stop(id)
				w.start(id)
				w.until("the new node has stopped", func() bool { return len(w.exits(id)) > 0 })
				if got := w.exits(id)[0]; got != ExitVersion {
					t.Errorf("got exit code %d, want %d", got, ExitVersion)
				}
				if err := w.stop(id); err == nil || !strings.Contains(err.Error(), "or stop all nodes") {
					t.Errorf("the error does not say what to do: %v", err)
				}
				w.start(id, peers)
				w.sameHash(leader, threeNodes...)
			})
		})
	}
}

func TestOldPeers_ALeaderStopsWhenAnOldNodeComesBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, threeNodes...)
		w.restartAll(release08)
		leader := w.restartAll(thisRelease)
		id := followerOf(leader)
		w.stop(id)
		w.start(id, release09)
		w.until("the leader has stopped", func() bool { return slices.Contains(w.exits(leader.id), ExitVersion) })
	})
}

func TestOldPeers_ANewNodeDoesNotJoinAnOldCluster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, threeNodes...)
		leader := w.restartAll(release08)
		w.start("n4", func(c *Config) {
			c.Peers = nil
			c.Join = []string{w.peer(leader.id).APIAddress}
		})
		w.until("the new node has stopped", func() bool { return slices.Contains(w.exits("n4"), ExitVersion) })
		if n := len(leader.Status().Nodes); n != len(threeNodes) {
			t.Errorf("got %d members, want %d", n, len(threeNodes))
		}
	})
}

// Nodes without data read version 1, whatever the cluster's is.
func TestOldPeers_EmptyNodesOfBothReleasesJoinAFinishedCluster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, "n1", "n2", "n3", "n4", "n5")
		leader := w.restartAll(release09)
		w.isolate("n4")
		w.isolate("n5")
		w.start("n4", release09)
		w.start("n5")
		time.Sleep(5 * time.Second)
		w.heal("n4")
		w.heal("n5")
		_, index := w.submit(leader)
		w.caughtUp(index, "n4", "n5")
		if exits := w.exits("n5"); len(exits) > 0 {
			t.Errorf("the new node has stopped with %v", exits)
		}
	})
}

func TestOldData_IsServedOnceTheUpgradeIsFinished(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, threeNodes...)
		w.restartAll(release08)
		leader := w.restartAll(thisRelease)
		time.Sleep(time.Minute) // a leader without work must not look stuck
		for _, id := range threeNodes {
			status, body := w.readyz(id)
			if status != http.StatusServiceUnavailable {
				t.Errorf("%s: got status %d, want 503", id, status)
			}
			if advises := strings.Contains(body, "upgrade finish"); advises != (id == leader.id) {
				t.Errorf("%s, whose leader is %s, says %q", id, leader.id, body)
			}
			if why := w.nodes[id].Unready(); why != "" {
				t.Errorf("%s would reject backups: %s", id, why)
			}
		}
		e, _ := leader.Leading()
		if version, err := leader.FinishUpgrade(w.ctx, e); err != nil || version != fsm.Version {
			t.Fatalf("got version %d and %v, want version %d", version, err, fsm.Version)
		}
		_, index := w.submit(leader)
		w.caughtUp(index, threeNodes...)
		for _, id := range threeNodes {
			if status, body := w.readyz(id); status != http.StatusOK {
				t.Errorf("%s after the upgrade: %d %s", id, status, body)
			}
		}
	})
}

func TestOldData_AMemberThatIsGoneCanBeRemoved(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, threeNodes...)
		w.restartAll(release08)
		leader := w.restartAll(thisRelease)
		gone := followerOf(leader)
		w.stop(gone)
		if err := leader.RemoveNode(w.ctx, gone); err != nil {
			t.Fatal(err)
		}
		e, _ := leader.Leading()
		if _, err := leader.FinishUpgrade(w.ctx, e); err != nil {
			t.Error(err)
		}
	})
}

// Removing an unknown node commits only a barrier, and a suspended leader adds nothing after it.
func TestOldData_ABarrierDoesNotLookLikeAStuckNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, threeNodes...)
		w.restartAll(release08)
		leader := w.restartAll(thisRelease)
		if err := leader.RemoveNode(w.ctx, "typo"); err == nil {
			t.Error("an unknown node was removed")
		}
		time.Sleep(time.Minute)
		for _, id := range threeNodes {
			if why := w.nodes[id].Unready(); why != "" {
				t.Errorf("%s would reject backups: %s", id, why)
			}
		}
	})
}
