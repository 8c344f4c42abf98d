package sdktest

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/google/go-cmp/cmp"
	"github.com/hashicorp/raft"

	"github.com/fanfold/fanfold/cluster"
)

// Differences compares the logs and the stored records of the running nodes. A divergence may
// depend on timing and not happen again, so its report must be enough to find the cause.
func (c *Cluster) Differences() string {
	var report strings.Builder
	var first *node
	for _, n := range c.all() {
		switch {
		case n.current() == nil:
		case first == nil:
			first = n
		default:
			names := fmt.Sprintf("(-%s +%s)", first.peer.ID, n.peer.ID)
			fmt.Fprintf(&report, "log %s:\n%s\n", names, cmp.Diff(first.entries(), n.entries()))
			fmt.Fprintf(&report, "state %s:\n%s\n", names, cmp.Diff(first.records(), n.records()))
		}
	}
	return report.String()
}

func (n *node) entries() map[uint64]string {
	entries := map[uint64]string{}
	index, _ := n.log.FirstIndex()
	for entry := new(raft.Log); n.log.GetLog(index, entry) == nil; index++ {
		entries[index] = fmt.Sprintf("term %d: %x", entry.Term, entry.Data)
	}
	return entries
}

func (n *node) records() map[string]string {
	records := map[string]string{}
	v := n.current().Machine().View()
	defer v.Close()
	v.Disk.Scan(nil, nil, func(key, value []byte) bool {
		records[fmt.Sprintf("%x", key)] = fmt.Sprintf("%x", value)
		return true
	})
	return records
}

// bareCluster returns a cluster whose nodes have not started.
func bareCluster(ids ...string) *Cluster {
	c := &Cluster{
		virtual: true, rewired: make(chan struct{}),
		nodes: map[string]*node{}, transports: map[raft.ServerAddress]*raftTransport{},
	}
	for _, id := range ids {
		c.nodes[id] = newNode(c, cluster.Peer{ID: id, RaftAddress: id + ":1", APIAddress: id + ":2"}, nil)
	}
	return c
}

// A killed node loses what it writes from then on. If its acknowledgment counted, a quorum could
// commit an entry that only one node has.
func TestKill_DiscardsTheResponsesThatTheNodeStillOwes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := bareCluster("leader", "follower")
		leader := c.newTransport(c.nodes["leader"], c.nodes["leader"].log)
		follower := c.newTransport(c.nodes["follower"], c.nodes["follower"].log)
		go func() {
			request := <-follower.Consumer()
			c.unplug(c.nodes["follower"].peer)
			request.Respond(&raft.AppendEntriesResponse{Success: true}, nil)
		}()
		request := &raft.AppendEntriesRequest{Entries: []*raft.Log{{Index: 1}}}
		err := leader.AppendEntries("follower", follower.LocalAddr(), request, new(raft.AppendEntriesResponse))
		if !errors.Is(err, errUnplugged) {
			t.Errorf("AppendEntries returns %v", err)
		}
	})
}

// A node that is killed just after its start may create its transport afterwards. If that counted
// as a running node, it would be told to campaign forever, and the others would never get a leader.
func TestKill_KeepsANodeOffTheNetworkThatStartsRaftLate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := NewCluster(t, 3)
		n := c.node("node1")
		startRaft := n.config(nil).RaftTransport
		c.Kill("node1")
		if _, err := startRaft(); err != nil {
			t.Fatal(err)
		}
		if c.transport(raftAddress(n.peer)) != nil {
			t.Error("the killed node is on the network")
		}
		if c.Leader() == "" {
			t.Error("the other nodes have no leader")
		}
	})
}

func TestKill_KeepsANodeFromForwardingCalls(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := NewCluster(t, 3)
		dial := c.node("node1").config(nil).DialAPI
		c.Kill("node1")
		if _, err := dial(t.Context(), c.node("node2").peer.APIAddress); !errors.Is(err, errUnplugged) {
			t.Errorf("the dial of the killed node returns %v", err)
		}
	})
}
