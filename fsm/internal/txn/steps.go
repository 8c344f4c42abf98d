package txn

import (
	"slices"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/internal/dispatch"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/record"
)

// LaneKind is the number under which tasks of a kind wait that are the job's.
func LaneKind(j *job.Job, kind uint32) uint32 { return kind | j.Bound<<dispatch.KindBits }

// BoundID is the number of the version that an unfinished job is bound to.
func BoundID(n *dispatch.Names, j *job.Job) uint32 {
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
	t.SplitStepRanges(id, step)
	prefix := record.BigEndian.AppendUint32(record.KeyData(id, record.PartTask), step)
	for _, ref := range t.TaskRefs(prefix) {
		if h := t.taskRecord(ref); h != nil {
			f(ref, h.Task)
		}
	}
}

// EachLive calls f for the task records of a step that have not ended: the dead ones are not even decoded, for there may be many.
func (t *Tx) EachLive(id record.JobID, step uint32, f func(ref record.TaskRef, tk *job.Task)) {
	t.SplitStepRanges(id, step)
	var refs []record.TaskRef
	prefix := record.BigEndian.AppendUint32(record.KeyData(id, record.PartTask), step)
	t.ScanDisk(prefix, record.PrefixEnd(prefix), func(k, v []byte) bool {
		if ref := record.ParseTaskPart(k); t.Tasks[ref] == nil && !job.StateOf(v).Ended() {
			refs = append(refs, ref)
		}
		return true
	})
	for _, h := range t.Held {
		if !h.Gone && h.Ref.Job == id && h.Ref.Step == step && !h.Task.State.Ended() {
			refs = append(refs, h.Ref)
		}
	}
	slices.SortFunc(refs, record.TaskRef.Compare)
	for _, ref := range refs {
		f(ref, t.taskRecord(ref).Task)
	}
}

// SourceFor reads the values of a job through r. Precondition: the job has its plan.
func (t *Tx) SourceFor(j *job.Job, r job.Reader) job.Source {
	return job.Source{InlineValues: j.InlineValues, R: r, Id: j.ID, Graph: j.Plan.Graph, Did: &t.M.Did, Values: t.M.Values}
}

// LiveReader reads through whatever apply is under way.
type LiveReader struct{ M *Env }

func (r LiveReader) Get(key []byte) []byte { return r.M.Tx.Get(key) }

func (r LiveReader) MustGet(key []byte) []byte { return r.M.Tx.MustGet(key) }

func (t *Tx) Memo(j *job.Job) *job.EntryMemo {
	if j.Known == nil || j.Known.Index != t.Index {
		j.Known = &job.EntryMemo{t.Index, make(dag.Counts), make(map[job.PartitionKey]string)}
	}
	return j.Known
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
	t.SpendJob(j)
	t.M.Did.Steps += len(j.Steps)
	return j.History(t, j.Plan.Graph)
}

func PlaceOf(j *job.Job, ref record.TaskRef, seq, part uint64, sus job.Suspicion) dispatch.LanePlace {
	sp := &j.Plan.Steps[ref.Step]
	return dispatch.LanePlace{sp.Queue, LaneKind(j, sp.KindOf(ref)) | sus.Lane(), part, j.Priority(sp), seq}
}

// SetUndoing writes it.
func (t *Tx) SetUndoing(id record.JobID, u *job.Compensation) {
	t.Set(record.KeyData(id, record.PartUndo), u.Encode())
}
