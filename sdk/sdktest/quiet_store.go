package sdktest

import (
	"runtime"

	"github.com/hashicorp/raft"
)

// quietStore is a node's raftStore under virtual time. It helps an idle cluster to stay asleep.
type quietStore struct {
	*raftStore
	written chan<- struct{} // see Cluster.raftWrote
}

// StoreLogs appends to the log.
func (s quietStore) StoreLogs(logs []*raft.Log) error {
	defer s.noteWrite()
	return s.raftStore.StoreLogs(logs)
}

// Set stores a term or a vote.
func (s quietStore) Set(key, value []byte) error {
	defer s.noteWrite()
	return s.raftStore.Set(key, value)
}

// SetUint64 stores a term.
func (s quietStore) SetUint64(key []byte, value uint64) error {
	defer s.noteWrite()
	return s.raftStore.SetUint64(key, value)
}

func (s quietStore) noteWrite() {
	select {
	case s.written <- struct{}{}:
	default:
	}
}

// FirstIndex ends the goroutine in which Raft's leader updates a gauge of the log's age. That runs
// every ten seconds, three million times in a virtual year, and Raft has no setting for it. Nothing
// waits for the goroutine. If Raft renames it, TestCluster_DaysCostNothing fails.
func (s quietStore) FirstIndex() (uint64, error) {
	if calledFrom("github.com/hashicorp/raft.emitLogStoreMetrics") {
		runtime.Goexit()
	}
	return s.raftStore.FirstIndex()
}

// calledFrom reports whether a function is among the nearest callers.
func calledFrom(function string) bool {
	callers := make([]uintptr, 16)
	frames := runtime.CallersFrames(callers[:runtime.Callers(2, callers)])
	for {
		frame, more := frames.Next()
		if frame.Function == function || !more {
			return frame.Function == function
		}
	}
}
