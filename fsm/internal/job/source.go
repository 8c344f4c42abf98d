package job

import (
	"bytes"
	"fmt"
	"io"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/internal/meter"
	"github.com/fanfold/fanfold/fsm/record"
)

// MaxPartitionInput limits the input that is read for a signal's subject, and before
// VersionQueueRules for a task's partition. A larger input yields "".
const MaxPartitionInput = 1 << 20

// PartitionKey is a place in a value that steps have as their input.
type PartitionKey struct {
	Op      dag.Op
	Step    dag.StepID
	Pointer string
}

func ScalarOf(s Source, ref record.TaskRef, pointer string, most int) (text string, read int) {
	w := &CappedBuffer{Max: most}
	if s.WriteTaskInput(w, ref, nil) == nil {
		text = dag.PartitionOf(w.Buf, pointer)
	}
	return text, len(w.Buf)
}

// Source gives a job's expressions their values: it is what dag's lists and Render read from.
type Source struct {
	InlineValues // by the job's record
	R            Reader
	ID           record.JobID
	Graph        *dag.Graph
	Work         *meter.Work // nil: nothing is counted
	Values       *ValueCache // nil: nothing is cached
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

// Skipped reports whether a step has left nothing. Precondition: it is done.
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
		return nil, fmt.Errorf("step %q has no result (yet)", s.Graph.Step(e.StepID()).Name)
	}
	r := DecodeResult(b)
	// The result of a jobs step is a list whose items are wrapped already.
	if st := s.Graph.Step(e.StepID()); st.Options.Settled && st.Kind != dag.StepJobs && !r.Dead {
		doc, err := ReadAll(s.Value(r.Value))
		return dag.Bytes(append(append([]byte(`{"value":`), doc...), '}')), err
	}
	return s.Value(r.Value), nil
}

