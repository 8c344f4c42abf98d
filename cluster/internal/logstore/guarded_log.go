package logstore

import (
	"errors"
	"fmt"

	"github.com/hashicorp/raft"
)

// ErrApplied reports that Raft tried to remove an entry that the state has applied.
var ErrApplied = errors.New("an applied entry cannot be removed")

// Guard is how the guarded stores reach the node.
type Guard struct {
	// Begin starts watching an operation for a stall, until end is called.
	Begin func(operation string) (end func())
	// Fail ends the process.
	Fail func(operation string, err error)
}

// deleteChunk is how many entries one transaction removes. A single large transaction would block
// bolt's only writer for seconds.
const deleteChunk = 2000

// GuardedLog watches every operation, ends the process on any error, and truncates in chunks. It
// never compacts an entry that the state has not flushed, and never truncates an applied entry from
// the tail.
type GuardedLog struct {
	raft.LogStore
	Guard
	// Floor returns the first index that compaction must keep. The flushed entry itself stays,
	// because Raft reads the entry before the first one that it sends.
	Floor func() uint64
	// Applied returns the last index that the state has applied.
	Applied func() uint64
	// Size counts the appended bytes. It may be nil.
	Size *SizeTracker
	// BeforeAppend may delay an append. It may be nil.
	BeforeAppend func()
}

func (g *GuardedLog) StoreLog(log *raft.Log) error { return g.StoreLogs([]*raft.Log{log}) }

func (g *GuardedLog) StoreLogs(logs []*raft.Log) error {
	if g.BeforeAppend != nil {
		g.BeforeAppend()
	}
	defer g.Begin("append to the log")()
	if err := g.check("append to the log", g.LogStore.StoreLogs(logs)); err != nil {
		return err
	}
	if g.Size != nil {
		g.Size.stored(logs)
	}
	return nil
}

func (g *GuardedLog) GetLog(index uint64, log *raft.Log) error {
	defer g.Begin("read the log")()
	err := g.LogStore.GetLog(index, log)
	if errors.Is(err, raft.ErrLogNotFound) {
		return raft.ErrLogNotFound // Raft compares it with ==
	}
	return g.check("read the log", err)
}

func (g *GuardedLog) FirstIndex() (uint64, error) {
	index, err := g.LogStore.FirstIndex()
	return index, g.check("read the log's first index", err)
}

func (g *GuardedLog) LastIndex() (uint64, error) {
	index, err := g.LogStore.LastIndex()
	return index, g.check("read the log's last index", err)
}

// DeleteRange removes low to high. A prefix is removed upward and a suffix downward, so that a
// crash leaves no gap.
func (g *GuardedLog) DeleteRange(low, high uint64) error {
	first, err := g.FirstIndex()
	if err != nil {
		return err
	}
	last, err := g.LastIndex()
	if err != nil || last == 0 {
		return err
	}
	low, high = max(low, first), min(high, last)
	if high < low {
		return nil
	}
	if high == last {
		return g.deleteBack(low, high)
	}
	return g.deleteFront(low, high)
}

func (g *GuardedLog) deleteFront(low, high uint64) error {
	floor := g.Floor()
	if floor == 0 {
		return nil
	}
	for high = min(high, floor-1); low <= high; low += deleteChunk {
		if err := g.deleteSome(low, min(high, low+deleteChunk-1)); err != nil {
			return err
		}
	}
	return nil
}

func (g *GuardedLog) deleteBack(low, high uint64) error {
	if applied := g.Applied(); low <= applied {
		err := fmt.Errorf("%w: Raft removes entries from %d on, but %d is applied", ErrApplied, low, applied)
		return g.check("truncate the log", err)
	}
	return deleteDownwards(g.deleteSome, low, high)
}

func (g *GuardedLog) deleteSome(low, high uint64) error {
	defer g.Begin("truncate the log")()
	return g.check("truncate the log", g.LogStore.DeleteRange(low, high))
}

func deleteDownwards(del func(low, high uint64) error, low, high uint64) error {
	for high >= low && high > 0 {
		from := low
		if high-low >= deleteChunk {
			from = high - deleteChunk + 1
		}
		if err := del(from, high); err != nil {
			return err
		}
		high = from - 1
	}
	return nil
}

// check ends the process on an error. After a failed append, hashicorp/raft is wrong about its last
// entry; after a failed fsync, the disk's state is unknown.
func (g Guard) check(what string, err error) error {
	if err != nil {
		g.Fail(what, err)
	}
	return err
}

// Discard removes the whole log. The state on disk must cover its committed entries.
func (g *GuardedLog) Discard() error {
	first, err := g.FirstIndex()
	if err != nil || first == 0 {
		return err
	}
	last, err := g.LastIndex()
	if err != nil {
		return err
	}
	return deleteDownwards(g.deleteSome, first, last)
}

// Holds reports whether the log has an entry with this index and term.
func (g *GuardedLog) Holds(index, term uint64) (bool, error) {
	var entry raft.Log
	switch err := g.GetLog(index, &entry); {
	case errors.Is(err, raft.ErrLogNotFound):
		return false, nil
	case err != nil:
		return false, err
	}
	return entry.Term == term, nil
}
