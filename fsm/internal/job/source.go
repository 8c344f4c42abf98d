package job

import (
	"fmt"
	"io"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/dag/portable"
	"github.com/fanfold/fanfold/fsm/internal/nodestats"
	"github.com/fanfold/fanfold/fsm/internal/record"
)

// Source resolves a job's expressions to its stored input and results. dag.List and dag.Render read
// from it.
type Source struct {
	InlineValues // from the job's record
	R            Reader
	ID           record.JobID
	Graph        *dag.Graph
	Work         *nodestats.Work // nil: nothing is counted
	Values       *ValueCache     // nil: nothing is cached
}

var (
	_ dag.Resolver = Source{}
	_ dag.Chooser  = Source{}
	_ dag.Indexer  = Source{}
)

// IsList reports whether the expression is a map's results.
func (s Source) IsList(e *dag.Expr) bool {
	return e.Op == dag.OpStep && s.Graph.Step(e.StepID()).Kind == dag.StepMap
}

// Skipped reports whether a step finished without a result. Precondition: the step is done.
func (s Source) Skipped(d dag.StepID) bool {
	if !s.Graph.Chooses() {
		return false
	}
	if s.Graph.Step(d).Single() {
		return s.ResultOf(s.R, record.TaskRef{Job: s.ID, Step: uint32(d)}) == nil
	}
	b := s.R.Get(record.KeyGroup(s.ID, uint32(d)))
	return b == nil || DecodeGroup(b).Skipped
}

// Document opens the input, a constant, or the result of a task or fold step.
func (s Source) Document(e *dag.Expr) (dag.Document, error) {
	switch e.Op {
	case dag.OpConst:
		return s.Value(Value{Inline: e.Value}), nil
	case dag.OpInput:
		return s.Value(s.InputOf(s.R, s.ID)), nil
	}
	ref := record.TaskRef{Job: s.ID, Step: uint32(e.StepID())}
	if st := s.Graph.Step(e.StepID()); st.Kind == dag.StepFold {
		ref.Shard = s.group(ref.Step).Tree(&st.Options).Root().Shard()
	}
	b := s.ResultOf(s.R, ref)
	if b == nil {
		return nil, portable.Errorf("step %q has no result (yet)", s.Graph.Step(e.StepID()).Name)
	}
	r := DecodeResult(b)
	// The items in the result of a dag.StepJobs step are already wrapped in {"value":...}.
	if st := s.Graph.Step(e.StepID()); st.Options.Settled && st.Kind != dag.StepJobs && !r.Dead {
		doc, err := ReadAll(s.Value(r.Value))
		return dag.Bytes(append(append([]byte(`{"value":`), doc...), '}')), err
	}
	return s.Value(r.Value), nil
}

// Stored returns the value of an expression that refers to one whole inline value, as the input of
// nearly every plain task does. ok is false for any other expression.
func (s Source) Stored(e *dag.Expr) (doc []byte, ok bool) {
	switch {
	case e.Op == dag.OpInput:
		v := s.InputOf(s.R, s.ID)
		return v.Inline, v.Blob == nil
	case e.Op == dag.OpStep && s.Graph.Step(e.StepID()).Single() && !s.Graph.Step(e.StepID()).Options.Settled:
		if b := s.ResultOf(s.R, record.TaskRef{Job: s.ID, Step: uint32(e.StepID())}); b != nil {
			v := ResultValue(b)
			return v.Inline, v.Blob == nil
		}
	}
	return nil, false
}

func (s Source) group(step uint32) *Group {
	if b := s.R.Get(record.KeyGroup(s.ID, step)); b != nil {
		return DecodeGroup(b)
	}
	return &Group{}
}

// InputList opens the list that the cursor of a map or fold step iterates over.
func (s Source) InputList(step uint32) (*dag.List, error) { return dag.NewList(s.ListOf(step), s) }

