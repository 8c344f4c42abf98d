package kernel

import (
	"bytes"
	"errors"
	"fmt"
	"io"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/record"
)

// source gives a job's expressions their values: it is what dag's lists and Render read from.
type source struct {
	carried // by the job's record
	r       reader
	id      record.JobID
	graph   *dag.Graph
	did     *Work       // nil: nothing is counted
	values  *valueCache // nil: nothing is cached
}

var (
	_ dag.Resolver = source{}
	_ dag.Chooser  = source{}
	_ dag.Indexer  = source{}
)

// source reads the values of a job through r. Precondition: the job has its plan.
func (j *Job) source(m *Machine, r reader) source {
	return source{j.carried, r, j.ID, j.Plan.Graph, &m.Did, m.values}
}

// sourceOf reads the values of a stored job, whose record is b.
func (m *Machine) sourceOf(d disk, id record.JobID, b []byte) source {
	s := source{r: d, id: id, graph: m.Graphs.Get(d, GraphOf(b)), did: d.did}
	if single(s.graph) {
		s.carried = DecodeJob(id, b).carried
	}
	return s
}

// IsList reports whether the expression is a map's results.
func (s source) IsList(e *dag.Expr) bool {
	return e.Op == dag.OpStep && s.graph.Step(e.StepID()).Kind == dag.StepMap
}

// Skipped reports whether a step has left nothing. Precondition: it is done.
func (s source) Skipped(d dag.StepID) bool {
	if !s.graph.Chooses() {
		return false
	}
	if s.graph.Step(d).Single() {
		return s.ResultOf(s.r, record.TaskRef{Job: s.id, Step: uint32(d)}) == nil
	}
	b := s.r.Get(record.KeyGroup(s.id, uint32(d)))
	return b == nil || DecodeGroup(b).skipped
}

// Document opens the input, a constant, or the result of a task or fold step.
func (s source) Document(e *dag.Expr) (dag.Document, error) {
	switch e.Op {
	case dag.OpConst:
		return s.value(Value{Inline: e.Value}), nil
	case dag.OpInput:
		return s.value(s.InputOf(s.r, s.id)), nil
	}
	ref := record.TaskRef{Job: s.id, Step: uint32(e.StepID())}
	if st := s.graph.Step(e.StepID()); st.Kind == dag.StepFold {
		ref.Shard = s.group(ref.Step).Tree(&st.Options).Root().Shard()
	}
	b := s.ResultOf(s.r, ref)
	if b == nil {
		return nil, fmt.Errorf("step %q has no result (yet)", s.graph.Step(e.StepID()).Name)
	}
	r := DecodeResult(b)
	// The result of a jobs step is a list whose items are wrapped already.
	if st := s.graph.Step(e.StepID()); st.Options.Settled && st.Kind != dag.StepJobs && !r.Dead {
		doc, err := readAll(s.value(r.Value))
		return dag.Bytes(append(append([]byte(`{"value":`), doc...), '}')), err
	}
	return s.value(r.Value), nil
}

// stored returns an expression that is one small stored value as a whole: nearly every input of a
// plain task is. ok is false for everything else.
func (s source) stored(e *dag.Expr) (doc []byte, ok bool) {
	switch {
	case e.Op == dag.OpInput:
		v := s.InputOf(s.r, s.id)
		return v.Inline, v.Blob == nil
	case e.Op == dag.OpStep && s.graph.Step(e.StepID()).Single() && !s.graph.Step(e.StepID()).Options.Settled:
		if b := s.ResultOf(s.r, record.TaskRef{Job: s.id, Step: uint32(e.StepID())}); b != nil {
			v := DecodeResult(b).Value
			return v.Inline, v.Blob == nil
		}
	}
	return nil, false
}

func (s source) group(step uint32) *Group {
	if b := s.r.Get(record.KeyGroup(s.id, step)); b != nil {
		return DecodeGroup(b)
	}
	return &Group{}
}

// Elements opens the results of a map, in item order.
func (s source) Elements(e *dag.Expr) (dag.Elements, error) {
	step := uint32(e.StepID())
	g := s.group(step)
	all := s.results(step, 0, min(g.Total, g.Next)) // there is nothing of the items that a map has never begun
	all.present = g.Ok
	if all.settled {
		all.present += g.Dead
	}
	return counted{all}, nil
}

// counted are the results of a whole map that is done: how many are there is known.
type counted struct{ elements }

