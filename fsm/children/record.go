package children

import (
	"bytes"

	"github.com/fanfold/fanfold/fsm/record"
)

// Many is the progress of a step that runs a child job for each item. Items are identified by their
// shard, which counts from 1.
//
// Invariant: while the step waits, Live is len(compensating) plus the number of items before Next
// that have no result and are not written off.
type Many struct {
	Total  uint64
	Next   uint64 // index of the first item that has not been visited since the last retry
	Live   uint64 // items that count toward the step's MaxParallel
	Over   bool   // the step no longer waits, and its running children are being canceled
	swept  uint64 // items that this cancellation has visited
	cursor []uint64

	// Since cluster version 5. Stored only if one of them is set.

	Dead         uint64   // items that are written off
	failedBy     uint64   // the item that failed the step
	deferred     []uint64 // live items whose child ended while the parent was paused
	compensating []uint64 // live items that are written off and still being compensated
}

func (m *Many) encode() []byte {
	e := record.NewEncoder(32)
	e.Uint(m.Total)
	e.Uint(m.Next)
	e.Uint(m.Live)
	e.Bool(m.Over)
	e.Uint(m.swept)
	e.Uints(m.cursor)
	if m.Dead > 0 || m.failedBy > 0 || len(m.deferred) > 0 {
		e.Uint(m.Dead)
		e.Uint(m.failedBy)
		e.Uints(m.deferred)
		e.Uints(m.compensating)
	}
	return e
}

type reader interface{ Get(key []byte) []byte }

// ManyOf reads the progress of a step. It returns nil if the step has not started.
func ManyOf(r reader, ref record.TaskRef) *Many {
	b := r.Get(keyMany(ref))
	if b == nil {
		return nil
	}
	d := record.NewDecoder("jobs of a step", bytes.Clone(b))
	m := &Many{Total: d.Uint(), Next: d.Uint(), Live: d.Uint(), Over: d.Bool(), swept: d.Uint(), cursor: d.Uints()}
	if len(d.B) > 0 {
		m.Dead, m.failedBy, m.deferred, m.compensating = d.Uint(), d.Uint(), d.Uints(), d.Uints()
	}
	d.End()
	return m
}

func (t Tx) setMany(ref record.TaskRef, m *Many) { t.Set(keyMany(ref), m.encode()) }

// keyMany is the key of a step's progress; ref may be any of its items.
func keyMany(ref record.TaskRef) []byte {
	return record.BigEndian.AppendUint32(record.KeyData(ref.Job, record.PartMany), ref.Step)
}

// item returns the reference of the item with index n. Shard 0 is the step itself.
func item(ref record.TaskRef, n uint64) record.TaskRef {
	ref.Shard = n + 1
	return ref
}
