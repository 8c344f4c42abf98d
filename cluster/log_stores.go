package cluster

import (
	"fmt"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/raft"

	"github.com/fanfold/fanfold/cluster/atomicfile"
	"github.com/fanfold/fanfold/cluster/internal/logstore"
	"github.com/fanfold/fanfold/cluster/internal/transport"
	"github.com/fanfold/fanfold/cluster/internal/wal"
)

// ErrInUse is returned for a data directory that another process has open.
var ErrInUse = atomicfile.ErrInUse

// LogStores are a node's log store and stable store. They are separate so that a vote never waits
// for a truncation of the log.
type LogStores struct {
	Log    raft.LogStore
	Stable raft.StableStore
	Close  func() error
}

// WALLogs opens or creates the stores in dir: the log in package wal, and the term and vote in
// raft-boltdb. An existing log stays in the store that it is in.
func WALLogs(dir string) (LogStores, error) { return WALLogsOn(vfs.Default, 0)(dir) }

// WALLogsOn is WALLogs for tests, with the log on fs and in segments of the given size (0: the
// default). fs must be a view of the operating system's files, because the stable store uses those.
func WALLogsOn(fs vfs.FS, segmentBytes int64) func(dir string) (LogStores, error) {
	return func(dir string) (LogStores, error) {
		stores, err := logstore.Open(dir, logstore.WAL, fs, wal.Options{SegmentBytes: segmentBytes})
		return LogStores(stores), err
	}
}

// BoltLogs is WALLogs, but creates a new log in raft-boltdb.
func BoltLogs(dir string) (LogStores, error) {
	stores, err := logstore.Open(dir, logstore.Bolt, vfs.Default, wal.Options{})
	return LogStores(stores), err
}

// LogsIn returns WALLogs for "wal" and "", and BoltLogs for "bolt".
func LogsIn(name string) (func(dir string) (LogStores, error), error) {
	switch logstore.Kind(name) {
	case logstore.WAL, "":
		return WALLogs, nil
	case logstore.Bolt:
		return BoltLogs, nil
	}
	return nil, fmt.Errorf("cluster: unknown log store %q: use %s or %s", name, logstore.WAL, logstore.Bolt)
}

// ServerAddress combines a node's two addresses into the one that Raft's configuration stores.
func ServerAddress(raftAddress, apiAddress string) raft.ServerAddress {
	return transport.JoinAddress(raftAddress, apiAddress)
}
