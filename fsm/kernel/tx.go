package kernel

import (
	"bytes"
	"slices"

	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/record"
)

// reader reads single keys. A value must not be modified, and stays valid.
type reader interface {
	Get(key []byte) []byte     // nil: there is none
	MustGet(key []byte) []byte // missing is a fault
}

// Tx is the state between two commits: the store, overlaid by the write buffer and by the records
// that are held in memory.
type Tx struct {
	M         *Machine
	returned  bool                            // Apply has given Result away: others read it
	began     uint64                          // the index of the state before it
	worth     int                             // how many times batchChanges and batchBytes are worth a batch
	refs      map[record.GraphHash]*graphRefs // counts that this call has read; nil: none yet
	heldRefs  []*graphRefs                    // the same, in the order of reading
	Work      int                             // of the timers that this entry has fired, see fireWork
	cost      int                             // of this entry, see EntryCost
	Jobs      []*Job                          // touched
	loaded    []*Job                          // of these, new in the machine's cache
	tasks     map[record.TaskRef]*heldTask
	held      []*heldTask
	kept      int // of these, from before
	leases    []heldLease
	stretches []*stretch            // granted since the last batch
	extra     int                   // leases of this entry beyond its Grants
	dropped   map[record.JobID]bool // whose data is, or, false, that of a run; nil: none
	prompt    promptTimers

	Index  uint64
	Now    int64  // elapsed time, unix ms: see wall.go
	Wall   int64  // wall time, unix ms
	pos    uint32 // of the next fence in this entry
	Result *Result

	Retired int              // jobs that retention has purged or listed in this entry
	slow    []record.TaskRef // maps that may have slow items

	hashRequest *fsmpb.HashState // of this entry, or nil
	endsBatch   bool             // see EndBatch
	miscounted  bool             // see RepairSoon

	op        operation
	journal   []LogEntry // applied since the last commit
	journaled int        // their bytes
	recovery  *recovery  // nil unless this entry has panicked before
	incidents []Incident // of this entry
}

// heldTask is a task record that this call has read or made.
type heldTask struct {
	*Task
	ref   record.TaskRef
	fresh bool // there is no record in Pebble
	gone  bool // the record is to be removed
}

