package metrics

import "github.com/prometheus/client_golang/prometheus"

var (
	nodeInfo       = describe("node_info", "1, with what the node is.", "node", "cluster", "version")
	nodeLeads      = describe("node_leads", "Whether this node leads.")
	nodeHasLeader  = describe("node_has_leader", "Whether this node knows a leader.")
	nodeReady      = describe("node_ready", "Whether /readyz answers 200.")
	nodeDiskFree   = describe("node_disk_free_bytes", "Bytes that are left on the disk of the node's data.")
	nodeApplied    = describe("node_applied_index", "Last entry of the log that this node's state has.")
	nodeCommitted  = describe("node_committed_index", "Last entry that this node knows to be committed.")
	nodeBackedUp   = describe("node_backed_up_index", "Last entry that a backup which follows the log has told this node it has; 0 when none has.")
	nodeBehind     = describe("node_behind_entries", "Entries that another node's state has and this one's has not.")
	nodeLogBytes   = describe("node_log_bytes_total", "Bytes of the entries that this node has stored since it began.")
	nodeClockAhead = describe("node_clock_ahead_seconds", "By how much this node's wall clock is ahead of the cluster's time.")
	givesWay       = describe("namespace_gives_way", "1 for a namespace that the leader has slowed down for the sake of others within the last minute.", "namespace")
	members        = describe("members", "Nodes of the cluster, by whether this node reaches them.", "reachable")
)

// node tells what this node knows of itself and the others.
type node struct{ Node }

func (node) Describe(to chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{nodeInfo, nodeLeads, nodeHasLeader, nodeReady, nodeDiskFree, nodeApplied, nodeCommitted, nodeBackedUp, nodeBehind, nodeLogBytes, nodeClockAhead, givesWay, members} {
		to <- d
	}
}

func (n node) Collect(to chan<- prometheus.Metric) {
	s := n.Status()
	gauge(to, nodeInfo, 1, s.NodeID, s.ClusterID, s.Version)
	gauge(to, nodeLeads, yes(s.LeaderID != "" && s.LeaderID == s.NodeID))
	gauge(to, nodeHasLeader, yes(s.LeaderID != ""))
	gauge(to, nodeReady, yes(s.LeaderID != "" && n.Unready() == ""))
	if free, known := n.DiskFree(); known {
		gauge(to, nodeDiskFree, float64(free))
	}
	gauge(to, nodeApplied, float64(s.AppliedIndex))
	gauge(to, nodeCommitted, float64(s.CommitIndex))
	gauge(to, nodeBackedUp, float64(s.BackedUpIndex))
	counter(to, nodeLogBytes, s.LogBytes)
	for _, namespace := range s.GivingWay {
		gauge(to, givesWay, 1, namespace)
	}
	reached := 0
	for _, m := range s.Nodes {
		if m.Reachable {
			reached++
		}
		if m.ID == s.NodeID {
			gauge(to, nodeBehind, float64(m.Behind))
			gauge(to, nodeClockAhead, m.ClockAhead.Seconds())
		}
	}
	gauge(to, members, float64(reached), "yes")
	gauge(to, members, float64(len(s.Nodes)-reached), "no")
}