// Stored returns an expression that is one small stored value as a whole: nearly every input of a
// plain task is. ok is false for everything else.
func (s Source) Stored(e *dag.Expr) (doc []byte, ok bool) {
	switch {
	case e.Op == dag.OpInput:
		v := s.InputOf(s.R, s.ID)
		return v.Inline, v.Blob == nil
	case e.Op == dag.OpStep && s.Graph.Step(e.StepID()).Single() && !s.Graph.Step(e.StepID()).Options.Settled:
		if b := s.ResultOf(s.R, record.TaskRef{Job: s.ID, Step: uint32(e.StepID())}); b != nil {
			v := DecodeResult(b).Value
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

// Elements opens the results of a map, in item order.
func (s Source) Elements(e *dag.Expr) (dag.Elements, error) {
	step := uint32(e.StepID())
	g := s.group(step)
	all := s.Results(step, 0, min(g.Total, g.Next)) // there is nothing of the items that a map has never begun
	all.present = g.Ok
	if all.settled {
		all.present += g.Dead
	}
	return mapResults{all}, nil
}

// mapResults are the results of a whole map that is done: how many are there is known.
type mapResults struct{ elements }

// Present is the number of results that are there.
func (c mapResults) Present() (uint64, error) { return c.present, nil }

// Results opens count results of a step from the given shard on.
func (s Source) Results(step uint32, first, count uint64) elements {
	e := elements{s: s, first: record.TaskRef{Job: s.ID, Step: step, Shard: first}, count: count,
		settled: s.Graph.Step(dag.StepID(step)).Options.Settled}
	if d, ok := s.R.(Committed); ok { // Apply counts what it reads
		e.ahead = &readAhead{Committed: d}
	}
	return e
}

// elements are results of consecutive shards as a list.
type elements struct {
	s       Source
	first   record.TaskRef
	count   uint64
	settled bool
	present uint64
	ahead   *readAhead // nil: each is looked up
}

func (e elements) Len() uint64 { return e.count }

// record reads the record of a result; nil: there is none.
func (e elements) record(i uint64) []byte {
	ref := e.first
	ref.Shard += i
	if e.ahead != nil {
		end := e.first
		end.Shard += e.count
		return e.ahead.get(ref, end)
	}
	return e.s.ResultOf(e.s.R, ref)
}

func (e elements) At(i uint64) (doc []byte, present bool, err error) {
	b := e.record(i)
	if b == nil {
		return nil, false, nil
	}
	r := DecodeResult(b)
	doc, err = ReadAll(e.s.Value(r.Value))
	if err == nil && e.settled && !r.Dead {
		doc = append(append([]byte(`{"value":`), doc...), '}')
	}
	return doc, true, err
}

// Document opens one result, so that a large one is read window by window.
func (e elements) Document(i uint64) (doc dag.Document, present bool, err error) {
	if e.settled {
		b, present, err := e.At(i)
		return dag.Bytes(b), present, err
	}
	b := e.record(i)
	if b == nil {
		return nil, false, nil
	}
	return e.s.Value(DecodeResult(b).Value), true, nil
}

// ReadAll reads a document whole: a value has at most MaxBlob bytes.
func ReadAll(d dag.Document) ([]byte, error) {
	if b, ok := d.(*inlineDoc); ok {
		return b.doc, nil
	}
	b := make([]byte, d.Size())
	n, err := d.ReadAt(b, 0)
	if n == len(b) {
		err = nil
	}
	return b, err
}

// inlineDoc is a value that is there as a whole.
type inlineDoc struct {
	*bytes.Reader
	doc  []byte
	work *meter.Work
}

func (d *inlineDoc) ReadAt(p []byte, off int64) (int, error) {
	d.work.Scanned(len(p))
	return d.Reader.ReadAt(p, off)
}

func (s Source) Value(v Value) dag.Document {
	if v.Blob == nil {
		return &inlineDoc{Reader: bytes.NewReader(v.Inline), doc: v.Inline, work: s.Work}
	}
	return &blobDoc{r: s.R, ref: *v.Blob, last: -1, work: s.Work, cache: s.Values}
}

// blobDoc reads a blob chunk by chunk; it keeps the last one.
type blobDoc struct {
	r     Reader
	ref   BlobRef
	last  int64
	chunk []byte
	cache *ValueCache
	work  *meter.Work
}

func (d *blobDoc) Size() int64 { return int64(d.ref.Size) }

func (d *blobDoc) ReadAt(p []byte, off int64) (n int, err error) {
	d.work.Scanned(len(p))
	for n < len(p) && off < d.Size() {
		if c := off / ChunkBytes; c != d.last {
			d.chunk, d.last = d.cache.chunk(d.r, &d.ref, c), c
		}
		k := copy(p[n:], d.chunk[off%ChunkBytes:])
		n += k
		off += int64(k)
	}
	if n < len(p) {
		return n, io.EOF
	}
	return n, nil
}

// InputList is the list that a map or fold step goes over by its cursor.
func (s Source) InputList(step uint32) (*dag.List, error) { return dag.NewList(s.ListOf(step), s) }

// ListOf is the expression of that list.
func (s Source) ListOf(step uint32) *dag.Expr {
	st := s.Graph.Step(dag.StepID(step))
	if st.Kind == dag.StepFold {
		return &dag.Expr{Op: dag.OpChunk, Of: &st.Input, N: st.Options.WithDefaults().FanIn}
	}
	return &st.Input
}

// EntryMemo is what an entry has found out about a job's values, for the next of its steps that asks. It goes with the entry: what is read
// anew counts anew, on every replica alike.
type EntryMemo struct {
	Index      uint64 // of the entry
	Lists      dag.Counts
	Partitions map[PartitionKey]string
}

// StoredValue reads the value at the key of an input or a result.
func StoredValue(key, b []byte) Value {
	if key[17] == record.PartInput {
		return DecodeValue(b)
	}
	return DecodeResult(b).Value
}

// MinInputsForIterator is from how many inputs on LoadInputs opens an iterator.
const MinInputsForIterator = 4

// WriteTaskInput renders the input of a task. tk is its record (map and fold tasks).
func (src Source) WriteTaskInput(w io.Writer, ref record.TaskRef, tk *Task) error {
	s := src.Graph.Step(dag.StepID(ref.Step))
	if s.Single() {
		if b := src.R.Get(KeyInputOverride(src.ID, ref.Step)); b != nil { // a person has changed it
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
	if s.Kind == dag.StepMap || n.Level == 1 && gr.Limit > 0 {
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

// WriteList renders consecutive results as a list, without those that are absent.
func WriteList(w io.Writer, e elements) error {
	sep := []byte("[")
	for i := range e.count {
		doc, present, err := e.At(i)
		if err != nil {
			return err
		}
		if !present {
			continue
		}
		if _, err := w.Write(sep); err != nil {
			return err
		}
		if _, err := w.Write(doc); err != nil {
			return err
		}
		sep = []byte(",")
	}
	end := "]"
	if sep[0] == '[' {
		end = "[]"
	}
	_, err := io.WriteString(w, end)
	return err
}
