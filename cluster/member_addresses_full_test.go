//go:build full

package cluster

import (
	"context"
	"net"
	"sync"
	"testing"
	"time"
)

func TestNode_RecoversFromStaleDNS(t *testing.T) {
	t.Parallel() // it mostly waits, in real time
	ids := []string{"a", "b", "c"}
	var peers []Peer
	for _, id := range ids {
		peers = append(peers, Peer{ID: id, RaftAddress: id + ":1", APIAddress: id + ":2"})
	}
	dir := t.TempDir()
	until := func(what string, holds func() bool) {
		t.Helper()
		for end := time.Now().Add(time.Minute); !holds(); time.Sleep(20 * time.Millisecond) {
			if time.Now().After(end) {
				t.Fatal("never happened:", what)
			}
		}
	}
	for _, stale := range []bool{false, true} {
		dns := &resolver{listeners: map[string]string{}, stale: stale, misled: map[string]bool{}}
		var nodes []*Node
		for _, id := range ids {
			n, err := Open(Config{
				NodeID: id, DataDir: dir + "/" + id, Peers: peers, WaitForPeers: true, Logger: testLogger(), Exit: func(int) {},
				RaftAddress: "127.0.0.1:0", APIAddress: "127.0.0.1:0",
				DialRaft: func(name string, _ time.Duration) (net.Conn, error) { return dns.dial(id, name) },
				DialAPI:  func(_ context.Context, name string) (net.Conn, error) { return dns.dial(id, name) },
			})
			if err != nil {
				t.Fatal(err)
			}
			defer n.Close()
			dns.listeners[id+":1"], dns.listeners[id+":2"] = n.cfg.RaftAddress, n.api.Addr().String()
			nodes = append(nodes, n)
		}
		for _, n := range nodes {
			go n.Run(t.Context())
		}
		until("every node has dialed the wrong ones", func() bool {
			dns.mu.Lock()
			defer dns.mu.Unlock()
			dns.stale = dns.stale && len(dns.misled) < 12
			return !dns.stale
		})
		for _, n := range nodes {
			until(n.cfg.NodeID+" is ready, and reaches each API", func() bool {
				for _, p := range peers {
					if status, err := n.quickStatusOf(t.Context(), p.APIAddress); err != nil || status.NodeId != p.ID {
						return false
					}
				}
				_, led := n.LeaderAPI()
				return led && n.Unready() == "" && n.ClusterID() != ""
			})
		}
		var closing sync.WaitGroup
		for _, n := range nodes {
			closing.Go(func() { _ = n.Close() })
		}
		closing.Wait()
	}
}