// Present is the number of results that are there.
func (c counted) Present() (uint64, error) { return c.present, nil }

// results opens count results of a step from the given shard on.
func (s source) results(step uint32, first, count uint64) elements {
	e := elements{s: s, first: record.TaskRef{Job: s.id, Step: step, Shard: first}, count: count,
		settled: s.graph.Step(dag.StepID(step)).Options.Settled}
	if d, ok := s.r.(disk); ok { // Apply counts what it reads
		e.ahead = &nextResults{disk: d}
	}
	return e
}

// elements are results of consecutive shards as a list.
type elements struct {
	s       source
	first   record.TaskRef
	count   uint64
	settled bool
	present uint64
	ahead   *nextResults // nil: each is looked up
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
	return e.s.ResultOf(e.s.r, ref)
}

func (e elements) At(i uint64) (doc []byte, present bool, err error) {
	b := e.record(i)
	if b == nil {
		return nil, false, nil
	}
	r := DecodeResult(b)
	doc, err = readAll(e.s.value(r.Value))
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
	return e.s.value(DecodeResult(b).Value), true, nil
}

// readAll reads a document whole: a value has at most BlobMax bytes.
func readAll(d dag.Document) ([]byte, error) {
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
	doc []byte
	did *Work
}

func (d *inlineDoc) ReadAt(p []byte, off int64) (int, error) {
	d.did.scanned(len(p))
	return d.Reader.ReadAt(p, off)
}

func (s source) value(v Value) dag.Document {
	if v.Blob == nil {
		return &inlineDoc{Reader: bytes.NewReader(v.Inline), doc: v.Inline, did: s.did}
	}
	return &blobDoc{r: s.r, ref: *v.Blob, last: -1, did: s.did, cache: s.values}
}

// blobDoc reads a blob chunk by chunk; it keeps the last one.
type blobDoc struct {
	r     reader
	ref   blobRef
	last  int64
	chunk []byte
	cache *valueCache
	did   *Work
}

func (d *blobDoc) Size() int64 { return int64(d.ref.size) }

