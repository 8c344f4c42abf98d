package view

import (
	"bytes"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
)

// SavedView is one slot of a task's saved state. Slot 0 is the checkpoint, and later slots are the
// results of sub-steps.
type SavedView struct {
	Slot  uint32
	Name  string // of the sub-step
	Data  []byte // a JSON document
	Owner uint64 // the step of a strict function that has saved it, or 0
}

// Saved lists the saved state of an unfinished task, by slot. The list is empty if the task is
// done, does not exist yet, or has saved nothing. Saved returns ErrNotFound for an unknown job or
// step.
func (v View) Saved(ref record.TaskRef) (all []SavedView, err error) {
	defer record.Catch(&err)
	b := v.Disk.Get(record.KeyJob(ref.Job))
	if b == nil {
		return nil, job.ErrNotFound
	}
	if g := v.StoredGraph(job.GraphOf(b)); int(ref.Step) >= g.Len() {
		return nil, job.ErrNotFound
	}
	prefix := record.KeyTaskPart(record.PartSaved, ref)
	v.Disk.Scan(prefix, record.PrefixEnd(prefix), func(k, b []byte) bool {
		s := job.DecodeCheckpoint(bytes.Clone(b))
		all = append(all, SavedView{Slot: record.BigEndian.Uint32(k[30:]), Name: s.Name, Data: s.Data, Owner: s.Owner})
		return true
	})
	return all, nil
}

// TaskError is an error together with the task in which it occurred.
type TaskError struct {
	Step  string
	Shard uint64
	Err   *fsmpb.Error
}

// TaskView is one task as users see it.
type TaskView struct {
	Step     string
	Shard    uint64
	Fence    record.Fence // fencing token of the last attempt
	State    record.TaskState
	Attempts uint32
	Crashes  uint32
	Session  uint64
	Worker   string
	DueMS    int64
	Error    *TaskError
	Saved    uint64 // bytes of its checkpoints
}

// taskError returns the error of a step if it has one, and otherwise the last error of task ref.
func (v View) taskError(g *dag.Graph, ref record.TaskRef) *TaskError {
	return v.errorBefore(g, ref, record.PrefixEnd(record.KeyAttempts(ref)))
}

// itemError returns the last error of an item's own attempts. Unlike taskError, it ignores the
// step's error, which is stored under the first item.
func (v View) itemError(g *dag.Graph, ref record.TaskRef) *TaskError {
	if g.Step(dag.StepID(ref.Step)).Single() {
		return v.taskError(g, ref)
	}
	return v.errorBefore(g, ref, record.KeyAttempt(ref, job.StepErrorNumber))
}

// errorScanner finds the last errors of tasks that are visited in ascending order. It remembers the
// next task that has attempt records, so the tasks before that one need no read.
type errorScanner struct {
	v    View
	g    *dag.Graph
	next record.TaskRef
	more bool // next is valid
	seen bool // the fields next and more have been computed for the step in the field at
	at   uint32
}

func (e *errorScanner) last(ref record.TaskRef) *TaskError {
	if e.g.Step(dag.StepID(ref.Step)).Single() {
		return e.v.itemError(e.g, ref)
	}
	if !e.seen || e.at != ref.Step || (e.more && e.next.Compare(ref) < 0) {
		e.seen = true
		e.at = ref.Step
		e.more = false
		end := record.PrefixEnd(record.BigEndian.AppendUint32(record.KeyData(ref.Job, record.PartAttempt), ref.Step))
		e.v.Disk.Scan(record.KeyAttempts(ref), end, func(k, _ []byte) bool {
			e.next, _ = record.ParseAttempt(k)
			e.more = true
			return false
		})
	}
	if !e.more || e.next != ref {
		return nil
	}
	return e.v.itemError(e.g, ref)
}

func (v View) errorBefore(g *dag.Graph, ref record.TaskRef, end []byte) *TaskError {
	last := v.Disk.LastError(ref, end)
	if last == nil {
		return nil
	}
	return &TaskError{Step: g.Step(dag.StepID(ref.Step)).Name, Shard: ref.Shard, Err: last}
}

