package cluster

import (
	"time"

	"github.com/hashicorp/raft"
)

// awaitFollower blocks until a follower answers a heartbeat of the given term, or until this node
// stops leading that term or the follower stops being a member.
//
// Each time entries fail to reach a follower, Raft doubles its backoff, up to ten seconds, and a
// successful heartbeat does not reset it. A node that came back would get no entries for that long,
// and the cluster would stall if another node failed meanwhile. So the transport withholds the
// error until the follower is back: Raft counts one failure and retries at once.
func (i *instance) awaitFollower(id raft.ServerID, term uint64) {
	if !i.started.Load() {
		return
	}
	since := raftadapter_Ack{term, i.rounds.Begin()}
	for !i.followers.Reachable(id) && i.raft.State() == raft.Leader && i.raft.CurrentTerm() == term && i.node.isListed(string(id)) {
		back, moved := i.rounds.Confirm("", []raft.Server{{ID: id, Suffrage: raft.Voter}}, since)
		if back {
			return
		}
		select {
		case <-moved:
		case <-time.After(i.conf.HeartbeatTimeout):
		case <-i.down:
			return
		}
	}
}
