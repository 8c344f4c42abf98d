package cluster

import (
	"testing"
	"testing/synctest"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/raft"
)

// crashRecorder keeps what a failure of the power would leave of a node after each write to its log and votes.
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

// recordCrashes starts a node, and stops it when it leads or, without others, has begun.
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

func TestFound_AFirstStartThatEndsAnywhereIsTakenUp(t *testing.T) {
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

// TestFound_AFounderThatEndedHalfwayIsTakenIn: the others may have begun without it.
func TestFound_AFounderThatEndedHalfwayIsTakenIn(t *testing.T) {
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
