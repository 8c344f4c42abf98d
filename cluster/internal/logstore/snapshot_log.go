package logstore

import (
	"errors"
	"slices"

	"github.com/hashicorp/raft"
)

// SnapshotLog joins a log to the installed snapshot after which it starts.
//
// Once hashicorp/raft has later entries, it looks for a request's previous entry only in the log.
// A follower would then reject the first entries after the snapshot if the leader repeats them, or
// a new leader replaces them, and would receive the same snapshot again and again.
type SnapshotLog struct {
	raft.LogStore
	// Flushed returns the last entry of the state on disk.
	Flushed func() (index, term uint64)
}

// standIn is the type of an entry of which only the index and term are known.
const standIn raft.LogType = 255

// HasStandIn reports whether one of the entries lacks its content, and so must not be replicated.
func HasStandIn(entries []*raft.Log) bool {
	return slices.ContainsFunc(entries, func(e *raft.Log) bool { return e.Type == standIn })
}

// GetLog returns a stand-in for the snapshot's last entry.
func (l SnapshotLog) GetLog(index uint64, log *raft.Log) error {
	err := l.LogStore.GetLog(index, log)
	if !errors.Is(err, raft.ErrLogNotFound) {
		return err
	}
	last, term := l.Flushed()
	if index != last || last == 0 {
		return err
	}
	*log = raft.Log{Index: index, Term: term, Type: standIn}
	return nil
}

// StoreLogs rejects the start of the log once the state has it. A node that was empty when it
// installed the snapshot would otherwise accept a delayed request, which leaves a gap.
func (l SnapshotLog) StoreLogs(logs []*raft.Log) error {
	if len(logs) > 0 && logs[0].Index == 1 {
		if last, _ := l.Flushed(); last > 0 {
			return errors.New("the entries are older than the installed snapshot")
		}
	}
	return l.LogStore.StoreLogs(logs)
}
