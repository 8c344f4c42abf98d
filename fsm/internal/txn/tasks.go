package txn

import (
	"math"
	"slices"

	"github.com/fanfold/fanfold/fsm/internal/dispatch"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/record"
)

// taskRecord is the in-memory record of a map or fold task that was loaded or created.
type taskRecord struct {
	*job.Task
	ref     record.TaskRef
	fresh   bool // Pebble does not have the record
	deleted bool // the next commit deletes the record
}

// Task returns a task, from its job's record or from its own. It returns nil if the task has no
// record, because it has not been created yet or is done.
func (t *Tx) Task(j *job.Job, ref record.TaskRef) *job.Task {
	if int(ref.Step) >= len(j.Steps) {
		return nil
	}
	if j.Plan.Steps[ref.Step].Plain() {
		if ref.Shard != 0 {
			return nil
		}
		return &j.Steps[ref.Step].Task
	}
	if h := t.loadTask(ref); h != nil {
		return h.Task
	}
	return nil
}

// loadTask returns the record of a map or fold task, or nil. If the task is in a lease range, it
// splits the range.
func (t *Tx) loadTask(ref record.TaskRef) *taskRecord {
	if x := t.Env.RangeOf(ref); x != nil {
		t.SplitRange(x)
	}
	h, ok := t.tasks[ref]
	if !ok {
		b := t.Get(record.KeyTask(ref))
		if b == nil {
			return nil
		}
		h = &taskRecord{Task: job.DecodeTask(b), ref: ref}
		t.tasks[ref] = h
		t.taskList = append(t.taskList, h)
	}
	if h.deleted {
		return nil
	}
	return h
}

// NewTask creates the record of a map or fold task. Precondition: the task has none.
func (t *Tx) NewTask(ref record.TaskRef, tk *job.Task) *job.Task {
	if h, ok := t.tasks[ref]; ok {
		h.Task, h.deleted = tk, false
		return tk
	}
	h := &taskRecord{Task: tk, ref: ref, fresh: true}
	t.tasks[ref] = h
	t.taskList = append(t.taskList, h)
	return tk
}

// DropTask deletes the record of a task that is done.
func (t *Tx) DropTask(ref record.TaskRef) {
	if h := t.loadTask(ref); h != nil {
		h.deleted = true
	}
}

// MarkTask marks the record that holds a task as dirty, and the job's status as changed.
func (t *Tx) MarkTask(j *job.Job, ref record.TaskRef, tk *job.Task) {
	tk.Dirty = true
	if j.Plan.Steps[ref.Step].Plain() {
		j.Touch(ref.Step)
	}
	t.MarkChanged(j)
}

// EachTask calls f for every task record of a step, in shard order.
func (t *Tx) EachTask(id record.JobID, step uint32, f func(ref record.TaskRef, tk *job.Task)) {
	for _, ref := range t.TaskRefs(id, step) {
		if h := t.loadTask(ref); h != nil {
			f(ref, h.Task)
		}
	}
}

// EachLive calls f for the task records of a step that have not ended. It does not decode the
// others, because there may be many dead ones.
func (t *Tx) EachLive(id record.JobID, step uint32, f func(ref record.TaskRef, tk *job.Task)) {
	t.splitStepRanges(id, step)
	for _, ref := range t.listTasks(record.TaskRef{Job: id, Step: step}, math.MaxInt, true) {
		f(ref, t.loadTask(ref).Task)
	}
}

// TaskRefs lists the task records of a step, in shard order. It splits the step's lease ranges.
func (t *Tx) TaskRefs(id record.JobID, step uint32) []record.TaskRef {
	t.splitStepRanges(id, step)
	return t.listTasks(record.TaskRef{Job: id, Step: step}, math.MaxInt, false)
}

// TaskPage lists up to limit task records of a step, starting at from. It does not split lease
// ranges.
func (t *Tx) TaskPage(from record.TaskRef, limit int) []record.TaskRef {
	return t.listTasks(from, limit, false)
}

// listTasks merges the stored task records of a step with those in memory, which take precedence.
func (t *Tx) listTasks(from record.TaskRef, limit int, liveOnly bool) (refs []record.TaskRef) {
	end := record.PrefixEnd(job.KeyStepPart(from.Job, record.PartTask, from.Step))
	t.scanStored(record.KeyTask(from), end, func(k, v []byte) bool {
		if ref := record.ParseTaskPart(k); t.tasks[ref] == nil && !(liveOnly && job.TaskStateOf(v).Ended()) {
			refs = append(refs, ref)
		}
		return len(refs) < limit
	})
	for _, h := range t.taskList {
		inRange := h.ref.Job == from.Job && h.ref.Step == from.Step && h.ref.Shard >= from.Shard
		if inRange && !h.deleted && !(liveOnly && h.State.Ended()) {
			refs = append(refs, h.ref)
		}
	}
	slices.SortFunc(refs, record.TaskRef.Compare)
	return refs[:min(len(refs), limit)]
}

// dirtyLease is a lease whose record is to be written.
type dirtyLease struct {
	*dispatch.Lease
	session uint64
	fence   record.Fence
}

// SaveLease marks a new or changed lease as dirty, so that the next commit writes it. Most leases
// end before that, and are never written.
func (t *Tx) SaveLease(session uint64, f record.Fence, l *dispatch.Lease) {
	t.Env.EntryWork.KeysWritten++
	if l.MarkDirty() {
		t.dirtyLeases = append(t.dirtyLeases, dirtyLease{l, session, f})
	}
}
