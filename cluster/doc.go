// Package cluster runs a Fanfold node: a replica of the state machine, kept consistent by Raft,
// with the API on top and, while the node leads, the engine.
//
// Open checks a Config and returns a Node. Node.Run in node.go lists everything that runs in it.
//
//	bootstrap.go          an empty node bootstraps a cluster or joins one
//	raft.go               one hashicorp/raft instance, from start to shutdown
//	election.go           fast detection of a failed leader
//	leadership.go         one term of leadership: barrier, engine, transfer
//	log.go                engine.Log over Raft: which errors are failures, and which unknown outcomes
//	reconcile.go          consistency of the log with the state, at startup and after a snapshot
//	member*.go            adding, removing and joining; members' addresses and certificates
//	state_*.go            comparison of the replicas' state hashes and internal errors
//	disk_space.go         backpressure when disks fill up
//	restore.go            a new cluster from a backup
//	offline_*.go          tools for the data directory of a stopped node
//	api                   the API that a node serves
//	internal/replica      Raft's FSM and snapshots; the state directory is the snapshot
//	internal/datadir      the files of the data directory
//	internal/logstore     Raft's log and stable stores, with checksums
//	internal/raftadapter  additions to hashicorp/raft: read index, reachability, logging
//	internal/transport    Raft connections, and TLS on both ports
//	internal/diskguard    detection of stalled and full disks
//	internal/delivery     outgoing webhooks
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
