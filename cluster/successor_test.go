package cluster

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/fanfold/fanfold/cluster/internal/transport"
)

// messageHandler hears what nodes say.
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
func (l messageHandler) WithAttrs([]slog.Attr) slog.Handler       { return l }
func (l messageHandler) WithGroup(string) slog.Handler            { return l }

// TestSucceed_TheEndOfTheLeaderIsNoticedByItsConnections ends what a killed process would: the leader's connections, and its port.
func TestSucceed_TheEndOfTheLeaderIsNoticedByItsConnections(t *testing.T) {
	var peers []Peer
	for _, id := range []string{"n1", "n2", "n3"} {
		peers = append(peers, Peer{ID: id, RaftAddress: freePort(t), APIAddress: freePort(t)})
	}
	heard := make(chan string, 10_000)
	nodes := map[string]*Node{}
	for _, p := range peers {
		n, err := Open(Config{NodeID: p.ID, DataDir: t.TempDir(), Peers: peers, RaftAddress: p.RaftAddress, APIAddress: p.APIAddress,
			Logger: slog.New(messageHandler{heard: heard}), TimeoutMultiplier: 2})
		if err != nil {
			t.Fatal(err)
		}
		ended := make(chan error, 1)
		go func() { ended <- n.Run(context.Background()) }()
		t.Cleanup(func() {
			if err := errors.Join(n.Close(), <-ended); err != nil && !strings.Contains(err.Error(), "closed") {
				t.Log(err)
			}
		})
		nodes[p.ID] = n
	}
	first := leaderAmong(t, nodes, "")
	for followers := 0; followers < 2; { // both have heard of it
		followers = 0
		for id, n := range nodes {
			if i := n.instance.Load(); id != first && i != nil {
				if _, leader := i.raft.LeaderWithID(); string(leader) == first {
					followers++
				}
			}
		}
		time.Sleep(time.Millisecond)
	}
	for len(heard) > 0 {
		<-heard
	}
	if err := transport.Close(nodes[first].instance.Load().transport); err != nil {
		t.Fatal(err)
	}
	for said := range heard {
		if strings.HasPrefix(said, "the leader's process has exited") {
			break
		}
	}
	if next := leaderAmong(t, nodes, first); next == first {
		t.Errorf("%s still leads", next)
	}
}

// leaderAmong waits for a leader other than one.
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

func freePort(t *testing.T) string {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	return l.Addr().String()
}
