// Package resourcelimit divides a node's file descriptors and memory among their users, and
// enforces the shares of the API's callers.
//
// All replicas have the same clients, so whatever exhausts one leader exhausts the next. A node
// therefore keeps back what its stores and Raft need, and rejects the callers that do not fit.
package resourcelimit

import (
	"cmp"
	"math"
)

// Plan is the division of a node's resources.
type Plan struct {
	Tables     int // open tables of one state store; a node has two while it installs a snapshot
	Deliveries int // concurrent outgoing webhooks
	Handshakes int // unfinished handshakes on the Raft port
	// Connections limits the connections to the API port, and Idle those of them without a request.
	Connections, Idle int
	// Streams limits the streams and long polls.
	Streams int
	// Bytes limits the memory of large requests, and separately that of large responses.
	Bytes int64
	// MaxBody is the size of the largest request that fits into memory. One that exceeds Bytes is
	// admitted only while there is no other such request; see pool.reserve.
	MaxBody int64
	// RelayBytes limits what a follower buffers for each stream that it relays.
	RelayBytes int
	// Entries limits the log entries in one Raft message, and in the log's cache.
	Entries int
	// LogBytes limits the log, all of which Raft may read at once when the node starts, and the
	// entries that wait to be applied.
	LogBytes int64
}

const (
	maxTables     = 1000
	maxDeliveries = 256
	maxHandshakes = 1024
	// otherFiles covers the log's segments, the connections between nodes, and the tables that are
	// being written.
	otherFiles = 64
	// minConnections applies to a limit that is too low for a node.
	minConnections = 16
	// maxIdleConns applies when file descriptors are plentiful. A connection takes about 20 KB.
	maxIdleConns = 16384
	// memoryPerStream lets streams, which take about half of this each, use half of the memory.
	memoryPerStream = 96 << 10
	// maxBytes is Plan.Bytes when memory is plentiful.
	maxBytes = 512 << 20
	// baseMemory is what a node needs besides the copies of its largest request.
	baseMemory = 128 << 20
	// These are the sizes from ampleMemory on. They shrink in proportion to at most an eighth.
	maxRelayBytes = 1 << 20
	maxEntries    = 64
	maxLogBytes   = 256 << 20
	ampleMemory   = 2 << 30
)

// NewPlan divides a limit on open files and a memory limit in bytes. 0 means no limit.
func NewPlan(openFiles uint64, memory int64) Plan {
	files := cmp.Or(int(min(openFiles, math.MaxInt32)), math.MaxInt32)
	p := Plan{
		Tables: min(files/16+1, maxTables), Deliveries: min(files/16+1, maxDeliveries), Handshakes: min(files/32+8, maxHandshakes),
		Idle: min(files/2+1, maxIdleConns), Bytes: maxBytes, MaxBody: math.MaxInt64,
		RelayBytes: maxRelayBytes, Entries: maxEntries, LogBytes: maxLogBytes,
	}
	p.Connections = max(files-otherFiles-2*p.Tables-p.Deliveries-p.Handshakes, minConnections)
	p.Streams = p.Connections / 2 // a worker has a second connection for its other calls
	if memory > 0 {
		p.Streams = int(min(int64(p.Streams), memory/memoryPerStream))
		p.Bytes, p.MaxBody = min(memory/16, maxBytes), max(memory/8, (memory-baseMemory)/requestCopies)
		eighths := int(min(max(memory/(ampleMemory/8), 1), 8))
		p.RelayBytes, p.Entries, p.LogBytes = maxRelayBytes/8*eighths, maxEntries/8*eighths, maxLogBytes/8*int64(eighths)
	}
	return p
}
