package cluster

import (
	"context"
	"log/slog"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/fanfold/fanfold/cluster/internal/transport"
)

// The limit of one second, in virtual time, holds whichever follower has the last entry.
func TestMissLeader_ASilentOneIsReplacedWithinASecond(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ids := []string{"n1", "n2", "n3"}
		w := newWorld(t, ids...)
		w.three()
		for round := range 10 {
			old := w.leader(ids...)
			_, index := w.submit(old)
			w.caughtUp(index, ids...)
			others := w.others(old, ids...)
			w.isolate(others[round%2])
			w.submit(old)
			w.isolate(old.id)
			w.heal(others[round%2])
			began := time.Now()
			w.leader(others...)
			if took := time.Since(began); took > time.Second {
				t.Errorf("round %d: the next leader came after %v", round, took)
			}
			w.heal(old.id)
			time.Sleep(2 * time.Second)
		}
	})
}

func TestMissLeader_AFollowerThatIsCutOffDisturbsNobody(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ids := []string{"n1", "n2", "n3"}
		w := newWorld(t, ids...)
		leader, others := w.three()
		term := leader.instance.Load().raft.CurrentTerm()
		for _, id := range others {
			time.Sleep(2 * time.Second)
			w.isolate(id)
			time.Sleep(3 * time.Second)
			w.heal(id)
		}
		_, index := w.submit(leader)
		w.caughtUp(index, ids...)
		if now := leader.instance.Load().raft.CurrentTerm(); now != term {
			t.Errorf("term %d, and %d before", now, term)
		}
	})
}

func TestElection_ASoleVoterWaitsOnlyIfAClusterCouldClaimIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		waits := func(id, raftAddress string) bool {
			began := time.Now()
			n := w.start(id, func(c *Config) { c.RaftAddress = raftAddress })
			w.leader(id)
			waited := time.Since(began) >= n.cfg.HeartbeatTimeout
			if err := w.stop(id); err != nil {
				t.Fatal(err)
			}
			return waited
		}
		if !waits("n1", "n1:1") {
			t.Error("a new node with a permanent address has not waited")
		}
		if waits("n1", "n1:1") {
			t.Error("a restarted node has waited")
		}
		if waits("n2", "n2:0") {
			t.Error("a new node without a permanent address has waited")
		}
	})
}

// slowVotes is a stable store whose writes are slow.
type slowVotes struct {
	raft.StableStore
	takes *atomic.Int64
}

func (s slowVotes) Set(key, value []byte) error {
	time.Sleep(time.Duration(s.takes.Load()))
	return s.StableStore.Set(key, value)
}

func TestVotedIn_SlowDisksElectALeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ids := []string{"n1", "n2", "n3"}
		w := newWorld(t, ids...)
		w.calls = transport.CallTimeout
		var takes atomic.Int64
		for _, id := range ids {
			w.start(id, func(c *Config) {
				open := c.OpenLogs
				c.OpenLogs = func(dir string) (LogStores, error) {
					stores, err := open(dir)
					stores.Stable = slowVotes{stores.Stable, &takes}
					return stores, err
				}
			})
		}
		old := w.leader(ids...)
		_, index := w.submit(old)
		w.caughtUp(index, ids...)
		takes.Store(int64(700 * time.Millisecond))
		w.isolate(old.id)
		w.submit(w.leader(w.others(old, ids...)...))
	})
}

// messageHandler sends log messages to a channel.
type messageHandler struct {
	slog.Handler
	heard chan string
}

func (l messageHandler) Handle(_ context.Context, r slog.Record) error {
	select {
	case l.heard <- r.Message:
	default:
	}
	return nil
}

func (l messageHandler) Enabled(context.Context, slog.Level) bool { return true }

func (l messageHandler) WithAttrs([]slog.Attr) slog.Handler { return l }

func (l messageHandler) WithGroup(string) slog.Handler { return l }

// leaderAmong waits for a leader that is not other.
func leaderAmong(t *testing.T, nodes map[string]*Node, other string) string {
	t.Helper()
	for t.Context().Err() == nil {
		for id, n := range nodes {
			if _, leads := n.Leading(); leads && id != other {
				return id
			}
		}
		time.Sleep(time.Millisecond)
	}
	t.Fatal("there is no leader")
	return ""
}
