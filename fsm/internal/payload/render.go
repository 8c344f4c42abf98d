package payload

import (
	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/txn"
	"github.com/fanfold/fanfold/fsm/record"
)

// OpenList is Source.InputList, kept between the shards of a step so that each reads on where the last one
// stopped.
func OpenList(t *txn.Tx, j *job.Job, step uint32) (*dag.List, error) {
	key := j.Ref(step)
	if l := t.M.Lists.Get(key); l != nil {
		return l, nil
	}
	t.FlushGroups(j) // a list of a map's results takes its length from the map's group
	src := &job.SizedSource{Source: t.SourceFor(j, txn.LiveReader{M: t.M}), Bytes: 2 * job.ChunkBytes}
	l, err := dag.NewList(src.ListOf(step), src)
	if err == nil {
		t.M.Lists.Put(key, l, src.Bytes)
	}
	return l, err
}

// CloseLists drops the open lists of all steps of a job from the cache.
func CloseLists(t *txn.Tx, j *job.Job) {
	for i := range j.Steps {
		t.M.Lists.Delete(j.Ref(uint32(i)))
	}
}

// Count counts the items of a list expression.
func Count(t *txn.Tx, j *job.Job, e *dag.Expr) (uint64, error) {
	t.FlushGroups(j)
	n, read, err := t.Memo(j).Lists.Count(e, t.SourceFor(j, t))
	t.Spend(int(read / txn.ReadBytesPerCost))
	return n, err
}

// Documents that the machine itself reads, for the jobs that it makes.

// InputDoc renders the input of a plain step, at most max bytes.
func InputDoc(t *txn.Tx, j *job.Job, step uint32, max int) ([]byte, error) {
	t.FlushGroups(j)
	w := &job.CappedBuffer{Max: max}
	err := t.SourceFor(j, t).WriteTaskInput(w, j.Ref(step), nil)
	t.Spend(len(w.Buf) / txn.ReadBytesPerCost)
	return w.Buf, err
}

// OutputDoc renders the result of a job that has succeeded.
func OutputDoc(t *txn.Tx, j *job.Job) ([]byte, error) {
	t.FlushGroups(j)
	w := &job.CappedBuffer{Max: job.MaxBlob}
	err := dag.Render(w, &j.Plan.Graph.Output, t.SourceFor(j, t))
	t.Spend(len(w.Buf) / txn.ReadBytesPerCost)
	return w.Buf, err
}

// ResultDoc reads the result of a task that has one.
func ResultDoc(t *txn.Tx, j *job.Job, ref record.TaskRef) ([]byte, error) {
	doc, err := job.ReadAll(t.SourceFor(j, t).Value(job.DecodeResult(j.ResultOf(t, ref)).Value))
	t.Spend(len(doc) / txn.ReadBytesPerCost)
	return doc, err
}

// PartitionBy reads a task's fairness key from its input. The steps of a job often share it.
func PartitionBy(t *txn.Tx, j *job.Job, ref record.TaskRef, sp *job.StepPlan) (name string) {
	e := &sp.Step.Input
	whole := len(j.Steps) > 1 && (e.Op == dag.OpInput || e.Op == dag.OpStep)
	most := job.MaxPartitionInput
	if t.Since(meta.VersionQueueRules) {
		most, whole = job.MaxBlob, whole && !j.InputChanged // a step may have an input of its own
	}
	key := job.PartitionKey{Op: e.Op, Step: e.StepID(), Pointer: sp.Opts.PartitionBy}
	if whole {
		if name, ok := t.Memo(j).Partitions[key]; ok {
			return name
		}
	}
	name, read := job.ScalarOf(t.SourceFor(j, t), ref, sp.Opts.PartitionBy, most)
	t.M.Did.Scanned(read)
	t.Spend(txn.KeyCost + read/txn.PickBytesPerCost)
	if whole {
		t.Memo(j).Partitions[key] = name
	}
	return name
}

// ScalarOfInput reads a scalar from the input of a step, as PartitionBy does: "" where none is.
func ScalarOfInput(t *txn.Tx, j *job.Job, i uint32, pointer string) string {
	t.FlushGroups(j)
	text, read := job.ScalarOf(t.SourceFor(j, t), j.Ref(i), pointer, job.MaxPartitionInput)
	t.Spend(txn.KeyCost + read/txn.PickBytesPerCost)
	return text
}

// Support for submissions that the state machine keeps and repeats later.

// SubmittedInput returns the input of a submission as a document, whether it is inline or a blob.
func SubmittedInput(t *txn.Tx, c *fsmpb.SubmitJob) (doc []byte, ok bool) {
	v, r := CheckValue(t, c.Input, record.JobID(c.Job))
	if r != nil {
		return nil, false
	}
	if v.Blob == nil {
		return v.Inline, true
	}
	doc, err := job.ReadAll(job.Source{R: t, Work: &t.M.Did}.Value(v))
	t.Spend(len(doc) / txn.ReadBytesPerCost)
	return doc, err == nil
}

// GrantInput finds a plain step's input: the bytes, when this very call has brought them (the next step of
// a chain, a task submitted a moment ago), or the key under which they are stored. Neither: the input
// has to be rendered.
func GrantInput(t *txn.Tx, j *job.Job, ref record.TaskRef) (doc, key []byte) {
	sp := &j.Plan.Steps[ref.Step]
	e := &sp.Step.Input
	switch {
	case !sp.Plain() || j.InputChanged:
		return nil, nil
	case e.Op == dag.OpInput && j.Input != nil:
		return job.DecodeValue(j.Input).Inline, nil
	case e.Op == dag.OpInput:
		key = record.KeyInput(j.ID)
	case e.Op == dag.OpStep && j.Plan.Steps[e.StepID()].Plain() && !j.Plan.Steps[e.StepID()].Opts.Settled:
		key = record.KeyResult(j.Ref(uint32(e.StepID())))
	default:
		return nil, nil
	}
	if c := t.M.Writes.Find(key); c != nil && !c.Deleted {
		doc = job.StoredValue(key, c.Value).Inline
	}
	return doc, key
}
