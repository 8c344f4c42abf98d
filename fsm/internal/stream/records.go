// Package stream stores the output streams of jobs: values that running tasks append, and that
// readers follow from a cursor.
//
// All streams of a job share one sequence of events. An event is a batch of values (append.go), or
// the withdrawal of batches whose work is about to be repeated (withdraw.go). A withdrawn batch
// loses its values but keeps its record, so that a cursor at it can still be verified (read.go).
//
// The batches of one task form a list from the newest back, so a new attempt finds them without
// reading those of others. The head of that list is stored under the task's path (path.go).
package stream

import (
	"github.com/fanfold/fanfold/fsm/internal/record"
)

// The limits are part of an entry's effect.
const (
	// MaxBatches and MaxAppendBytes limit the batches of one command, and the size of their values.
	MaxBatches     = 100
	MaxAppendBytes = 256 << 10
	// MaxRunBytes limits the batches of one run of a job that are not withdrawn.
	MaxRunBytes = 8 << 20
	// maxOverflowBytes replaces it for values that workers had buffered when the streams became full.
	// Rejecting those would fail steps that have done their work and have seen no error.
	maxOverflowBytes = 2 * MaxRunBytes
	// KeptBytes is the size of a job's events beyond which those of earlier runs expire.
	KeptBytes = 16 << 20
	// MaxBytes limits all events of a job. Only the remains of withdrawals can reach it.
	MaxBytes = 64 << 20
	// EventBytes is added to the size of each event, so that the limits also bound their number.
	EventBytes = 256
)

func keyEvents(id record.JobID) []byte { return append(record.KeyData(id, record.PartStream), 'e') }

func keyEvent(id record.JobID, n uint64) []byte {
	return record.BigEndian.AppendUint64(keyEvents(id), n)
}

// keyHead returns the key that has the number of a task's newest batch that is not withdrawn.
func keyHead(id record.JobID, path string) []byte {
	return append(append(record.KeyData(id, record.PartStream), 'p'), path...)
}

func decodeHead(b []byte) uint64 { return record.DecodeCount("stream head", b) }

func keyReceipt(ref record.TaskRef) []byte {
	k := append(record.KeyData(ref.Job, record.PartStream), 'r')
	return record.BigEndian.AppendUint64(record.BigEndian.AppendUint32(k, ref.Step), ref.Shard)
}

// event is a batch if it has values, a withdrawal if it has withdrawn, and else a withdrawn batch.
type event struct {
	timeMS    int64
	previous  uint64 // the batch that was its task's newest before it, or 0
	name      string
	withdrawn []uint64 // ascending
	values    []byte
	origin    // only with values
}

// origin says which work has produced a batch.
type origin struct {
	path  string
	fence record.Fence
	entry uint64 // the journal entry that will record a function's step; 0 for other tasks

	// See fsmpb.StreamBatch.
	saves   uint64
	subStep string
	owner   uint64
}

func (e *event) isBatch() bool { return len(e.values) > 0 }

func (e *event) size() uint64 { return sizeOf(e.values) }

func sizeOf(values []byte) uint64 { return EventBytes + uint64(len(values)) }

func (e *event) encode() []byte {
	b := record.NewEncoder(64 + len(e.values))
	b.Int(e.timeMS)
	b.Uint(e.previous)
	b.Str(e.name)
	b.Uints(e.withdrawn)
	b.Bytes(e.values)
	if e.isBatch() {
		b.Str(e.path)
		b.Fence(e.fence)
		b.Uint(e.entry)
		b.Uint(e.saves)
		b.Str(e.subStep)
		b.Uint(e.owner)
	}
	return b
}

func decodeEvent(b []byte) *event {
	d := record.NewDecoder("stream event", b)
	e := &event{timeMS: d.Int(), previous: d.Uint(), name: d.Str(), withdrawn: d.Uints(), values: d.Some()}
	if e.isBatch() {
		e.origin = origin{
			path: d.Str(), fence: d.Fence(), entry: d.Uint(), saves: d.Uint(), subStep: d.Str(), owner: d.Uint(),
		}
	}
	d.End()
	return e
}

// receipt identifies the latest command of a task, which its worker may repeat.
type receipt struct {
	fence    record.Fence
	sequence uint64
}

func (r receipt) encode() []byte {
	e := record.NewEncoder(16)
	e.Fence(r.fence)
	e.Uint(r.sequence)
	return e
}

func decodeReceipt(b []byte) receipt {
	d := record.NewDecoder("stream receipt", b)
	r := receipt{fence: d.Fence(), sequence: d.Uint()}
	d.End()
	return r
}
