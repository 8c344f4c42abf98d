package metrics

import "sync"

// catchUp tracks whether a node has caught up since it started. Until then its state is stale, so
// it must not be reported. Its totals would be lower than before the restart, which Prometheus
// takes for a counter reset and counts again, and its queues would show work that is already done.
type catchUp struct {
	Node
	mu      sync.Mutex
	target  uint64 // the cluster's log index when this node first learned it; 0 until then
	reached bool
}

func (c *catchUp) caughtUp() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.reached {
		return true
	}
	s := c.Status()
	if c.target == 0 && s.LeaderID == s.NodeID {
		c.target = s.LastLogIndex // a leader's log has every entry that was ever applied
	}
	if c.target == 0 {
		for _, m := range s.Nodes {
			if m.Leader && m.AppliedIndex != 0 { // the leader has reported its status
				c.target = max(m.AppliedIndex, s.CommitIndex)
			}
		}
	}
	c.reached = c.target != 0 && s.AppliedIndex >= c.target
	return c.reached
}
