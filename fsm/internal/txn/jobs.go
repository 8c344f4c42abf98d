package txn

import (
	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/internal/dispatch"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/record"
)

// Job loads a job for reading and writing, or returns nil.
func (t *Tx) Job(id record.JobID) *job.Job {
	t.Op.countLookup(1)
	j := t.M.Jobs[id]
	if j == nil {
		j = job.ReadJob(t, id)
		if j == nil {
			return nil
		}
		t.M.Jobs[id] = j
		t.Loaded = append(t.Loaded, j)
		t.M.Did.Steps += len(j.Steps)
	}
	if j.Purged {
		return nil
	}
	t.Op.LastJob = id
	if j.Plan == nil {
		j.Plan = t.M.PlanOf(t, j.Graph, j.Namespace)
		j.PinID = PinIDOf(&t.M.Names, j)
	}
	if !j.Listed {
		j.Listed = true
		t.Jobs = append(t.Jobs, j)
	}
	return j
}

// Lookup finds the job that a command names.
func (t *Tx) Lookup(id []byte) *job.Job {
	if j, ok := record.JobIDOf(id); ok {
		return t.Job(j)
	}
	return nil
}

// MarkChanged marks a job's status as changed.
func (t *Tx) MarkChanged(j *job.Job) {
	if j.ChangedIndex != t.Index {
		j.ChangedIndex = t.Index
		t.Result.Touched = append(t.Result.Touched, j.ID)
	}
}

// Group loads a map or fold step's group, or returns nil before the step has begun.
func (t *Tx) Group(j *job.Job, step uint32) *job.Group {
	if j.Groups == nil {
		j.Groups = make([]*job.Group, len(j.Steps))
	}
	if j.Groups[step] == nil {
		if b := t.Get(record.KeyGroup(j.ID, step)); b != nil {
			j.Groups[step] = job.DecodeGroup(b)
		}
	}
	return j.Groups[step]
}

// GroupOf is the group of a task, nil for a plain step's.
func (t *Tx) GroupOf(j *job.Job, ref record.TaskRef) *job.Group {
	if j.Plan.Steps[ref.Step].Plain() {
		return nil
	}
	return t.Group(j, ref.Step)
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

// SetUndoing writes it.
func (t *Tx) SetUndoing(id record.JobID, u *job.Compensation) {
	t.Set(record.KeyData(id, record.PartUndo), u.Encode())
}

// SourceFor reads the values of a job through r. Precondition: the job has its plan.
func (t *Tx) SourceFor(j *job.Job, r job.Reader) job.Source {
	return job.Source{InlineValues: j.InlineValues, R: r, ID: j.ID, Graph: j.Plan.Graph, Work: &t.M.Did, Values: t.M.Values}
}

func (t *Tx) Memo(j *job.Job) *job.EntryMemo {
	if j.Memo == nil || j.Memo.Index != t.Index {
		j.Memo = &job.EntryMemo{Index: t.Index, Lists: make(dag.Counts), Partitions: make(map[job.PartitionKey]string)}
	}
	return j.Memo
}

// LiveReader reads through whatever apply is under way.
type LiveReader struct{ M *Env }

func (r LiveReader) Get(key []byte) []byte { return r.M.Tx.Get(key) }

func (r LiveReader) MustGet(key []byte) []byte { return r.M.Tx.MustGet(key) }

// PinIDOf is the number of the version that an unfinished job is bound to.
func PinIDOf(n *dispatch.Registry, j *job.Job) uint32 {
	if v := j.Opts.GetVersion(); v != "" && !j.State.Ended() {
		return n.PinID(j.Namespace, v)
	}
	return 0
}

// LaneKind is the number under which tasks of a kind wait that are the job's.
func LaneKind(j *job.Job, kind uint32) uint32 { return kind | j.PinID<<dispatch.KindBits }

func PlaceOf(j *job.Job, ref record.TaskRef, seq, part uint64, sus job.Suspicion) dispatch.LanePlace {
	sp := &j.Plan.Steps[ref.Step]
	return dispatch.LanePlace{Queue: sp.Queue, Kind: LaneKind(j, sp.KindOf(ref)) | sus.LaneBit(), Part: part, Priority: j.Priority(sp), Seq: seq}
}
