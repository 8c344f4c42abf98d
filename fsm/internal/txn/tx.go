package txn

import (
	"bytes"

	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/dispatch"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
)

// Tx is a transaction: the state between two commits, which may span several log entries. Reads see
// the store, overlaid by the write buffer and by the decoded records in memory.
type Tx struct {
	Env            *Env
	ResultReturned bool                            // Apply has returned Result, so it must not be modified
	BaseIndex      uint64                          // the applied index when the transaction began
	refs           map[record.GraphHash]*graphRefs // graph reference counts that were loaded; may be nil
	refList        []*graphRefs                    // the values of refs, in load order
	TimerWork      int                             // work of this entry's timers; see MaxTimerWork
	Cost           int                             // spent by this entry; see EntryBudget
	Jobs           []*job.Job                      // the jobs that the transaction has accessed
	Loaded         []*job.Job                      // those of Jobs that it added to the cache
	tasks          map[record.TaskRef]*taskRecord
	taskList       []*taskRecord
	inheritedTasks int // how many of taskList came from the previous transaction
	dirtyLeases    []dirtyLease
	NewRanges      []*LeaseRange         // granted since the last commit
	ExtraGrants    int                   // leases of this entry in Grant.Items
	dropped        map[record.JobID]bool // see NoteDropped: true for all data, false for one run's
	dropping       droppingWork
	prompt         promptTimers

	Index        uint64 // of the current entry
	Now          int64  // elapsed time, unix ms; see timers.go
	Wall         int64  // wall time, unix ms
	NextFencePos uint32 // position of this entry's next fencing token
	Result       *Result

	Retired         int              // jobs that retention has purged or indexed in this entry
	SpeculativeMaps []record.TaskRef // maps to examine for slow items in this entry

	HashRequest *fsmpb.HashState // of this entry, or nil
	EndsBatch   bool             // see EndBatch
	NeedsRepair bool             // see RepairSoon

	Op           operation
	Journal      []LogEntry // entries since the last commit, for replay after a panic
	JournalBytes int        // their total size
	Recovery     *Recovery  // nil unless this entry has panicked before
	Incidents    []Incident // of this entry
}

// LogEntry is one committed entry of the replicated log.
type LogEntry struct {
	Index, Term uint64
	Data        []byte // encoded by logentry.EncodeEntry
}

// Since reports whether the cluster is at version v or later.
func (t *Tx) Since(v uint32) bool { return t.Env.State.Version >= v }

// NextSeq returns a new sequence number, which sorts after every task in every lane. Its upper bits
// are the time in milliseconds (meta.SeqTimeMS), so a task needs no field for its age.
func (t *Tx) NextSeq() uint64 { return t.Env.State.AdvanceSeq() }

// GrantCount returns how many leases this entry has granted.
func (t *Tx) GrantCount() int { return len(t.Result.Grants) + t.ExtraGrants }

// EndBatch requests a commit right after the current entry, so that the entry is never rolled back
// and replayed.
func (t *Tx) EndBatch() { t.EndsBatch = true }

// RepairSoon requests a call of manage.Repair at the end of the entry.
func (t *Tx) RepairSoon() { t.NeedsRepair = true }

// Get returns the value of a key, or nil. It sees the write buffer, but not changes to decoded
// records that have not been flushed to it.
func (t *Tx) Get(key []byte) []byte {
	t.Env.EntryWork.KeysRead++
	if c := t.Env.Writes.Find(key); c != nil {
		return c.Value
	}
	if t.isDropped(key) {
		return nil
	}
	b, known := t.Env.known(key)
	if !known {
		b = t.Env.Disk.Get(key)
		t.Env.learn(key, b)
		if k, ok := recentKeyOf(key); ok {
			t.Env.remember(k, b)
		}
	}
	t.Env.EntryWork.BytesRead += len(b)
	return b
}

// MustGet is Get for a key that must exist. It panics with a record.Fault otherwise.
func (t *Tx) MustGet(key []byte) []byte { return job.MustExist(t.Get(key), key) }

// Set writes a key to the write buffer. val must not be modified afterwards.
func (t *Tx) Set(key, val []byte) { t.put(key, val, false) }

// SetNew is Set for a key that the store is known not to have, for example because it contains a
// new sequence number or fencing token. If the key is deleted before the commit, no tombstone is
// written.
func (t *Tx) SetNew(key, val []byte) { t.put(key, val, true) }

func (t *Tx) put(key, val []byte, fresh bool) {
	if val == nil {
		val = []byte{}
	}
	if t.Env.floors.length[key[0]] != 0 {
		t.Env.floors.lower(key)
	}
	t.Env.EntryWork.KeysWritten++
	t.Env.EntryWork.BytesWritten += len(val)
	t.Env.learn(key, val)
	t.Env.Writes.Set(key, val, fresh)
}

func (t *Tx) Del(key []byte) {
	t.Env.EntryWork.KeysWritten++
	t.Env.forget(key)
	t.Env.Writes.Delete(key)
}

// setFinal is a cheaper Set for use in Flush. The write overrides all earlier changes of the key,
// but reads before the commit do not see it.
func (t *Tx) setFinal(key, val []byte) {
	t.Env.EntryWork.KeysWritten++
	t.Env.EntryWork.BytesWritten += len(val)
	t.Env.learn(key, val)
	t.Env.Writes.SetLast(key, val)
}

// Scan calls f for every key with a prefix, in order and including the write buffer, until f
// returns false. It copies all keys and values first, so f may modify them in the state. It is
// meant for rare commands, such as cancel and purge.
func (t *Tx) Scan(prefix []byte, f func(key, val []byte) bool) {
	type pair struct{ k, v []byte }
	var all []pair
	t.Ascend(prefix, record.PrefixEnd(prefix), 0, func(k, v []byte) {
		all = append(all, pair{bytes.Clone(k), bytes.Clone(v)})
	})
	for _, p := range all {
		if !f(p.k, p.v) {
			return
		}
	}
}

