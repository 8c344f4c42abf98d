package job

import (
	"io"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/record"
)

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

// mapResults are the results of a whole map that is done: how many are there is known.
type mapResults struct{ elements }

// Present is the number of results that are there.
func (c mapResults) Present() (uint64, error) { return c.present, nil }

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

// readAhead reads the results of consecutive shards. They lie side by side, and to step on by an iterator costs a fraction of a look-up: the
// inputs of a fold over a million items took a quarter of its time.
type readAhead struct {
	Committed
	next        uint64 // the shard after the last one that was asked for
	loadedUntil uint64 // up to this shard, all that is there and was not asked for yet is in some
	loaded      []loadedResult
}

type loadedResult struct {
	shard  uint64
	record []byte
}

const (
	maxReadAhead      = 512       // results
	maxReadAheadBytes = 256 << 10 // after which no more are read
)

// get reads the record of a result, nil if there is none. Whoever asks for the next one has those up to end read ahead.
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
		if len(a.loaded) == maxReadAhead || len(buf)+len(v) > maxReadAheadBytes && len(a.loaded) > 0 {
			a.loadedUntil = shard
			return false
		}
		from := len(buf)
		buf = append(buf, v...) // a new piece of memory leaves those before it as they are
		a.loaded = append(a.loaded, loadedResult{shard, buf[from:len(buf):len(buf)]})
		return true
	})
}
