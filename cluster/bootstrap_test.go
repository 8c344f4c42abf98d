package cluster

import (
	"bytes"
	"context"
	"log/slog"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/raft"
)

// crashRecorder records what a power failure would leave of a node after each write to its log and
// stable stores.
type crashRecorder struct {
	*killableStore
	disk    vfs.FS
	crashes []*testNode
}

func (s *crashRecorder) StoreLog(l *raft.Log) error { return s.StoreLogs([]*raft.Log{l}) }

func (s *crashRecorder) StoreLogs(l []*raft.Log) error {
	return s.record(s.killableStore.StoreLogs(l))
}

func (s *crashRecorder) Set(key, value []byte) error {
	return s.record(s.killableStore.Set(key, value))
}

func (s *crashRecorder) SetUint64(key []byte, value uint64) error {
	return s.record(s.killableStore.SetUint64(key, value))
}

func (s *crashRecorder) record(err error) error {
	left := &killableStore{InmemStore: raft.NewInmemStore()}
	last, _ := s.LastIndex()
	for i := uint64(1); i <= last; i++ {
		var l raft.Log
		if s.GetLog(i, &l) == nil {
			_ = left.StoreLog(&l)
		}
	}
	for key := range stableKeys {
		if value, err := s.Get([]byte(summedPrefix + key)); err == nil && value != nil {
			_ = left.Set([]byte(summedPrefix+key), value)
		}
	}
	s.crashes = append(s.crashes, &testNode{id: "n1", disk: s.disk.(*vfs.MemFS).CrashClone(vfs.CrashCloneCfg{}), log: left, vote: left})
	return err
}

// recordCrashes runs n1 until its cluster accepts a job, and returns its state after each write.
func recordCrashes(t *testing.T, peers ...string) (frames []*testNode) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, peers...)
		var s *crashRecorder
		w.start("n1", func(c *Config) {
			n := w.nodes["n1"]
			s = &crashRecorder{killableStore: n.log.(*killableStore), disk: n.disk}
			c.OpenLogs = func(string) (LogStores, error) {
				return LogStores{Log: s, Stable: s, Close: func() error { return nil }}, nil
			}
		})
		for _, id := range peers[min(1, len(peers)):] {
			w.start(id)
		}
		w.submit(w.leader(append(peers, "n1")...))
		_ = w.stop("n1")
		frames = s.crashes
	})
	return frames
}

func TestBootstrap_ResumesAfterACrashAtAnyPoint(t *testing.T) {
	frames := recordCrashes(t)
	if len(frames) < 6 {
		t.Fatalf("only %d writes", len(frames))
	}
	for at, left := range frames {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t)
			w.nodes["n1"] = left
			w.start("n1")
			w.until("it leads", func() bool { _, leads := w.nodes["n1"].Leading(); return leads })
			w.submit(w.nodes["n1"])
			if t.Failed() {
				t.Logf("the power failed after write %d", at+1)
			}
		})
	}
}

// The other peers may have bootstrapped without the one that crashed.
func TestBootstrap_ANodeThatCrashedHalfwayJoins(t *testing.T) {
	ids := []string{"n1", "n2", "n3"}
	for _, left := range recordCrashes(t, ids...)[:2] {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t, ids...)
			w.start("n2")
			w.start("n3")
			leader := w.leader("n2", "n3")
			w.nodes["n1"] = left
			w.start("n1")
			_, index := w.submit(leader)
			w.caughtUp(index, ids...)
			w.sameHash(leader, ids...)
		})
	}
}

// A node that lost its disk may have forgotten a vote, so it must not vote under its old entry. It
// rejoins as a new node, whether it had bootstrapped the cluster or joined it.
func TestMeet_AnEmptiedNodeJoinsAnew(t *testing.T) {
	for _, had := range []string{"founded", "joined"} {
		t.Run(had, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				ids := []string{"n1", "n2", "n3"}
				w := newWorld(t, ids...)
				var flags []func(*Config)
				if had == "joined" {
					w.peers = nil
					w.start("n1")
					w.leader("n1")
					flags = append(flags, joining("n1:2"))
				} else {
					w.start("n1")
				}
				w.start("n2", flags...)
				w.start("n3", flags...)
				w.until("three voters", func() bool { return w.voters("n1") == 3 })
				leader := w.leader(ids...)
				lost := w.others(leader, ids...)[1]
				_, index := w.submit(leader)
				w.caughtUp(index, ids...)

				w.stop(lost)
				delete(w.nodes, lost)
				removed := w.removals(leader)
				w.start(lost, flags...)
				w.until("it was removed", func() bool { return removed.Load() == 1 })
				w.until("it is a voter again", func() bool { return w.voters(leader.id) == 3 })
				w.until("it knows", func() bool { return !w.nodes[lost].currentIdentity().Joining })
				w.sameHash(w.leader(ids...), ids...)
				if exits := w.exits(lost); exits != nil {
					t.Errorf("exit codes %v", exits)
				}
			})
		})
	}
}

// removals counts the members that a leader removes.
func (w *world) removals(leader *testNode) *atomic.Int64 {
	count := new(atomic.Int64)
	leader.instance.Load().raft.RegisterObserver(raft.NewObserver(nil, false, func(o *raft.Observation) bool {
		if peer, ok := o.Data.(raft.PeerObservation); ok && peer.Removed {
			count.Add(1)
		}
		return false
	}))
	return count
}