// Tasks returns up to limit tasks of a job: those of plain steps, and the live, dead or canceled
// tasks of maps and folds. It filters by step and state ("" and 0 for any). The page starts after
// the given task (zero for the first page), and next is zero on the last page.
func (v View) Tasks(
	id record.JobID, step string, state record.TaskState, after record.TaskRef, limit int,
) (tasks []TaskView, next record.TaskRef, err error) {
	defer record.Catch(&err)
	j := job.ReadJob(v.Disk, id)
	if j == nil {
		return nil, record.TaskRef{}, job.ErrNotFound
	}
	g := v.StoredGraph(j.Graph)
	if _, ok := g.Lookup(step); step != "" && !ok {
		return nil, record.TaskRef{}, job.ErrNotFound
	}
	var last record.TaskRef
	failures := errorScanner{v: v, g: g}
	full := false
	add := func(ref record.TaskRef, tk *job.Task) bool {
		name := g.Step(dag.StepID(ref.Step)).Name
		if (step != "" && step != name) || (state != 0 && state != tk.State) || (!after.Job.IsZero() && ref.Compare(after) <= 0) {
			return true
		}
		if len(tasks) == limit {
			full = true
			return false
		}
		last = ref
		tasks = append(tasks, TaskView{
			Step: name, Shard: ref.Shard, Fence: tk.Fence, Saved: tk.SavedBytes, State: tk.State, Attempts: tk.Attempts,
			Crashes: tk.Crashes,
			Session: tk.Session, Worker: v.worker(tk.Session), DueMS: v.due(j, g.Step(dag.StepID(ref.Step)), tk), Error: failures.last(ref),
		})
		return true
	}
	for i := range j.Steps {
		if full {
			break
		}
		if uint32(i) < after.Step || (step != "" && step != g.Step(dag.StepID(i)).Name) {
			continue
		}
		if g.Step(dag.StepID(i)).Single() {
			add(j.Ref(uint32(i)), &j.Steps[i].Task)
			continue
		}
		var failed []failedItem // these have no task records, and are merged into the list in order
		if settled := g.Step(dag.StepID(i)).Options.Settled; settled && after.Step <= uint32(i) {
			failed = v.failedItems(j, uint32(i), after, limit+1)
		}
		before := func(ref record.TaskRef) bool {
			for len(failed) > 0 && !full && failed[0].ref.Compare(ref) < 0 {
				add(failed[0].ref, failed[0].task)
				failed = failed[1:]
			}
			return !full
		}
		prefix := record.BigEndian.AppendUint32(record.KeyData(id, record.PartTask), uint32(i))
		from := prefix
		if after.Step == uint32(i) { // seek past the tombstones that a running map leaves behind
			from = record.KeyTaskPart(record.PartTask, record.TaskRef{Job: id, Step: after.Step, Shard: after.Shard})
		}
		v.Disk.Scan(from, record.PrefixEnd(prefix), func(k, b []byte) bool {
			ref, tk := record.ParseTaskPart(k), job.DecodeTask(bytes.Clone(b))
			v.showRequeued(j, ref, tk)
			return before(ref) && add(ref, tk)
		})
		before(j.Ref(uint32(i) + 1))
	}
	if full {
		return tasks, last, nil
	}
	return tasks, record.TaskRef{}, nil
}

// RetryView is a task that waits out its backoff.
type RetryView struct {
	Queue, Task        string
	Attempts           uint32 // attempts that have failed
	DueMS              int64
	FirstMS, LastMS    int64 // of its first and last kept attempt with this error; 0 if there is none
	Fingerprint        uint64
	Group              uint64 // the job.ErrorGroup, which filters accept too
	ErrorType, Message string // empty for a task that snoozed before any failure
}

// EachRetry calls f for the tasks of a job that are in RETRY, until f returns false.
func (v View) EachRetry(id record.JobID, f func(RetryView) bool) (err error) {
	defer record.Catch(&err)
	j := job.ReadJob(v.Disk, id)
	if j == nil || j.State != record.JobRunning {
		return nil
	}
	g := v.StoredGraph(j.Graph)
	for i := range j.Steps {
		if !v.eachRetry(j, g, uint32(i), f) {
			break
		}
	}
	return nil
}

// currentError returns why a task is held, or else its last error, which may be nil.
func (v View) currentError(j *job.Job, s *dag.Step, ref record.TaskRef) *fsmpb.Error {
	if s.Function() {
		if x := v.holdOf(j, ref.Step); x != nil {
			return &fsmpb.Error{Type: "fanfold.Held", Message: x.Reason}
		}
	}
	return v.lastError(ref)
}

// errorTimes returns when the first and the last of a task's kept attempts failed with an error of a
// group, or zeros.
func (v View) errorTimes(ref record.TaskRef, group uint64) (firstMS, lastMS int64) {
	v.Disk.Scan(record.KeyAttempts(ref), record.KeyAttempt(ref, job.StepErrorNumber), func(_, b []byte) bool {
		if a := job.DecodeAttempt(b); a.Err != nil && job.ErrorGroup(a.Err, v.State.Version) == group {
			lastMS = v.State.Shown(a.Ended)
			if firstMS == 0 {
				firstMS = lastMS
			}
		}
		return true
	})
	return firstMS, lastMS
}

func (v View) eachRetry(j *job.Job, g *dag.Graph, i uint32, f func(RetryView) bool) (more bool) {
	s := &g.Steps[i]
	visit := func(ref record.TaskRef, tk *job.Task) bool {
		e := v.currentError(j, s, ref)
		group := job.ErrorGroup(e, v.State.Version)
		firstMS, lastMS := v.errorTimes(ref, group)
		return f(RetryView{
			Queue: s.Options.WithDefaults().Queue, Task: s.Task, Attempts: tk.Attempts, DueMS: v.State.Shown(tk.Due),
			Fingerprint: job.Fingerprint(e), Group: group, FirstMS: firstMS, LastMS: lastMS,
			ErrorType: e.GetType(), Message: refusal.Truncate(e.GetMessage(), errorPrefixBytes),
		})
	}
	if tk := &j.Steps[i].Task; s.Single() {
		return tk.State != record.TaskRetry || visit(j.Ref(i), tk)
	}
	group := v.group(j, s, i)
	if group == nil || group.Retry == 0 {
		return true
	}
	left, prefix := group.Retry, record.BigEndian.AppendUint32(record.KeyData(j.ID, record.PartTask), i)
	more = true
	v.Disk.Scan(prefix, record.PrefixEnd(prefix), func(k, b []byte) bool {
		if tk := job.DecodeTask(bytes.Clone(b)); tk.State == record.TaskRetry {
			left, more = left-1, visit(record.ParseTaskPart(k), tk)
		}
		return more && left > 0
	})
	return more
}
