package logstore

import (
	"runtime"
	"slices"
	"sync"

	"github.com/hashicorp/raft"
)

// LeaderLog lets a leader replicate entries while its own disk is still writing them, so that a
// commit waits for one write instead of two in sequence (Ongaro, Consensus: Bridging Theory and
// Practice, 10.2.1).
//
// Raft counts the leader's copy as soon as StoreLogs returns. Four rules ensure that an entry lost
// in a crash is as if it had never been appended:
//
//   - No entry is applied, or announced to followers as committed, before it is on this disk.
//   - The first entry of a term is written synchronously, because it commits those of older terms.
//   - So is a membership change. Raft starts the next change once this one is committed, and losing
//     both could leave two disjoint majorities.
//   - The term does not change until all entries are written. Only then may this node acknowledge
//     another leader's entries.
//
// The engine's pipeline depth limits the entries that wait.
type LeaderLog struct {
	raft.LogStore
	hasFollowers func() bool
	down         <-chan struct{}

	term uint64 // of the last entry; used only by Raft's main loop

	mu      sync.Mutex // guards what follows
	changed *sync.Cond // signals a change of unwritten or err
	writing bool
	// unwritten are the entries that are not on disk yet, in index order.
	unwritten []*raft.Log
	err       error // of a failed write; the node is exiting
}

// NewLeaderLog wraps a store. hasFollowers reports whether this node leads other voters, and down
// is closed when Raft shuts down.
func NewLeaderLog(store raft.LogStore, hasFollowers func() bool, down <-chan struct{}) *LeaderLog {
	l := &LeaderLog{LogStore: store, hasFollowers: hasFollowers, down: down}
	l.changed = sync.NewCond(&l.mu)
	return l
}

func (l *LeaderLog) StoreLog(log *raft.Log) error { return l.StoreLogs([]*raft.Log{log}) }

// StoreLogs is called only by Raft's main loop.
func (l *LeaderLog) StoreLogs(logs []*raft.Log) error {
	if term := logs[0].Term; term != l.term || logs[0].Type == raft.LogConfiguration || !l.hasFollowers() { // a membership change comes alone
		l.term = term
		if err := l.WaitAll(); err != nil {
			return err
		}
		return l.LogStore.StoreLogs(logs)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.err != nil {
		return l.err
	}
	l.unwritten = append(l.unwritten, logs...)
	if !l.writing {
		l.writing = true
		go l.write()
	}
	return nil
}

// write drains unwritten. Entries that arrive during one write go into the next.
func (l *LeaderLog) write() {
	runtime.Gosched() // let replication start first: fdatasync may occupy the only CPU
	l.mu.Lock()
	defer l.mu.Unlock()
	for len(l.unwritten) > 0 && l.err == nil {
		some := slices.Clone(l.unwritten)
		l.mu.Unlock()
		err := l.LogStore.StoreLogs(some)
		l.mu.Lock()
		l.err = err
		if err == nil {
			l.unwritten = slices.Delete(l.unwritten, 0, len(some))
		}
		l.changed.Broadcast()
	}
	l.writing = false
}

// Wait blocks until the entry at index is on disk, so that it may be applied.
func (l *LeaderLog) Wait(index uint64) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.waitLocked(index)
}

// WaitAll blocks until all entries stored before the call are on disk.
func (l *LeaderLog) WaitAll() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if n := len(l.unwritten); n > 0 {
		return l.waitLocked(l.unwritten[n-1].Index)
	}
	return l.err
}

// waitLocked is Wait with mu held.
func (l *LeaderLog) waitLocked(index uint64) error {
	for l.err == nil && len(l.unwritten) > 0 && l.unwritten[0].Index <= index {
		l.changed.Wait()
	}
	return l.err
}

// Written limits a commit index to what is on disk.
func (l *LeaderLog) Written(committed uint64) uint64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.unwritten) > 0 {
		return min(committed, l.unwritten[0].Index-1)
	}
	return committed
}

// GetLog also returns unwritten entries, so that they can be replicated.
func (l *LeaderLog) GetLog(index uint64, log *raft.Log) error {
	l.mu.Lock()
	if len(l.unwritten) > 0 && index >= l.unwritten[0].Index {
		defer l.mu.Unlock()
		if at := index - l.unwritten[0].Index; at < uint64(len(l.unwritten)) {
			*log = *l.unwritten[at]
			return nil
		}
		return raft.ErrLogNotFound
	}
	l.mu.Unlock()
	return l.LogStore.GetLog(index, log)
}

// DeleteRange waits for the disk first. Otherwise a prefix could look like the whole log, and its
// removal would be rejected.
func (l *LeaderLog) DeleteRange(low, high uint64) error {
	if err := l.WaitAll(); err != nil {
		return err
	}
	return l.LogStore.DeleteRange(low, high)
}

// Stable wraps the stable store, so that the term changes only after the log is written.
func (l *LeaderLog) Stable(store raft.StableStore) raft.StableStore { return &termStore{store, l} }

// termStore delays changes of the term and vote until the log is written.
type termStore struct {
	raft.StableStore
	log *LeaderLog
}

func (s *termStore) Set(key, value []byte) error {
	s.waitForLog()
	return s.StableStore.Set(key, value)
}

func (s *termStore) SetUint64(key []byte, value uint64) error {
	s.waitForLog()
	return s.StableStore.SetUint64(key, value)
}

// waitForLog blocks until the log is written. After a failed write the process exits; in tests,
// where it does not, Raft must stay silent until it is shut down.
func (s *termStore) waitForLog() {
	if err := s.log.WaitAll(); err != nil {
		<-s.log.down
	}
}
