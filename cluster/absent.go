package cluster

import (
	"time"

	"github.com/hashicorp/raft"
)

// Each time that entries do not reach a follower, Raft doubles its pause before the next try, up to ten seconds, and no heartbeat that is answered
// meanwhile shortens it. A node that is back would go without entries for as long, and the cluster stand still if another one left. So the error
// is kept from Raft while the follower is absent: it counts one failure, and tries again at once.

// awaitAbsent returns when a follower answers heartbeats of a term, or is none of that term any more.
func (i *instance) awaitAbsent(id raft.ServerID, term uint64) {
	if !i.started.Load() {
		return
	}
	since := answer{term, i.rounds.begin()}
	for !i.peers.reachable(id) && i.raft.State() == raft.Leader && i.raft.CurrentTerm() == term && i.node.isListed(string(id)) {
		back, moved := i.rounds.confirm("", []raft.Server{{ID: id, Suffrage: raft.Voter}}, since)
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
