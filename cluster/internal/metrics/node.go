package metrics

import "github.com/prometheus/client_golang/prometheus"

var (
	nodeInfo       = describe("node_info", "Always 1; the labels identify the node.", "node", "cluster", "version")
	nodeLeads      = describe("node_leads", "Whether this node is the leader.")
	nodeHasLeader  = describe("node_has_leader", "Whether this node knows a leader.")
	nodeReady      = describe("node_ready", "Whether /readyz returns 200.")
	nodeDiskFree   = describe("node_disk_free_bytes", "Free space on the disk of the data directory.")
	nodeStateBytes = describe("node_state_bytes", "Size of this node's state on disk.")
	nodeKeptBytes  = describe("node_kept_bytes", "Size of the stored jobs: their inputs and results, plus 256 bytes each.")
	nodeRejecting  = describe("node_disk_rejecting", "Whether the cluster rejects new jobs for lack of disk space, as this node sees it.")
	nodePaused     = describe("node_disk_paused", "Whether dispatch, child jobs and scheduled runs are paused for lack of disk space.")
	nodeRejected   = describe("node_disk_rejected_requests_total", "Submission requests that this node rejected for lack of disk space.")
	nodeStreams    = describe("node_streams", "Open streams and long polls of workers and waiting clients.")
	nodeMaxStreams = describe("node_streams_limit", "Limit on streams and long polls, which follows from the node's open files and memory.")
	nodeNoStream   = describe("node_streams_rejected_total", "Streams and long polls that this node rejected at its limit.")
	nodeShed       = describe("node_memory_shed_requests_total", "Large requests and responses that this node rejected or aborted for lack of memory.")
	nodeApplied    = describe("node_applied_index", "Index of the last log entry that this node applied.")
	nodeCommitted  = describe("node_committed_index", "Highest log index that this node knows is committed.")
	nodeFollowed   = describe("node_backup_following", "1 if a continuous backup has contacted this node since it started.")
	nodeBackedUp   = describe("node_backed_up_index", "Last log index that a continuous backup confirmed to this node; 0 if none.")
	nodeBehind     = describe("node_behind_entries", "Log entries by which this node lags the most advanced node.")
	nodeLogBytes   = describe("node_log_bytes_total", "Bytes appended to the log since this node started.")
	nodeClockAhead = describe("node_clock_ahead_seconds", "Offset of this node's wall clock from the cluster's time.")
	nodeDiverged   = describe("node_state_diverged", "Whether this node's state differs from that of a majority of the voters.")
	nodeDisputed   = describe("node_state_disputed", "Whether this node's state differs from another voter's while no majority agrees.")
	nodeVerified   = describe("node_state_verified_index", "Last log index at which this node's state hash matched the majority's; 0 if none since it started.")
	certificateEnd = describe("node_certificate_expiry_timestamp_seconds", "When this node's certificate expires; absent without TLS.")
	tokenEnd       = describe("token_expiry_timestamp_seconds", "When the next token of a role expires; absent if none will.", "role")
	throttled      = describe("namespace_gives_way", "1 if the leader throttled the namespace as a noisy neighbor in the last minute.", "namespace")
	members        = describe("members", "Cluster members, by whether this node can reach them.", "reachable")

	restorePaused = describe("restore_paused",
		"Whether the cluster was restored from a backup and has not been resumed.")

	failuresTolerated = describe("failures_tolerated",
		"How many more voters can fail before the cluster stops, as this node sees it.")
	restorableUntil = describe("restorable_until_timestamp_seconds",
		"Time until which the continuous backup has everything; 0 if it is broken, and absent if none has reported.")
)

// node collects this node's status and its view of the other members.
type node struct{ Node }

func (node) Describe(to chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{
		nodeInfo, nodeLeads, nodeHasLeader, nodeReady, nodeDiskFree, nodeStateBytes, nodeKeptBytes, nodeRejecting,
		nodeRejected, nodeApplied, nodeCommitted, nodeBackedUp, nodeFollowed, nodeBehind, nodeLogBytes, nodeClockAhead,
		nodePaused, nodeDiverged, nodeDisputed, nodeVerified, throttled, members,
		nodeStreams, nodeMaxStreams, nodeNoStream, nodeShed, certificateEnd, tokenEnd,
		failuresTolerated, restorableUntil, restorePaused,
	} {
		to <- d
	}
}

func (n node) Collect(to chan<- prometheus.Metric) {
	s := n.Status()
	gauge(to, nodeInfo, 1, s.NodeID, s.ClusterID, s.Version)
	gauge(to, nodeLeads, boolValue(s.LeaderID != "" && s.LeaderID == s.NodeID))
	gauge(to, nodeHasLeader, boolValue(s.LeaderID != "" || s.Blocked != "")) // so that its unreadiness alerts
	gauge(to, nodeReady, boolValue(s.LeaderID != "" && n.Unready() == "" && s.ClusterVersion >= s.MinVersion))
	if free, known := n.DiskFree(); known {
		gauge(to, nodeDiskFree, float64(free))
	}
	gauge(to, nodeStateBytes, float64(s.Disk.StateBytes))
	gauge(to, nodeKeptBytes, float64(s.Disk.KeptBytes))
	gauge(to, nodeRejecting, boolValue(s.Disk.Rejecting != ""))
	gauge(to, nodePaused, boolValue(s.Disk.PausedMS != 0))
	gauge(to, restorePaused, boolValue(s.RestorePaused))
	counter(to, nodeRejected, s.Disk.Rejected)
	gauge(to, nodeStreams, float64(s.Load.Streams))
	gauge(to, nodeMaxStreams, float64(s.Load.MaxStreams))
	counter(to, nodeNoStream, s.Load.RejectedStreams)
	counter(to, nodeShed, s.Load.ShedRequests)
	gauge(to, nodeApplied, float64(s.AppliedIndex))
	gauge(to, nodeCommitted, float64(s.CommitIndex))
	gauge(to, nodeFollowed, boolValue(s.BackupFollows))
	gauge(to, nodeBackedUp, float64(s.BackedUpIndex))
	gauge(to, failuresTolerated, float64(s.FailuresTolerated()))
	if r := s.Restorable; r.UntilMS != 0 || r.BrokenMS != 0 {
		gauge(to, restorableUntil, float64(r.UntilMS/1000))
	}
	gauge(to, nodeDiverged, boolValue(s.DivergedIndex != 0))
	gauge(to, nodeDisputed, boolValue(s.DisputedIndex != 0))
	gauge(to, nodeVerified, float64(s.VerifiedIndex))
	counter(to, nodeLogBytes, s.LogBytes)
	for _, namespace := range s.GivingWay {
		gauge(to, throttled, 1, namespace)
	}
	if !s.CertificateExpires.IsZero() {
		gauge(to, certificateEnd, float64(s.CertificateExpires.Unix()))
	}
	n.collectTokens(to, s.ClockMS)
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

// collectTokens labels by role, because only administrators may see the names of tokens.
func (n node) collectTokens(to chan<- prometheus.Metric, nowMS int64) {
	set := n.Machine().Tokens()
	if set == nil {
		return
	}
	next := map[string]int64{}
	for _, t := range set.List() {
		if role := t.Role.String(); t.ExpiresMS > nowMS && (next[role] == 0 || t.ExpiresMS < next[role]) {
			next[role] = t.ExpiresMS
		}
	}
	for role, ms := range next {
		gauge(to, tokenEnd, float64(ms/1000), role)
	}
}