func TestMeet_ASecondNodeOfTheSameNameIsRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.start("n1")
		leader := w.leader("n1")
		w.start("n2", joining("n1:2"))
		w.until("n2 is a voter", func() bool { return w.voters("n1") == 2 })
		impostor, err := w.open("impostor", joining("n1:2"), func(c *Config) { c.NodeID = "n2" })
		if err != nil {
			t.Fatal(err)
		}
		if err := impostor.Run(w.ctx); err == nil || !strings.Contains(err.Error(), "node n2 already exists at n2:2") {
			t.Errorf("error %v", err)
		}
		_, index := w.submit(leader)
		w.caughtUp(index, "n2")
	})
}

func TestMeet_PeersFoundWithAMajorityOnly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ids := []string{"n1", "n2", "n3"}
		w := newWorld(t, ids...)
		n := w.start("n1")
		time.Sleep(time.Minute)
		if n.instance.Load() != nil {
			t.Fatal("one of three began")
		}
		w.start("n2")
		leader := w.leader("n1", "n2")
		w.start("n3") // late: the cluster exists, and lists it as a member
		w.until("n3 is a member", func() bool {
			return w.nodes["n3"].ClusterID() == leader.ClusterID() && !w.nodes["n3"].currentIdentity().Joining
		})
		_, index := w.submit(w.leader(ids...))
		w.caughtUp(index, ids...)
		w.sameHash(w.leader(ids...), ids...)
	})
}

// Each peer writes the peer list as its first log entry, so two lists would give two logs.
func TestMeet_FoundersWithDifferentListsDoNotBegin(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, "n1", "n2", "n3")
		w.start("n1")
		w.start("n2", func(c *Config) { c.Peers = []Peer{w.peer("n1"), w.peer("n2"), w.peer("n4")} })
		time.Sleep(time.Minute)
		for _, id := range []string{"n1", "n2"} {
			if w.nodes[id].instance.Load() != nil {
				t.Fatalf("%s began", id)
			}
		}
		w.stop("n2")
		// the order does not matter
		w.start("n2", func(c *Config) { c.Peers = []Peer{w.peer("n3"), w.peer("n2"), w.peer("n1")} })
		w.leader("n1", "n2")
	})
}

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
		text := log.String()
		if !strings.Contains(text, "it would have waited") || !strings.Contains(text, "absent=[n3]") {
			t.Errorf("no warning in:\n%s", text)
		}
	})
}

// misdirect makes a node's calls to one API address reach another, as a stale DNS entry does.
func (w *world) misdirect(from, to string) func(*Config) {
	return func(c *Config) {
		c.DialAPI = func(ctx context.Context, address string) (net.Conn, error) {
			if address == from {
				address = to
			}
			return w.dial(ctx, address)
		}
	}
}

func TestBootstrap_NeitherJoinsNorIgnoresAnUnlistedCluster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, "a", "b", "c")
		w.start("b")
		w.start("c")
		w.leader("b", "c")
		w.peers = []Peer{w.peer("a"), w.peer("x"), w.peer("z")} // short names recur in another domain
		x := w.start("x", w.misdirect("z:2", "c:2"))
		w.staysEmpty("x")
		want := "z (which leads to an unlisted cluster)"
		if got := x.Status().AbsentFounders; !slices.Contains(got, want) {
			t.Errorf("waits for %q, want %q", got, want)
		}
	})
}

func TestBootstrap_JoinsAClusterThatTheListNames(t *testing.T) {
	for name, listed := range map[string]Peer{
		"renamed host":    {ID: "new", RaftAddress: "c:1", APIAddress: "c:2"},
		"another address": {ID: "c", RaftAddress: "alias:1", APIAddress: "alias:2"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t)
				w.start("c")
				w.leader("c")
				w.peers = []Peer{listed, w.peer("x")}
				w.start("x", w.misdirect("alias:2", "c:2"))
				w.until("x is a voter", func() bool { return w.voters("c") == 2 })
			})
		})
	}
}

func TestBootstrap_JoinsAClusterThatTwoOtherNamesLeadTo(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, "c", "d")
		w.start("c")
		w.start("d")
		w.leader("c", "d")
		w.peers = []Peer{w.peer("c.corp"), w.peer("d.corp"), w.peer("x")}
		w.start("x", func(c *Config) {
			c.DialAPI = func(ctx context.Context, address string) (net.Conn, error) {
				return w.dial(ctx, strings.Replace(address, ".corp", "", 1))
			}
		})
		w.until("x is a voter", func() bool { return w.voters("c") == 3 })
	})
}

// With two entries, one wrong name would otherwise decide which cluster a node joins.
func TestBootstrap_RejoinsThroughAReplacedPeerOnlyIfItIsListed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, "x", "c", "d")
		for _, id := range []string{"x", "c", "d"} {
			w.start(id)
		}
		_, index := w.submit(w.leader("x", "c", "d"))
		w.caughtUp(index, "x", "c", "d")
		w.stop("x")
		delete(w.nodes, "x")
		w.peers = []Peer{w.peer("x"), w.peer("old")}
		w.start("x", w.misdirect("old:2", "c:2"))
		w.staysEmpty("x")
		w.stop("x")
		w.peers = []Peer{w.peer("x"), w.peer("c")}
		w.start("x")
		w.caughtUp(index, "x")
	})
}
