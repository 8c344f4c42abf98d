package kernel

import (
	"bytes"
	"slices"
	"strings"

	"github.com/cockroachdb/pebble/v2"
	"github.com/google/btree"

	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/record"
)

// reader reads single keys. A value must not be modified, and stays valid.
type reader interface {
	Get(key []byte) []byte     // nil: there is none
	MustGet(key []byte) []byte // missing is a fault
}

// Tx is the state between two commits: what Pebble has, under what the entries since the last one have changed. These
// are written by one Pebble batch.
//
// The naive way, Pebble's indexed batch, costs 30 % more than a map over a plain batch when an apply
// reads its own writes. The map also lets a key that is made and
// removed by the same call, as the runnable key of a task that is granted at once, never reach Pebble.
type Tx struct {
	M         *Machine
	changes   map[string]*change
	bytes     int       // of the values in changes, overwritten ones included
	order     []*change // insertion order: the batch is the same on every replica that applies the same entries
	returned  bool      // Apply has given Result away: others read it
	began     uint64    // the index of the state before it
	worth     int       // how many times behindChanges and behindBytes are worth a batch
	room      []change  // for changes to come
	keys      strings.Builder
	refs      map[record.GraphHash]*graphRefs // counts that this call has read; nil: none yet
	heldRefs  []*graphRefs                    // the same, in the order of reading
	scans     int                             // of order, by ascend
	Work      int                             // of the timers that this entry has fired, see fireWork
	cost      int                             // of this entry, see EntryCost
	sorted    *btree.BTreeG[*change]
	inSorted  int    // of order, how many are in sorted
	Jobs      []*Job // touched
	loaded    []*Job // of these, new in the machine's cache
	tasks     map[record.TaskRef]*heldTask
	held      []*heldTask
	kept      int // of these, from before
	leases    []heldLease
	stretches []*stretch            // granted since the last batch
	extra     int                   // leases of this entry beyond its Grants
	ranges    [][2][]byte           // removed whole: what purges left
	dropped   map[record.JobID]bool // whose data is, or, false, that of a run; nil: none
	parts     []*partition          // changed in this entry
	sessions  []*Session            // whose turns have moved in this entry
	prompt    promptTimers

	Index  uint64
	Now    int64  // elapsed time, unix ms: see wall.go
	Wall   int64  // wall time, unix ms
	pos    uint32 // of the next fence in this entry
	Result *Result

	Retired int              // jobs that retention has purged or listed in this entry
	slow    []record.TaskRef // maps that may have slow items

	trialWakeMS int64 // when matchTrials has to look again; 0 = never

	hashRequest *fsmpb.HashState // of this entry, or nil
	endsBatch   bool             // see EndBatch
	miscounted  bool             // see RepairSoon

	op        operation
	journal   []LogEntry // applied since the last commit
	journaled int        // their bytes
	recovery  *recovery  // nil unless this entry has panicked before
	incidents []Incident // of this entry
}

