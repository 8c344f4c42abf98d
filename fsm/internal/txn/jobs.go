package txn

import (
	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/internal/dispatch"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
)

// Job loads a job for reading and writing, with its plan. It returns nil if there is no such job.
func (t *Tx) Job(id record.JobID) *job.Job {
	t.Op.countLookup(1)
	j := t.Env.Jobs[id]
	if j == nil {
		j = job.ReadJob(t, id)
		if j == nil {
			return nil
		}
		t.Env.Jobs[id] = j
		t.Loaded = append(t.Loaded, j)
		t.Env.EntryWork.Steps += len(j.Steps)
	}
	if j.Purged {
		return nil
	}
	t.Op.LastJob = id
	if j.Plan == nil {
		j.Plan = t.Env.PlanOf(t, j.Graph, j.Namespace)
		j.PinID = PinIDOf(&t.Env.Names, j)
	}
	if !j.Listed {
		j.Listed = true
		t.Jobs = append(t.Jobs, j)
	}
	return j
}

// Lookup is Job for an ID as a command contains it. It also returns nil for a malformed ID.
func (t *Tx) Lookup(id []byte) *job.Job {
	if j, ok := record.JobIDOf(id); ok {
		return t.Job(j)
	}
	return nil
}

// MarkChanged lists a job in Result.Touched, to announce that its status has changed.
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

// GroupOf returns the group that a task belongs to, or nil for the task of a plain step.
func (t *Tx) GroupOf(j *job.Job, ref record.TaskRef) *job.Group {
	if j.Plan.Steps[ref.Step].Plain() {
		return nil
	}
	return t.Group(j, ref.Step)
}

// FlushGroups writes a job's changed groups to the write buffer, so that a job.Source sees them.
func (t *Tx) FlushGroups(j *job.Job) {
	for i, g := range j.Groups {
		if g != nil && g.Dirty {
			t.Set(record.KeyGroup(j.ID, uint32(i)), g.Encode())
			g.Dirty = false
		}
	}
}

// MarkStep adds marks to step i. It does nothing before VersionRerun.
func (t *Tx) MarkStep(j *job.Job, i uint32, m job.StepMarks) {
	if t.Since(meta.VersionRerun) {
		j.Steps[i].Marks |= m
		j.Touch(i)
	}
}

// History returns job.Job.History including uncommitted changes, and charges the entry's budget for
// it.
func (t *Tx) History(j *job.Job) []dag.StepHistory {
	t.FlushGroups(j)
	t.SpendSteps(j)
	return j.History(t, j.Plan.Graph)
}

// SetCompensation writes a job's compensation record, and indexes the compensation if it is stuck.
func (t *Tx) SetCompensation(id record.JobID, u *job.Compensation) {
	t.Set(record.KeyData(id, record.PartUndo), u.Encode())
	if u.State == job.CompensationStuck && t.Since(meta.VersionKeepUnsettled) {
		by := u.By
		t.Set(record.KeyStuck(t.Job(id).Namespace, id), by[:])
	}
}

// SourceFor returns a Source that reads a job's values through r. Precondition: j.Plan is set.
func (t *Tx) SourceFor(j *job.Job, r job.Reader) job.Source {
	return job.Source{InlineValues: j.InlineValues, R: r, ID: j.ID, Graph: j.Plan.Graph, Work: &t.Env.EntryWork, Values: t.Env.Values}
}

// EntryMemo returns the job's memo for the current entry, and discards that of an earlier one.
func (t *Tx) EntryMemo(j *job.Job) *job.EntryMemo {
	if j.Memo == nil || j.Memo.Index != t.Index {
		j.Memo = &job.EntryMemo{Index: t.Index, Lists: make(dag.Counts), Partitions: make(map[job.PartitionKey]string)}
	}
	return j.Memo
}

// LiveReader is a job.Reader that reads through whichever transaction is current, so it can be kept
// across commits.
type LiveReader struct{ M *Env }

func (r LiveReader) Get(key []byte) []byte { return r.M.Tx.Get(key) }

func (r LiveReader) MustGet(key []byte) []byte { return r.M.Tx.MustGet(key) }

// PinIDOf returns the ID of the version that a job is pinned to, or 0 if the job is not pinned or
// has ended.
func PinIDOf(n *dispatch.Registry, j *job.Job) uint32 {
	if v := j.Opts.GetVersion(); v != "" && !j.State.Ended() {
		return n.PinID(j.Namespace, v)
	}
	return 0
}

// LaneKind returns the lane kind for a job's tasks: the task's kind ID combined with the job's
// pinned version.
func LaneKind(j *job.Job, kind uint32) uint32 { return kind | j.PinID<<dispatch.KindBits }

// PositionOf returns the lane and position of a task or group, given its sequence number and
// partition ID.
func PositionOf(j *job.Job, ref record.TaskRef, seq, part uint64, sus job.Suspicion) dispatch.LanePosition {
	var kept dispatch.KeptPlace
	sp := &j.Plan.Steps[ref.Step]
	if p := &j.Steps[ref.Step].Place; p.Taken && p.Queue == sp.Queue {
		kept = dispatch.KeptPlace{Seq: p.Seq, Level: p.Level}
	}
	return dispatch.LanePosition{
		Queue: sp.Queue, Kind: LaneKind(j, sp.KindOf(ref)) | sus.LaneBit(), Part: part, Priority: j.Priority(sp),
		Seq: seq, Kept: kept,
	}
}
