package payload

import (
	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

// OpenList returns a reader for the input list of a step. The reader is cached, so that reading
// each item continues where the previous one ended.
func OpenList(t *txn.Tx, j *job.Job, step uint32) (*dag.List, error) {
	key := j.Ref(step)
	if l := t.Env.Lists.Get(key); l != nil {
		return l, nil
	}
	// If the list is the result of a map, its length is read from that map's group record.
	t.FlushGroups(j)
	src := &job.SizedSource{Source: t.SourceFor(j, txn.LiveReader{M: t.Env}), Bytes: 2 * job.ChunkBytes}
	l, err := dag.NewList(src.ListOf(step), src)
	if err == nil {
		t.Env.Lists.Put(key, l, src.Bytes)
	}
	return l, err
}

// CloseLists drops the open lists of all steps of a job from the cache.
func CloseLists(t *txn.Tx, j *job.Job) {
	for i := range j.Steps {
		t.Env.Lists.Delete(j.Ref(uint32(i)))
	}
}

// CountList counts the items of a list expression.
func CountList(t *txn.Tx, j *job.Job, e *dag.Expr) (uint64, error) {
	t.FlushGroups(j)
	n, read, err := t.EntryMemo(j).Lists.Count(e, t.SourceFor(j, t))
	t.Spend(int(read / txn.ReadBytesPerCost))
	return n, err
}

// InputDoc renders the input of a plain step. It fails if the input exceeds max bytes.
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

// ResultDoc returns the result of a task. Precondition: the task has one.
func ResultDoc(t *txn.Tx, j *job.Job, ref record.TaskRef) ([]byte, error) {
	doc, err := job.ReadAll(t.SourceFor(j, t).Value(job.DecodeResult(j.ResultOf(t, ref)).Value))
	t.Spend(len(doc) / txn.ReadBytesPerCost)
	return doc, err
}

// PartitionBy reads a task's fairness key from its input, or returns "" if there is none. Steps of
// a job often have the same input, so the key is memoized for the current entry.
func PartitionBy(t *txn.Tx, j *job.Job, ref record.TaskRef, sp *job.StepPlan) (name string) {
	e := &sp.Step.Input
	shared := len(j.Steps) > 1 && (e.Op == dag.OpInput || e.Op == dag.OpStep)
	maxBytes := job.MaxPartitionInput
	if t.Since(meta.VersionQueueRules) {
		// After a change of input, a step may have an input of its own, so the memo does not apply.
		maxBytes, shared = job.MaxBlob, shared && !j.InputChanged
	}
	key := job.PartitionKey{Op: e.Op, Step: e.StepID(), Pointer: sp.Opts.PartitionBy}
	if shared && sp.Opts.PartitionAs != nil {
		key.As = string(dag.EncodeDefaults(dag.Options{PartitionAs: sp.Opts.PartitionAs}))
	}
	if shared {
		if name, ok := t.EntryMemo(j).Partitions[key]; ok {
			return name
		}
	}
	name, read := job.InputPartition(t.SourceFor(j, t), ref, &sp.Opts, maxBytes)
	t.Env.EntryWork.Scanned(read)
	t.Spend(txn.KeyCost + read/txn.PickBytesPerCost)
	if shared {
		t.EntryMemo(j).Partitions[key] = name
	}
	return name
}

// ScalarOfInput returns the scalar at a JSON pointer in the input of step i, or "" if there is
// none.
func ScalarOfInput(t *txn.Tx, j *job.Job, i uint32, pointer string) string {
	t.FlushGroups(j)
	text, read := job.InputScalar(t.SourceFor(j, t), j.Ref(i), pointer, job.MaxPartitionInput)
	t.Spend(txn.KeyCost + read/txn.PickBytesPerCost)
	return text
}

// SubmittedInput returns the input of a submission as a document, whether it is inline or a blob.
func SubmittedInput(t *txn.Tx, c *fsmpb.SubmitJob) (doc []byte, ok bool) {
	v, r := CheckValue(t, c.Input, record.JobID(c.Job))
	if r != nil {
		return nil, false
	}
	if v.Blob == nil {
		return v.Inline, true
	}
	doc, err := job.ReadAll(job.Source{R: t, Work: &t.Env.EntryWork}.Value(v))
	t.Spend(len(doc) / txn.ReadBytesPerCost)
	return doc, err == nil
}

// GrantInput locates the input of a task that is being granted, without reading the store. v is
// the input if it is in memory: in the job's record, in the write buffer because it was just
// submitted or returned by the previous step, or cached for a function. key is where the input is
// stored, if it equals a stored value. If both are empty, the input has to be rendered.
func GrantInput(t *txn.Tx, j *job.Job, ref record.TaskRef) (v job.Value, key []byte) {
	sp := &j.Plan.Steps[ref.Step]
	e := &sp.Step.Input
	switch {
	case !sp.Plain() || j.InputChanged:
		return v, nil
	case e.Op == dag.OpInput && j.Input != nil:
		return job.DecodeValue(j.Input), nil
	case e.Op == dag.OpInput:
		key = record.KeyInput(j.ID)
	case e.Op == dag.OpStep && j.Plan.Steps[e.StepID()].Plain() && !j.Plan.Steps[e.StepID()].Opts.Settled:
		key = record.KeyResult(j.Ref(uint32(e.StepID())))
	default:
		return v, nil
	}
	if value := t.InMemory(key); value != nil {
		v = job.StoredValue(key, value)
	}
	return v, key
}
