package txn

import (
	"math"
	"slices"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/internal/dispatch"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/record"
)

// LaneKind is the number under which tasks of a kind wait that are the job's.
func LaneKind(j *job.Job, kind uint32) uint32 { return kind | j.PinID<<dispatch.KindBits }

// PinIDOf is the number of the version that an unfinished job is bound to.
func PinIDOf(n *dispatch.Registry, j *job.Job) uint32 {
	if v := j.Opts.GetVersion(); v != "" && !j.State.Ended() {
		return n.PinID(j.Namespace, v)
	}
	return 0
}

// GroupIsNew reports whether nothing of a map or fold has begun.
func GroupIsNew(j *job.Job, t *Tx, i uint32) bool {
	if j.Plan.Steps[i].Plain() {
		return true
	}
	g := t.Group(j, i)
	return g.Next == 0 && g.Ok+g.Dead == 0
}

// GroupOf is the group of a task, nil for a plain step's.
func (t *Tx) GroupOf(j *job.Job, ref record.TaskRef) *job.Group {
	if j.Plan.Steps[ref.Step].Plain() {
		return nil
	}
	return t.Group(j, ref.Step)
}

// EachTask calls f for every task record of a step, in shard order.
func (t *Tx) EachTask(id record.JobID, step uint32, f func(ref record.TaskRef, tk *job.Task)) {
	for _, ref := range t.TaskRefs(id, step) {
		if h := t.loadTask(ref); h != nil {
			f(ref, h.Task)
		}
	}
}

// EachLive calls f for the task records of a step that have not ended: the dead ones are not even decoded, for there may be many.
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

// TaskPage lists up to limit task records of a step, from a shard on. It splits no lease ranges.
func (t *Tx) TaskPage(from record.TaskRef, limit int) []record.TaskRef {
	return t.listTasks(from, limit, false)
}

// listTasks merges the stored task records of a step with those in memory, which take precedence.
func (t *Tx) listTasks(from record.TaskRef, limit int, liveOnly bool) (refs []record.TaskRef) {
	end := record.PrefixEnd(job.KeyStepPart(from.Job, record.PartTask, from.Step))
	t.scanStored(record.KeyTask(from), end, func(k, v []byte) bool {
		if ref := record.ParseTaskPart(k); t.tasks[ref] == nil && !(liveOnly && job.StateOf(v).Ended()) {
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

// SourceFor reads the values of a job through r. Precondition: the job has its plan.
func (t *Tx) SourceFor(j *job.Job, r job.Reader) job.Source {
	return job.Source{InlineValues: j.InlineValues, R: r, ID: j.ID, Graph: j.Plan.Graph, Work: &t.M.Did, Values: t.M.Values}
}

// LiveReader reads through whatever apply is under way.
type LiveReader struct{ M *Env }

func (r LiveReader) Get(key []byte) []byte { return r.M.Tx.Get(key) }

func (r LiveReader) MustGet(key []byte) []byte { return r.M.Tx.MustGet(key) }

func (t *Tx) Memo(j *job.Job) *job.EntryMemo {
	if j.Memo == nil || j.Memo.Index != t.Index {
		j.Memo = &job.EntryMemo{Index: t.Index, Lists: make(dag.Counts), Partitions: make(map[job.PartitionKey]string)}
	}
	return j.Memo
}

// FlushGroups puts a job's changed groups where a source reads them.
func (t *Tx) FlushGroups(j *job.Job) {
	for i, g := range j.Groups {
		if g != nil && g.Dirty {
			t.Set(record.KeyGroup(j.ID, uint32(i)), g.Encode())
			g.Dirty = false
		}
	}
}

// MarkStep records a fact about a step, from the version that stores such facts.
func (t *Tx) MarkStep(j *job.Job, i uint32, m job.StepMarks) {
	if t.Since(meta.VersionRerun) {
		j.Steps[i].Marks |= m
		j.Touch(i)
	}
}

// History is Job.History within an entry.
func (t *Tx) History(j *job.Job) []dag.StepHistory {
	t.FlushGroups(j)
	t.SpendSteps(j)
	return j.History(t, j.Plan.Graph)
}

func PlaceOf(j *job.Job, ref record.TaskRef, seq, part uint64, sus job.Suspicion) dispatch.LanePlace {
	sp := &j.Plan.Steps[ref.Step]
	return dispatch.LanePlace{Queue: sp.Queue, Kind: LaneKind(j, sp.KindOf(ref)) | sus.LaneBit(), Part: part, Priority: j.Priority(sp), Seq: seq}
}

// SetUndoing writes it.
func (t *Tx) SetUndoing(id record.JobID, u *job.Compensation) {
	t.Set(record.KeyData(id, record.PartUndo), u.Encode())
}