func (d *blobDoc) ReadAt(p []byte, off int64) (n int, err error) {
	d.did.scanned(len(p))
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

// inputList is the list that a map or fold step goes over by its cursor.
func (s source) inputList(step uint32) (*dag.List, error) { return dag.NewList(s.listOf(step), s) }

// listOf is the expression of that list.
func (s source) listOf(step uint32) *dag.Expr {
	st := s.graph.Step(dag.StepID(step))
	if st.Kind == dag.StepFold {
		return &dag.Expr{Op: dag.OpChunk, Of: &st.Input, N: st.Options.WithDefaults().FanIn}
	}
	return &st.Input
}

// liveReader reads through whatever apply is under way.
type liveReader struct{ m *Machine }

func (r liveReader) Get(key []byte) []byte { return r.m.tx.Get(key) }

func (r liveReader) MustGet(key []byte) []byte { return r.m.tx.MustGet(key) }

// count counts the items of a list expression.
func (t *Tx) count(j *Job, e *dag.Expr) (uint64, error) {
	t.flushGroups(j)
	n, read, err := t.known(j).lists.Count(e, j.source(t.M, t))
	t.Spend(int(read / ReadPerCost))
	return n, err
}

// known is what an entry has found out about a job's values, for the next of its steps that asks. It goes with the entry: what is read
// anew counts anew, on every replica alike.
type known struct {
	index      uint64 // of the entry
	lists      dag.Counts
	partitions map[partitionKey]string
}

func (t *Tx) known(j *Job) *known {
	if j.known == nil || j.known.index != t.Index {
		j.known = &known{t.Index, make(dag.Counts), make(map[partitionKey]string)}
	}
	return j.known
}

// flushGroups puts a job's changed groups where a source reads them.
func (t *Tx) flushGroups(j *Job) {
	for i, g := range j.groups {
		if g != nil && g.dirty {
			t.Set(record.KeyGroup(j.ID, uint32(i)), g.encode())
			g.dirty = false
		}
	}
}

// input finds a plain step's input: the bytes, when this very call has brought them (the next step of
// a chain, a task submitted a moment ago), or the key under which they are stored. Neither: the input
// has to be rendered.
func (t *Tx) input(j *Job, ref record.TaskRef) (doc, key []byte) {
	sp := &j.Plan.Steps[ref.Step]
	e := &sp.Step.Input
	switch {
	case !sp.Plain() || j.alters:
		return nil, nil
	case e.Op == dag.OpInput && j.input != nil:
		return decodeValue(j.input).Inline, nil
	case e.Op == dag.OpInput:
		key = record.KeyInput(j.ID)
	case e.Op == dag.OpStep && j.Plan.Steps[e.StepID()].Plain() && !j.Plan.Steps[e.StepID()].Opts.Settled:
		key = record.KeyResult(j.Ref(uint32(e.StepID())))
	default:
		return nil, nil
	}
	if c := t.M.writes.Find(key); c != nil && !c.Deleted {
		doc = storedValue(key, c.Value).Inline
	}
	return doc, key
}

// storedValue reads the value at the key of an input or a result.
func storedValue(key, b []byte) Value {
	if key[17] == record.PartInput {
		return decodeValue(b)
	}
	return DecodeResult(b).Value
}

// loadFrom is from how many inputs on LoadInputs opens an iterator.
const loadFrom = 4

// LoadInputs reads the inputs of leases that were just given, as far as they are stored values of at
// most max bytes and not at hand, by one iterator. Tasks leave a backlog in the order in which they came
// in, so their inputs lie side by side: stepping on costs a fraction of a look-up each. What it leaves
// out, GrantInput reads.
func (m *Machine) LoadInputs(grants []Grant, max int) (err error) {
	defer record.Catch(&err)
	missing := 0
	for i := range grants {
		if grants[i].Input == nil && grants[i].stored != nil {
			missing++
		}
	}
	if missing < loadFrom {
		return nil
	}
	if err := m.Readers.Enter(); err != nil {
		return err
	}
	defer m.Readers.Leave()
	it := m.reads.Iter([]byte{record.TagData}, []byte{record.TagData + 1})
	defer func() { err = errors.Join(err, it.Close()) }()
	for i := range grants {
		g := &grants[i]
		if g.Input != nil || g.stored == nil || !it.SeekGE(g.stored) || !bytes.Equal(it.Key(), g.stored) {
			continue
		}
		b, err := it.ValueAndErr()
		if err != nil {
			return fmt.Errorf("fsm: read inputs: %w", err)
		}
		if doc := storedValue(g.stored, b).Inline; len(doc) <= max {
			g.Input = bytes.Clone(doc)
		}
	}
	return nil
}

// GrantInput returns the input of a lease that was just given, or large when it has more than max
// bytes. It reads the last committed state, and is cheaper than TaskInputBytes.
func (m *Machine) GrantInput(g *Grant, max int) (doc []byte, large bool, err error) {
	if g.large && max <= InlineMax {
		return nil, true, nil // to find that out would be to read it
	}
	if doc, err = m.storedInput(g); err != nil {
		return nil, false, err
	}
	if doc == nil {
		return m.TaskInputBytes(g.Task, max)
	}
	if len(doc) > max {
		return nil, true, nil
	}
	return doc, false, nil
}

func (m *Machine) storedInput(g *Grant) (doc []byte, err error) {
	defer record.Catch(&err)
	if g.Input != nil || g.stored == nil {
		return g.Input, nil
	}
	if err := m.Readers.Enter(); err != nil {
		return nil, err
	}
	defer m.Readers.Leave()
	if b := m.reads.Get(g.stored); b != nil {
		doc = storedValue(g.stored, b).Inline
	}
	return doc, nil
}

// writeTaskInput renders the input of a task. tk is its record (map and fold tasks).
func (src source) writeTaskInput(w io.Writer, ref record.TaskRef, tk *Task) error {
	s := src.graph.Step(dag.StepID(ref.Step))
	if s.Single() {
		if b := src.r.Get(keyOther(src.id, ref.Step)); b != nil { // a person has changed it
			_, err := w.Write(decodeValue(b).Inline)
			return err
		}
		if doc, ok := src.stored(&s.Input); ok {
			_, err := w.Write(doc)
			return err
		}
		return dag.Render(w, &s.Input, src)
	}
	n := dag.NodeOf(ref.Shard)
	gr := src.group(ref.Step)
	if s.Kind == dag.StepMap || n.Level == 1 && gr.Limit > 0 {
		l, err := src.inputList(ref.Step)
		if err != nil {
			return err
		}
		ok, err := l.WriteItem(w, tk.cursor)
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
	return writeList(w, src.results(step, first, uint64(count)))
}

// writeList renders consecutive results as a list, without those that are absent.
func writeList(w io.Writer, e elements) error {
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