func (t *Tx) Get(key []byte) []byte {
	t.M.Did.KeysRead++
	if c := t.M.writes.Find(key); c != nil {
		return c.Value
	}
	if t.isDropped(key) {
		return nil
	}
	b := t.M.Disk.Get(key)
	t.M.Did.BytesRead += len(b)
	return b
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

func (t *Tx) MustGet(key []byte) []byte { return present(t.Get(key), key) }

func (t *Tx) Set(key, val []byte) { t.put(key, val, false) }

// setNew writes a key that was never written before, or not since it was deleted by setNew's
// counterpart del: a sequence number or a fence is part of it.
func (t *Tx) setNew(key, val []byte) { t.put(key, val, true) }

func (t *Tx) put(key, val []byte, fresh bool) {
	if val == nil {
		val = []byte{}
	}
	if t.M.floors.length[key[0]] != 0 {
		t.M.floors.lower(key)
	}
	t.M.Did.KeysWritten++
	t.M.Did.BytesWritten += len(val)
	t.M.writes.Set(key, val, fresh)
}

func (t *Tx) Del(key []byte) {
	t.M.Did.KeysWritten++
	t.M.writes.Delete(key)
}

// last is set for flush, after which nobody reads: the change comes after all others of the key, and need not be found.
func (t *Tx) last(key, val []byte) {
	t.M.Did.KeysWritten++
	t.M.Did.BytesWritten += len(val)
	t.M.writes.SetLast(key, val)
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
	t.op.look(scanWeight)
	t.ascend(low, high, limit, f)
}

// ascend is Ascend for filling a cache, which must not count as work of the operation.
func (t *Tx) ascend(low, high []byte, limit int, f func(key, val []byte)) {
	own, visits := t.M.writes.Between(low, high, limit)
	t.M.Did.Visits += visits
	n := 0
	emit := func(k, v []byte) bool {
		f(k, v)
		n++
		return limit == 0 || n < limit
	}
	more := true
	t.scanDisk(low, high, func(k, v []byte) bool {
		for more && len(own) > 0 && own[0].Key < string(k) {
			more = emit([]byte(own[0].Key), own[0].Value)
			own = own[1:]
		}
		if more && t.M.writes.Find(k) == nil {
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

// scanDisk calls f for the keys in [low, high) that Pebble has, but for those that this call removes. Data of jobs is
// scanned job by job.
func (t *Tx) scanDisk(low, high []byte, f func(key, val []byte) bool) {
	if t.isDropped(low) {
		return
	}
	d := t.M.Disk
	d.did = &t.M.Did
	skipped := t.M.Did.Skipped
	d.Scan(low, high, func(k, v []byte) bool {
		t.M.Did.KeysRead++
		t.M.Did.BytesRead += len(v)
		if c := t.M.writes.Find(k); c != nil && c.Deleted {
			return true
		}
		return f(k, v)
	})
	t.M.store.NoteSkipped(t.M.Did.Skipped - skipped)
}

// flush encodes the changed records that are held in memory into the write buffer.
func (t *Tx) flush() {
	for _, j := range t.Jobs {
		t.flushJob(j)
	}
	for _, h := range t.held {
		switch {
		case !h.gone && h.dirty:
			t.last(record.KeyTask(h.ref), encodeTask(h.Task))
		case h.gone && !h.fresh:
			t.Del(record.KeyTask(h.ref))
		}
	}
	for _, l := range t.leases {
		if !l.over {
			t.last(record.KeyLease(l.session, l.fence), encodeLease(l.Lease))
		}
	}
	t.flushStretches()
	t.flushRefs()
	t.M.features.Flush(t)
	t.M.flushNames(t)
}

func (t *Tx) flushJob(j *Job) {
	j.Listed = false
	if j.Purged {
		return // PurgeJob removed the keys
	}
	if j.Dirty {
		t.last(record.KeyJob(j.ID), j.encode())
		j.Dirty = false
	}
	for n := uint32(1); n < j.blocks(); n++ {
		if j.far[n] {
			t.last(record.KeyBlock(j.ID, n), encodeBlock(j.block(n)))
		}
	}
	j.far = nil
	for i := range j.groups {
		if g := j.groups[i]; g != nil && g.dirty {
			t.last(record.KeyGroup(j.ID, uint32(i)), g.encode())
			g.dirty = false
		}
	}
}

// Job loads a job for reading and writing, or returns nil.
func (t *Tx) Job(id record.JobID) *Job {
	t.op.look(1)
	j := t.M.Jobs[id]
	if j == nil {
		if j = ReadJob(t, id); j == nil {
			return nil
		}
		t.M.Jobs[id] = j
		t.loaded = append(t.loaded, j)
		t.M.Did.Steps += len(j.Steps)
	}
	if j.Purged {
		return nil
	}
	t.op.last = id
	if j.Plan == nil {
		j.Plan = t.M.PlanOf(t, j.Graph, j.Namespace)
		j.bound = t.M.Names.boundID(j)
	}
	if !j.Listed {
		j.Listed = true
		t.Jobs = append(t.Jobs, j)
	}
	return j
}

// Group loads a map or fold step's group, or returns nil before the step has begun.
func (t *Tx) Group(j *Job, step uint32) *Group {
	if j.groups == nil {
		j.groups = make([]*Group, len(j.Steps))
	}
	if j.groups[step] == nil {
		if b := t.Get(record.KeyGroup(j.ID, step)); b != nil {
			j.groups[step] = DecodeGroup(b)
		}
	}
	return j.groups[step]
}

// Task finds a task: in its job's record, or in one of its own. It returns nil when the task has
// none: it was not made yet, or it is done.
func (t *Tx) Task(j *Job, ref record.TaskRef) *Task {
	if int(ref.Step) >= len(j.Steps) {
		return nil
	}
	if j.Plan.Steps[ref.Step].Plain() {
		if ref.Shard != 0 {
			return nil
		}
		return &j.Steps[ref.Step].Task
	}
	if h := t.taskRecord(ref); h != nil {
		return h.Task
	}
	return nil
}

func (t *Tx) taskRecord(ref record.TaskRef) *heldTask {
	if x := t.M.stretchOf(ref); x != nil {
		t.loosen(x)
	}
	h, ok := t.tasks[ref]
	if !ok {
		b := t.Get(record.KeyTask(ref))
		if b == nil {
			return nil
		}
		h = &heldTask{Task: DecodeTask(b), ref: ref}
		t.tasks[ref] = h
		t.held = append(t.held, h)
	}
	if h.gone {
		return nil
	}
	return h
}

// taskRefs lists the task records with a key prefix, this call's included, in order.
func (t *Tx) taskRefs(prefix []byte) []record.TaskRef {
	seen := make(map[record.TaskRef]bool)
	var refs []record.TaskRef
	t.scanDisk(prefix, record.PrefixEnd(prefix), func(k, _ []byte) bool {
		ref := record.ParseTaskPart(k)
		seen[ref] = true
		refs = append(refs, ref)
		return true
	})
	for _, h := range t.held {
		if !h.gone && !seen[h.ref] && bytes.HasPrefix(record.KeyTask(h.ref), prefix) {
			refs = append(refs, h.ref)
		}
	}
	slices.SortFunc(refs, record.TaskRef.Compare)
	return refs
}

// newTask makes a task record. Precondition: there is none.
func (t *Tx) newTask(ref record.TaskRef, tk *Task) *Task {
	if h, ok := t.tasks[ref]; ok {
		h.Task, h.gone = tk, false
		return tk
	}
	h := &heldTask{Task: tk, ref: ref, fresh: true}
	t.tasks[ref] = h
	t.held = append(t.held, h)
	return tk
}

// dropTask removes a task's record: the task is done.
func (t *Tx) dropTask(ref record.TaskRef) {
	if h := t.taskRecord(ref); h != nil {
		h.gone = true
	}
}

// Saw marks a job's status as changed.
func (t *Tx) Saw(j *Job) {
	if j.seen != t.Index {
		j.seen = t.Index
		t.Result.Touched = append(t.Result.Touched, j.ID)
	}
}

// mark says that a task, and so its step's record, has changed.
func (t *Tx) mark(j *Job, ref record.TaskRef, tk *Task) {
	tk.dirty = true
	if j.Plan.Steps[ref.Step].Plain() {
		j.touch(ref.Step)
	}
	t.Saw(j)
}

// DropPrefix removes all keys with a prefix by one range tombstone, and what this call has written of them.
// The entry ends the batch (Apply), so that nothing reads below the tombstone.
func (t *Tx) DropPrefix(low []byte) {
	t.M.Did.Visits += t.M.writes.DeletePrefix(low)
}