// Ascend calls f for up to limit keys in [low, high), in order and including the write buffer. A
// limit of 0 means all. Key and value are valid only during the call.
func (t *Tx) Ascend(low, high []byte, limit int, f func(key, val []byte)) {
	t.Op.countLookup(scanWeight)
	t.AscendUncharged(low, high, limit, f)
}

// AscendUncharged is Ascend for filling a cache, which must not count as work of the operation.
func (t *Tx) AscendUncharged(low, high []byte, limit int, f func(key, val []byte)) {
	if t.Env.knownEmpty(low, high) {
		return
	}
	own, visits := t.Env.Writes.Between(low, high, limit)
	t.Env.EntryWork.Visits += visits
	n := 0
	emit := func(k, v []byte) bool {
		f(k, v)
		n++
		return limit == 0 || n < limit
	}
	more := true
	t.scanStored(low, high, func(k, v []byte) bool {
		for more && len(own) > 0 && own[0].Key < string(k) {
			more = emit([]byte(own[0].Key), own[0].Value)
			own = own[1:]
		}
		if more && t.Env.Writes.Find(k) == nil {
			more = emit(k, v)
		}
		return more
	})
	for _, c := range own {
		if !more {
			return
		}
		more = emit([]byte(c.Key), c.Value)
	}
}

// scanStored calls f for the keys in [low, high) that Pebble has, except those that the transaction
// has deleted. A range of job data must lie within one job.
func (t *Tx) scanStored(low, high []byte, f func(key, val []byte) bool) {
	if t.isDropped(low) {
		return
	}
	d := t.Env.Disk
	d.Work = &t.Env.EntryWork
	skipped := t.Env.EntryWork.Skipped
	d.Scan(low, high, func(k, v []byte) bool {
		t.Env.EntryWork.KeysRead++
		t.Env.EntryWork.BytesRead += len(v)
		if c := t.Env.Writes.Find(k); c != nil && c.Deleted {
			return true
		}
		return f(k, v)
	})
	t.Env.Store.NoteSkipped(t.Env.EntryWork.Skipped - skipped)
}

// DropPrefix deletes all keys with a prefix, both stored and buffered, with one range tombstone.
// Apply commits right after the entry, because reads do not see the tombstone until then. It must
// not be used for unique keys, which are cached. A prefix of job data must include the job's ID.
func (t *Tx) DropPrefix(low []byte) {
	t.Env.EntryWork.Visits += t.Env.Writes.DeletePrefix(low)
}

// NoteDropped records that a job's data was deleted, so that reads stop seeing its stored keys.
// whole is true for all of its data, and false for only that of a finished run (record.PartsOfRun).
func (t *Tx) NoteDropped(id record.JobID, whole bool) {
	if t.dropped == nil {
		t.dropped = make(map[record.JobID]bool)
	}
	t.dropped[id] = t.dropped[id] || whole
	for _, h := range t.taskList {
		if h.ref.Job == id {
			h.deleted, h.fresh = true, true
		}
	}
}

// isDropped reports whether a key or prefix belongs to job data that was passed to NoteDropped. A
// new job with the same ID may be created in the same entry, and must not see the old data.
func (t *Tx) isDropped(key []byte) bool {
	if t.dropped == nil || key[0] != record.TagData {
		return false
	}
	whole, some := t.dropped[record.JobID(key[1:17])]
	if whole || !some || len(key) == 17 {
		return whole
	}
	return bytes.IndexByte(record.PartsOfRun, key[17]) >= 0 && (key[17] != record.PartLog || !t.Since(meta.VersionPastRuns))
}

// PendingKeys estimates how many keys a commit would write.
func (t *Tx) PendingKeys() int {
	return len(t.Env.Writes.Changes()) + len(t.Jobs) + len(t.taskList) - t.inheritedTasks + len(t.dirtyLeases)
}

// Flush encodes the changed records that are held in memory into the write buffer.
func (t *Tx) Flush() {
	for _, j := range t.Jobs {
		t.flushJob(j)
	}
	for _, h := range t.taskList {
		switch {
		case !h.deleted && h.Dirty:
			t.setFinal(record.KeyTask(h.ref), job.EncodeTask(h.Task))
		case h.deleted && !h.fresh:
			t.Del(record.KeyTask(h.ref))
		}
	}
	for _, l := range t.dirtyLeases {
		if !l.Ended() {
			t.setFinal(record.KeyLease(l.session, l.fence), dispatch.EncodeLease(l.Lease))
		}
	}
	t.flushRanges()
	t.flushRefs()
	t.Env.Hooks.Flush(t)
	t.Env.Names.Flush(t)
}

func (t *Tx) flushJob(j *job.Job) {
	j.Listed = false
	if j.Purged {
		return // its keys were deleted when it was purged
	}
	if j.Dirty {
		t.setFinal(record.KeyJob(j.ID), j.Encode())
		j.Dirty = false
	}
	for n := uint32(1); n < j.Blocks(); n++ {
		if j.DirtyBlocks[n] {
			t.setFinal(record.KeyBlock(j.ID, n), job.EncodeBlock(j.Block(n)))
		}
	}
	j.DirtyBlocks = nil
	for i := range j.Groups {
		if g := j.Groups[i]; g != nil && g.Dirty {
			t.setFinal(record.KeyGroup(j.ID, uint32(i)), g.Encode())
			g.Dirty = false
		}
	}
}
