//go:build full

package cluster

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/fanfold/fanfold/cluster/internal/transport"
)

// The test closes the leader's connections and its port, as killing its process would.
func TestSucceed_TheEndOfTheLeaderIsNoticedByItsConnections(t *testing.T) {
	t.Parallel() // it mostly waits, in real time
	var peers []Peer
	ports := freePorts(t, 6)
	for i, id := range []string{"n1", "n2", "n3"} {
		peers = append(peers, Peer{ID: id, RaftAddress: ports[2*i], APIAddress: ports[2*i+1]})
	}
	heard := make(chan string, 10_000)
	nodes := map[string]*Node{}
	for _, p := range peers {
		n, err := Open(Config{NodeID: p.ID, DataDir: t.TempDir(), Peers: peers, RaftAddress: p.RaftAddress, APIAddress: p.APIAddress,
			Logger: slog.New(messageHandler{heard: heard}), TimeoutMultiplier: 6})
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
	for followers := 0; followers < 2; { // until both know the leader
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
