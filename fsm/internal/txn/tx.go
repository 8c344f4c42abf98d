package txn

import (
	"bytes"

	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/dispatch"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/record"
)

// Tx is the state between two commits: the store, overlaid by the write buffer and by the records
// that are held in memory.
type Tx struct {
	M              *Env
	ResultReturned bool                            // Apply has given Result away: others read it
	BaseIndex      uint64                          // the index of the state before it
	refs           map[record.GraphHash]*graphRefs // counts that this call has read; nil: none yet
	refList        []*graphRefs                    // the same, in the order of reading
	Work           int                             // of the timers that this entry has fired, see MaxTimerWork
	Cost           int                             // of this entry, see EntryCost
	Jobs           []*job.Job                      // touched
	Loaded         []*job.Job                      // of these, new in the machine's cache
	tasks          map[record.TaskRef]*taskRecord
	taskList       []*taskRecord
	inheritedTasks int // of these, from before
	dirtyLeases    []dirtyLease
	NewRanges      []*LeaseRange         // granted since the last batch
	ExtraGrants    int                   // leases of this entry beyond its Grants
	dropped        map[record.JobID]bool // whose data is, or, false, that of a run; nil: none
	prompt         promptTimers

	Index        uint64
	Now          int64  // elapsed time, unix ms: see txn/timers.go
	Wall         int64  // wall time, unix ms
	NextFencePos uint32 // of the next fence in this entry
	Result       *Result

	Retired         int              // jobs that retention has purged or listed in this entry
	SpeculativeMaps []record.TaskRef // maps that may have slow items

	HashRequest *fsmpb.HashState // of this entry, or nil
	EndsBatch   bool             // see EndBatch
	NeedsRepair bool             // see RepairSoon

	Op           operation
	Journal      []LogEntry // applied since the last commit
	JournalBytes int        // their bytes
	Recovery     *Recovery  // nil unless this entry has panicked before
	Incidents    []Incident // of this entry
}

// LogEntry is one committed entry of the replicated log.
type LogEntry struct {
	Index, Term uint64
	Data        []byte // EncodeEntry
}

// Since reports whether the cluster is at version v or later.
func (t *Tx) Since(v uint32) bool { return t.M.State.Version >= v }

// NextSeq returns a new place at the end of every lane. The upper bits are the time in milliseconds
// (SinceMS), so that a task's age needs no field.
func (t *Tx) NextSeq() uint64 { return t.M.State.AdvanceSeq() }

// GrantCount is how many leases this entry has given.
func (t *Tx) GrantCount() int { return len(t.Result.Grants) + t.ExtraGrants }

// EndBatch has the current entry committed at once, so that it is never rolled back and replayed.
func (t *Tx) EndBatch() { t.EndsBatch = true }

// RepairSoon has Repair called at the end of the entry.
func (t *Tx) RepairSoon() { t.NeedsRepair = true }

func (t *Tx) Get(key []byte) []byte {
	t.M.Did.KeysRead++
	if c := t.M.Writes.Find(key); c != nil {
		return c.Value
	}
	if t.isDropped(key) {
		return nil
	}
	b := t.M.Disk.Get(key)
	t.M.Did.BytesRead += len(b)
	return b
}

func (t *Tx) MustGet(key []byte) []byte { return job.MustExist(t.Get(key), key) }

func (t *Tx) Set(key, val []byte) { t.put(key, val, false) }

// SetNew writes a key that was never written before, or not since it was deleted by SetNew's
// counterpart del: a sequence number or a fence is part of it.
func (t *Tx) SetNew(key, val []byte) { t.put(key, val, true) }

func (t *Tx) put(key, val []byte, fresh bool) {
	if val == nil {
		val = []byte{}
	}
	if t.M.floors.length[key[0]] != 0 {
		t.M.floors.lower(key)
	}
	t.M.Did.KeysWritten++
	t.M.Did.BytesWritten += len(val)
	t.M.Writes.Set(key, val, fresh)
}

func (t *Tx) Del(key []byte) {
	t.M.Did.KeysWritten++
	t.M.Writes.Delete(key)
}

// setFinal is set for flush, after which nobody reads: the change comes after all others of the key, and need not be found.
func (t *Tx) setFinal(key, val []byte) {
	t.M.Did.KeysWritten++
	t.M.Did.BytesWritten += len(val)
	t.M.Writes.SetLast(key, val)
}

// Scan calls f for every key with the prefix, in order, this call's changes included, until f
// returns false. f may change what it is called for. It is for rare commands (cancel, purge).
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

// Ascend calls f for the keys in [low, high) in order, at most limit of them (0 = all), this call's
// changes included; it looks at all of them. Key and value are valid only during the call.
func (t *Tx) Ascend(low, high []byte, limit int, f func(key, val []byte)) {
	t.Op.countLookup(scanWeight)
	t.AscendUncharged(low, high, limit, f)
}

// AscendUncharged is Ascend for filling a cache, which must not count as work of the operation.
func (t *Tx) AscendUncharged(low, high []byte, limit int, f func(key, val []byte)) {
	own, visits := t.M.Writes.Between(low, high, limit)
	t.M.Did.Visits += visits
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
		if more && t.M.Writes.Find(k) == nil {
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

// scanStored calls f for the keys in [low, high) that Pebble has, but for those that this call removes. Data of jobs is
// scanned job by job.
func (t *Tx) scanStored(low, high []byte, f func(key, val []byte) bool) {
	if t.isDropped(low) {
		return
	}
	d := t.M.Disk
	d.Work = &t.M.Did
	skipped := t.M.Did.Skipped
	d.Scan(low, high, func(k, v []byte) bool {
		t.M.Did.KeysRead++
		t.M.Did.BytesRead += len(v)
		if c := t.M.Writes.Find(k); c != nil && c.Deleted {
			return true
		}
		return f(k, v)
	})
	t.M.Store.NoteSkipped(t.M.Did.Skipped - skipped)
}

// DropPrefix removes all keys with a prefix by one range tombstone, and what this call has written of them.
// The entry ends the batch (Apply), so that nothing reads below the tombstone.
func (t *Tx) DropPrefix(low []byte) {
	t.M.Did.Visits += t.M.Writes.DeletePrefix(low)
}

// DropJobData removes all data of a job by one range tombstone, and what this call has written of it.
// The entry ends the batch (Apply), so that nothing reads below the tombstone.
func (t *Tx) DropJobData(id record.JobID) {
	t.DropPrefix(record.KeyData(id, 0)[:17])
	t.NoteDropped(id, true)
}

// NoteDropped notes that the data of a job was removed by a range: the whole of it, or that of a run.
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

// isDropped reports whether a key, or all with a prefix, belongs to the data of a job that was removed by a range
// in this entry. A job of the same id may come in the same entry, and must not find it.
func (t *Tx) isDropped(key []byte) bool {
	if t.dropped == nil || key[0] != record.TagData {
		return false
	}
	whole, some := t.dropped[record.JobID(key[1:17])]
	return whole || some && len(key) > 17 && bytes.IndexByte(record.PartsOfRun, key[17]) >= 0
}

// PendingKeys estimates how many keys a commit would write.
func (t *Tx) PendingKeys() int {
	return len(t.M.Writes.Changes()) + len(t.Jobs) + len(t.taskList) - t.inheritedTasks + len(t.dirtyLeases)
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
	t.M.Hooks.Flush(t)
	t.M.Names.Flush(t)
}

func (t *Tx) flushJob(j *job.Job) {
	j.Listed = false
	if j.Purged {
		return // PurgeJob removed the keys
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
