package job

import (
	"io"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/internal/record"
)

// Elements opens the results of a map, in item order.
func (s Source) Elements(e *dag.Expr) (dag.Elements, error) {
	step := uint32(e.StepID())
	g := s.group(step)
	all := s.Results(step, 0, min(g.Total, g.Next)) // items that never started have no results
	all.present = g.Ok
	if all.settled {
		all.present += g.Dead
	}
	return mapResults{all}, nil
}

// Results opens the results of count consecutive shards of a step, starting at first.
func (s Source) Results(step uint32, first, count uint64) elements {
	e := elements{s: s, first: record.TaskRef{Job: s.ID, Step: step, Shard: first}, count: count,
		settled: s.Graph.Step(dag.StepID(step)).Options.Settled}
	if d, ok := s.R.(Committed); ok { // only outside Apply, which counts each read
		e.readAhead = &readAhead{Committed: d}
	}
	return e
}

// elements presents the results of consecutive shards as a list.
type elements struct {
	s         Source
	first     record.TaskRef
	count     uint64
	settled   bool
	present   uint64
	readAhead *readAhead // nil: each result is a separate lookup
}

func (e elements) Len() uint64 { return e.count }

// record returns the encoded result at position i, or nil if there is none.
func (e elements) record(i uint64) []byte {
	ref := e.first
	ref.Shard += i
	if e.readAhead != nil {
		end := e.first
		end.Shard += e.count
		return e.readAhead.get(ref, end)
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

// Document opens one result as a document, so that a large one can be read in pieces.
func (e elements) Document(i uint64) (doc dag.Document, present bool, err error) {
	if e.settled {
		b, present, err := e.At(i)
		return dag.Bytes(b), present, err
	}
	b := e.record(i)
	if b == nil {
		return nil, false, nil
	}
	return e.s.Value(ResultValue(b)), true, nil
}

// mapResults is the list of all results of a finished map, whose number is known without reading
// them.
type mapResults struct{ elements }

// Present returns the number of items that have a result.
func (c mapResults) Present() (uint64, error) { return c.present, nil }

// WriteList writes results as a JSON array, and omits items that have none.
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

// readAhead reads the results of consecutive shards in batches. Their keys are adjacent, and
// advancing an iterator costs a fraction of a lookup. With lookups, reading the inputs took a
// quarter of the time of a fold over a million items.
type readAhead struct {
	Committed
	next        uint64 // the shard after the one last requested
	loadedUntil uint64 // loaded has every result from next up to, but not including, this shard
	loaded      []loadedResult
}

type loadedResult struct {
	shard  uint64
	record []byte
}

const (
	maxReadAhead      = 512       // results per batch
	maxReadAheadBytes = 256 << 10 // bytes per batch, unless its first result is larger
)

// get returns the encoded result of ref, or nil if there is none. When shards are requested in
// order, it reads ahead, but not beyond end.
func (a *readAhead) get(ref, end record.TaskRef) []byte {
	inOrder := ref.Shard == a.next && ref.Shard > 0
	a.next = ref.Shard + 1
	if !inOrder {
		a.loadedUntil, a.loaded = 0, nil
		return a.Get(record.KeyResult(ref))
	}
	if ref.Shard >= a.loadedUntil {
		a.load(ref, end)
	}
	if len(a.loaded) == 0 || a.loaded[0].shard != ref.Shard {
		return nil
	}
	b := a.loaded[0].record
	a.loaded = a.loaded[1:]
	return b
}

func (a *readAhead) load(ref, end record.TaskRef) {
	a.loadedUntil, a.loaded = end.Shard, make([]loadedResult, 0, min(maxReadAhead, end.Shard-ref.Shard))
	var buf []byte
	a.Scan(record.KeyResult(ref), record.KeyResult(end), func(k, v []byte) bool {
		shard := record.ParseTaskPart(k).Shard
		if len(a.loaded) == maxReadAhead || (len(buf)+len(v) > maxReadAheadBytes && len(a.loaded) > 0) {
			a.loadedUntil = shard
			return false
		}
		from := len(buf)
		buf = append(buf, v...) // if buf is reallocated, earlier records keep the old array
		a.loaded = append(a.loaded, loadedResult{shard, buf[from:len(buf):len(buf)]})
		return true
	})
}