// ListOf returns the expression of a step's InputList. For a fold, the input is split into chunks
// of FanIn items.
func (s Source) ListOf(step uint32) *dag.Expr {
	st := s.Graph.Step(dag.StepID(step))
	if st.Kind == dag.StepFold {
		return &dag.Expr{Op: dag.OpChunk, Of: &st.Input, N: st.Options.WithDefaults().FanIn}
	}
	return &st.Input
}

// WriteTaskInput renders the input of a task. tk is the task's record, which only map and fold
// tasks need.
func (src Source) WriteTaskInput(w io.Writer, ref record.TaskRef, tk *Task) error {
	s := src.Graph.Step(dag.StepID(ref.Step))
	if s.Single() {
		if b := src.R.Get(KeyInputOverride(src.ID, ref.Step)); b != nil { // an operator has replaced the input
			_, err := w.Write(DecodeValue(b).Inline)
			return err
		}
		if doc, ok := src.Stored(&s.Input); ok {
			_, err := w.Write(doc)
			return err
		}
		return dag.Render(w, &s.Input, src)
	}
	n := dag.NodeOf(ref.Shard)
	gr := src.group(ref.Step)
	if s.Kind == dag.StepMap || (n.Level == 1 && gr.Limit > 0) {
		l, err := src.InputList(ref.Step)
		if err != nil {
			return err
		}
		ok, err := l.WriteItem(w, tk.ListCursor)
		if err == nil && !ok {
			err = fmt.Errorf("task %s is beyond the end of its list", ref)
		}
		return err
	}
	first, count := gr.Tree(&s.Options).Children(n)
	step := ref.Step
	if n.Level == 1 {
		step = uint32(s.Input.StepID())
	} else {
		first = dag.Node{Level: n.Level - 1, Index: first}.Shard()
	}
	return WriteList(w, src.Results(step, first, uint64(count)))
}

// SizedSource is a Source that estimates the memory of a list from the document that it opened
// last. It leaves Bytes unchanged for a blob or a map's results, because such a list holds only
// about one chunk and a read buffer.
type SizedSource struct {
	Source
	Bytes int
}

func (s *SizedSource) Document(e *dag.Expr) (dag.Document, error) {
	doc, err := s.Source.Document(e)
	if _, chunked := doc.(*blobDoc); err == nil && !chunked {
		s.Bytes = 16<<10 + 2*int(doc.Size())
	}
	return doc, err
}

// MaxPartitionInput limits the input that is read for a signal's subject, and before
// VersionQueueRules for a task's partition. A larger input yields "".
const MaxPartitionInput = 1 << 20

// InputScalar returns the scalar at a JSON pointer in the input of a plain task, and the number of
// bytes that it rendered. The text is "" if there is no such scalar or the input exceeds the size
// limit most.
func InputScalar(s Source, ref record.TaskRef, pointer string, most int) (text string, read int) {
	return InputPartition(s, ref, &dag.Options{PartitionBy: pointer}, most)
}

// InputPartition is InputScalar for the fairness key that a step's options select.
func InputPartition(s Source, ref record.TaskRef, o *dag.Options, most int) (text string, read int) {
	w := &CappedBuffer{Max: most}
	if s.WriteTaskInput(w, ref, nil) == nil {
		text = o.PartitionOf(w.Buf)
	}
	return text, len(w.Buf)
}

// EntryMemo caches facts about a job's values, so that other steps in the same entry need not read
// them again. It is valid for one entry only: reads are charged to the entry's budget, so a cache
// that lasted longer would make the cost differ between replicas.
type EntryMemo struct {
	Index      uint64 // the entry for which it is valid
	Lists      dag.Counts
	Partitions map[PartitionKey]string
}

// PartitionKey identifies the location of a fairness key: a JSON pointer into the job's input or a
// step's result.
type PartitionKey struct {
	Op      dag.Op
	Step    dag.StepID
	Pointer string
	As      string // the encoded dag.Options.PartitionAs, if there is one
}