type change struct {
	key   string
	value []byte
	del   bool
	fresh bool // the key was not in Pebble before: removing it needs no tombstone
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
	if c, ok := t.changes[string(key)]; ok {
		if c.del {
			return nil
		}
		return c.value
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
	t.bytes += len(val)
	t.M.Did.KeysWritten++
	t.M.Did.BytesWritten += len(val)
	if c, ok := t.changes[string(key)]; ok {
		c.value, c.del = val, false
		return
	}
	c := t.first(key)
	c.value, c.fresh = val, fresh
}

func (t *Tx) Del(key []byte) {
	t.M.Did.KeysWritten++
	if c, ok := t.changes[string(key)]; ok {
		c.value, c.del = nil, true
		return
	}
	t.first(key).del = true
}

// first makes the record of a key's first change, where get finds it.
func (t *Tx) first(key []byte) *change {
	c := t.change(key)
	t.changes[c.key] = c
	return c
}

// last is set for flush, after which nobody reads: the change comes after all others of the key, and need not be found.
func (t *Tx) last(key, val []byte) {
	t.M.Did.KeysWritten++
	t.M.Did.BytesWritten += len(val)
	t.change(key).value = val
}

// change makes a record of a change. Records and keys are cut from larger pieces: one by one they were a fifth of all
// allocations.
func (t *Tx) change(key []byte) *change {
	if len(t.room) == 0 {
		t.room = make([]change, min(4+len(t.order), 256))
	}
	c := &t.room[0]
	t.room = t.room[1:]
	if t.keys.Len()+len(key) > t.keys.Cap() {
		t.keys = strings.Builder{} // the keys that were cut from it keep the old one
		t.keys.Grow(max(len(key), min(256+32*len(t.order), 8<<10)))
	}
	t.keys.Write(key)
	c.key = t.keys.String()[t.keys.Len()-len(key):]
	t.order = append(t.order, c)
	return c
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
	own := t.own(low, high, limit)
	n := 0
	emit := func(k, v []byte) bool {
		f(k, v)
		n++
		return limit == 0 || n < limit
	}
	more := true
	t.scanDisk(low, high, func(k, v []byte) bool {
		for more && len(own) > 0 && own[0].key < string(k) {
			more = emit([]byte(own[0].key), own[0].value)
			own = own[1:]
		}
		if _, changed := t.changes[string(k)]; more && !changed {
			more = emit(k, v)
		}
		return more
	})
	for _, c := range own {
		if !more {
			return
		}
		more = emit([]byte(c.key), c.value)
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
		if c := t.changes[string(k)]; c != nil && c.del {
			return true
		}
		return f(k, v)
	})
	t.M.pace.skipped.Add(int64(t.M.Did.Skipped - skipped))
}

// scansMax is how often a call looks through its changes one by one before it sorts them.
const scansMax = 32

// own lists this call's changes in [low, high) that are not deletions, in order, and at least limit of them
// if there are as many (0 = all).
//
// Most calls ask a few times, and looking through the changes is cheaper than to keep them sorted. But the
// lanes of thousands of partitions can run dry in one call: each looks here, so from then on the changes are
// sorted, each once.
func (t *Tx) own(low, high []byte, limit int) (all []*change) {
	if t.scans++; t.scans <= scansMax {
		t.M.Did.Visits += len(t.order) / 16 // a glance each
		for _, c := range t.order {
			if !c.del && c.key >= string(low) && c.key < string(high) {
				all = append(all, c)
			}
		}
		slices.SortFunc(all, func(a, b *change) int { return strings.Compare(a.key, b.key) })
		return all
	}
	if t.sorted == nil {
		t.sorted = btree.NewG(32, func(a, b *change) bool { return a.key < b.key })
	}
	for _, c := range t.order[t.inSorted:] {
		t.sorted.ReplaceOrInsert(c)
	}
	t.M.Did.Visits += len(t.order) - t.inSorted
	t.inSorted = len(t.order)
	t.sorted.AscendRange(&change{key: string(low)}, &change{key: string(high)}, func(c *change) bool {
		if !c.del {
			all = append(all, c)
		}
		return limit == 0 || len(all) < limit
	})
	return all
}

// flush writes everything that was changed into the batch.
func (t *Tx) flush(b *pebble.Batch) {
	for _, r := range t.ranges {
		record.Must(b.DeleteRange(r[0], r[1], nil))
	}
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
	for _, c := range t.byTag() {
		switch {
		case c.del && c.fresh:
		case c.del:
			record.Must(b.Delete([]byte(c.key), nil))
		default:
			record.Must(b.Set([]byte(c.key), c.value, nil))
		}
	}
}

// byTag is the changes with those of one kind together, else in their order. Each change of one kind lies next to the
// one before it as a rule, and Pebble's memtable finds its place from there.
func (t *Tx) byTag() []*change {
	var at [256]int // where the next change with this tag goes
	for _, c := range t.order {
		at[c.key[0]]++
	}
	next := 0
	for tag, n := range at {
		at[tag] = next
		next += n
	}
	sorted := make([]*change, len(t.order))
	for _, c := range t.order {
		tag := c.key[0]
		sorted[at[tag]] = c
		at[tag]++
	}
	return sorted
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
	for _, c := range t.own(low, record.PrefixEnd(low), 0) { // not all changes: one call may purge a thousand jobs
		c.value, c.del = nil, true
	}
	t.ranges = append(t.ranges, [2][]byte{low, record.PrefixEnd(low)})
}
