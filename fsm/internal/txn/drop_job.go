package txn

import (
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/record"
)

// One range tombstone deletes a job of any size. But it forces a commit, after which the next read
// rebuilds Pebble's list of all range tombstones in the memtable, under the apply lock. With a
// thousand expiring functions a second, that delays every task by milliseconds. So a small job is
// deleted key by key.
//
// Both ways leave the same keys and spend no budget, so replicas need not agree on the way.

const (
	// maxDroppedKeys and maxDroppedBytes limit what counts as a small job.
	maxDroppedKeys  = 256
	maxDroppedBytes = 256 << 10
	// maxDroppingMicros is the work that an entry may do for these deletions, since the budget does
	// not limit them. After that, it uses range tombstones.
	maxDroppingMicros = 3000
)

// droppingWork is what DropJobData has cost in one entry.
type droppingWork struct {
	index  uint64
	micros int
}

// DropJobData deletes all data of a job.
func (t *Tx) DropJobData(j *job.Job) {
	if t.dropping.index != t.Index {
		t.dropping = droppingWork{index: t.Index}
	}
	before := t.workSoFar()
	prefix := record.KeyData(j.ID, 0)[:1+len(j.ID)]
	if t.mayDropKeys(j) && t.dropStoredKeys(prefix) {
		t.Env.EntryWork.Visits += t.Env.Writes.DeleteBuffered(prefix)
	} else {
		t.DropPrefix(prefix)
	}
	t.NoteDropped(j.ID, true)
	t.dropping.micros += t.workSoFar() - before
}

// workSoFar estimates the entry's work in microseconds. An obsolete key costs less than one.
func (t *Tx) workSoFar() int { return t.Env.EntryWork.Micros() + t.Env.EntryWork.Skipped }

// mayDropKeys reports whether to try a scan. That of a large map could pass millions of tombstones
// before it finds too many keys.
func (t *Tx) mayDropKeys(j *job.Job) bool {
	return j.Bytes <= maxDroppedBytes && t.dropping.micros < maxDroppingMicros
}

// dropStoredKeys deletes the stored keys with a prefix, and reports false if it has given up.
func (t *Tx) dropStoredKeys(prefix []byte) (complete bool) {
	var keys, bytes int
	complete = true
	t.scanStored(prefix, record.PrefixEnd(prefix), func(key, value []byte) bool {
		t.Del(key)
		keys++
		bytes += len(value)
		complete = keys <= maxDroppedKeys && bytes <= maxDroppedBytes
		return complete
	})
	return complete
}
