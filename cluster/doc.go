// Package cluster (server internals) runs a Fanfold node: a replica of the state machine, kept
// consistent by Raft, with the API on top and, while the node leads, the engine.
//
// To run a node inside an application, use package sdk/embedded.
//
// Open checks a Config and returns a Node. Node.Run in node.go lists everything that runs in it.
//
//	bootstrap*.go         an empty node bootstraps a cluster or joins one
//	raft.go               one hashicorp/raft instance, from start to shutdown
//	election.go           fast detection of a failed leader
//	leadership.go         one term of leadership: barrier, engine, transfer
//	handover.go           a leader whose API cannot be called gives up leadership
//	lag.go                how far a node is behind, and which voter should lead next
//	log.go                engine.Log over Raft: which errors are failures, and which unknown outcomes
//	reconcile.go          consistency of the log with the state, at startup and after a snapshot
//	member*.go            adding, removing and joining; members' addresses and certificates
//	state_*.go            comparison of the replicas' state hashes and internal errors
//	disk.go               what the disk monitor needs from the node
//	offline.go            entry points of the tools for stopped nodes, including restore
//
// Subdirectories:
//
//	atomicfile               file writes that survive a power failure
//	authority                the certificate authority for mutual TLS
//	backup                   the format of backup files
//	secret                   the CA and the backup key that derive from a cluster's secret
//	statusview               summaries and health checks that the command line and the dashboard show
//	tzdata                   the rules of time zones
//
//	internal/api             the API that a node serves
//	internal/authprobe       asking another node whether its cluster has tokens
//	internal/bulk            selection of the jobs of bulk operations
//	internal/connrecycle     closing of API connections without failing a call
//	internal/dashboard       the web UI
//	internal/datadir         the files of the data directory
//	internal/diskpressure    backpressure when disks fill up, reclaiming space, and the ballast
//	internal/diskwatchdog    detection of stalled and full disks
//	internal/exit            a node's exit codes
//	internal/foreigncluster  finding other clusters at the addresses of a node's peers
//	internal/httpapi         the plain HTTP API under /v1/
//	internal/humanize        formatting of numbers, sizes and durations
//	internal/inputmatch      tests of a job's input against a filter
//	internal/jobdetail       the additional reads of the dashboard's job page
//	internal/jobindex        in-memory indexes for listing, counting and searching jobs
//	internal/logstore        Raft's log and stable stores, with checksums
//	internal/metrichistory   30 days of throughput, failures and latency
//	internal/metrics         Prometheus metrics
//	internal/offline         tools for the data directory of a stopped node
//	internal/openapi         the OpenAPI document
//	internal/operatortest    a test workload that acts as a cluster's operator
//	internal/problems        what needs attention in a namespace
//	internal/raftadapter     additions to hashicorp/raft: read index, reachability, logging
//	internal/replica         Raft's FSM and snapshots; the state directory is the snapshot
//	internal/reqlimit        limits on a request's cost before its handler runs
//	internal/resourcelimit   shares of file descriptors and memory
//	internal/restorewindow   the time until which the continuous backup has everything
//	internal/signalcheck     compares the value of a signal with an example of its type
//	internal/sso             single sign-on for the dashboard
//	internal/statecheckrange the order of the key ranges that state checks compare
//	internal/strictjson      strict JSON for requests that are written by hand
//	internal/transport       Raft connections, and TLS on both ports
//	internal/wal             Raft's write-ahead log
//	internal/webhooksender   outgoing webhooks
//
// Invariants:
//
//   - Every replica applies each committed entry once, in order. Package fsm skips entries that it
//     has already applied, so replay after a crash is exact.
//   - The log is never compacted past the state on disk (logstore.GuardedLog), and never conflicts
//     with the state (reconcile.go).
//   - A disk that hangs or fails stops the process with a specific exit code (exit.go), so that a
//     leader that cannot write does not keep its leadership.
package cluster
