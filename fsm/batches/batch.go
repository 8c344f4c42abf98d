package batches

import (
	"github.com/fanfold/fanfold/fsm/kernel"
	"github.com/fanfold/fanfold/fsm/record"
)

// Callbacks of a batch, in the order in which they are made when one entry decides several.
const (
	onDeath = iota
	onComplete
	onSuccess
	callbacks
)

var callbackNames = [callbacks]string{"death", "complete", "success"}

// batch is a group of jobs. Its members have a key each, with the state in which they ended; the counts
// follow those keys, one step for a change of one key, so that no report that comes twice counts twice
// (docs/internals/rationale.md, 6).
//
// Invariant: total, live and the counts are those of the member keys; due is not 0 exactly while the
// batch has a timer.
type batch struct {
	id         record.BatchID
	namespace  string
	name       string
	state      record.BatchState
	createdMS  int64
	expiresMS  int64 // 0 = never
	finishedMS int64
	retainMS   int64
	due        int64

	total, live, succeeded, failed, canceled uint64

	ending record.BatchState // CANCELED or EXPIRED from when its jobs are being canceled on
	reason string
	cursor record.JobID // ending: members up to this one have been canceled
	gone   bool         // its members are being removed, and then it

	has   uint8 // callbacks that were asked for, by bit
	owed  uint8 // decided, and could not be made yet
	made  [callbacks]record.JobID
	error string       // why one could not be made
	died  record.JobID // the first job that failed
}

func (b *batch) encode() []byte {
	e := record.NewEncoder(160 + len(b.name) + len(b.reason) + len(b.error))
	e.Str(b.namespace)
	e.Str(b.name)
	e.Byte(byte(b.state))
	e.Int(b.createdMS)
	e.Int(b.expiresMS)
	e.Int(b.finishedMS)
	e.Int(b.retainMS)
	e.Int(b.due)
	for _, n := range []uint64{b.total, b.live, b.succeeded, b.failed, b.canceled} {
		e.Uint(n)
	}
	e.Byte(byte(b.ending))
	e.Str(b.reason)
	e.Raw(b.cursor[:])
	e.Bool(b.gone)
	e.Byte(b.has)
	e.Byte(b.owed)
	for _, id := range b.made {
		e.Raw(id[:])
	}
	e.Str(b.error)
	e.Raw(b.died[:])
	return e
}

func decodeBatch(id record.BatchID, raw []byte) *batch {
	d := record.NewDecoder("batch", raw)
	b := &batch{id: id, namespace: d.Str(), name: d.Str(), state: record.BatchState(d.Byte())}
	b.createdMS = d.Int()
	b.expiresMS = d.Int()
	b.finishedMS = d.Int()
	b.retainMS = d.Int()
	b.due = d.Int()
	for _, n := range []*uint64{&b.total, &b.live, &b.succeeded, &b.failed, &b.canceled} {
		*n = d.Uint()
	}
	b.ending = record.BatchState(d.Byte())
	b.reason = d.Str()
	copy(b.cursor[:], d.Raw(16))
	b.gone = d.Bool()
	b.has = d.Byte()
	b.owed = d.Byte()
	for i := range b.made {
		copy(b.made[i][:], d.Raw(16))
	}
	b.error = d.Str()
	copy(b.died[:], d.Raw(16))
	d.End()
	return b
}

// batch reads a batch, or returns nil. Every caller that changes it puts it back with setBatch before it
// does anything that can end a job.
func (t Tx) batch(id record.BatchID) *batch { return readBatch(t.Tx, id) }

// reader is the state within an entry, or a view of it.
type reader interface{ Get(key []byte) []byte }

func readBatch(r reader, id record.BatchID) *batch {
	if raw := r.Get(keyBatch(id)); raw != nil {
		if b := decodeBatch(id, raw); !b.gone {
			return b
		}
	}
	return nil
}

// setBatch writes a batch and moves its timer to where the batch says.
func (t Tx) setBatch(b *batch) {
	if due := t.batchWake(b); due != b.due {
		if b.due != 0 {
			t.ClearTimer(b.due, record.DutyBatch, record.TaskRef{Job: b.id})
		}
		if b.due = due; due != 0 {
			t.SetTimer(due, record.DutyBatch, record.TaskRef{Job: b.id})
		}
	}
	t.Set(keyBatch(b.id), b.encode())
}

// CallbackRetryMS is the pause before a callback that was refused is tried again: 10 s.
const CallbackRetryMS = 10_000

// batchWake is when a batch has something to do by itself, 0 = never. Its next piece comes behind what is due now: else a large batch
// takes whole entries, one after the other.
func (t Tx) batchWake(b *batch) (due int64) {
	now := t.Now
	switch {
	case b.gone, b.ending != 0 && !b.state.Ended():
		if t.Since(kernel.VersionEntryCost) {
			return now + 1
		}
		return now
	case b.state.Ended():
		due = b.finishedMS + b.retainMS
	default:
		due = b.expiresMS
	}
	if b.owed == 0 {
		return due
	}
	retry := now + CallbackRetryMS
	if b.due > now {
		retry = min(retry, b.due)
	}
	if due == 0 {
		return retry
	}
	return min(due, retry)
}

// count is where members are counted that have ended in a state.
func (b *batch) count(s record.JobState) *uint64 {
	switch s {
	case record.JobSuccess:
		return &b.succeeded
	case record.JobFailure:
		return &b.failed
	default:
		return &b.canceled
	}
}
