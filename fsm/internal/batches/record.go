package batches

import (
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

// The callbacks of a batch, in the order in which they are submitted when several are due at once.
const (
	onDeath = iota
	onComplete
	onSuccess
	numCallbacks
)

var callbackNames = [numCallbacks]string{"death", "complete", "success"}

// batch is the record of a group of jobs. Each member has its own key, which holds the state in
// which it ended. A counter changes only when a member key does, so an event that is reported twice
// is counted once (docs/internals/rationale.md, section 6).
//
// Invariant: the counters match the member keys, and due is nonzero exactly while the batch has a
// timer.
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

	ending   record.BatchState // CANCELED or EXPIRED once the cancellation of its jobs has started
	reason   string
	cursor   record.JobID // while ending: members up to this one have been canceled
	deleting bool         // the batch is being deleted, members first

	hasCallbacks uint8 // bit set of the callbacks that the batch has
	dueCallbacks uint8 // bit set of the callbacks that are due but not submitted yet
	callbackJobs [numCallbacks]record.JobID
	error        string       // why the last attempt to submit a callback failed
	firstFailed  record.JobID // the first member that failed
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
	e.Bool(b.deleting)
	e.Byte(b.hasCallbacks)
	e.Byte(b.dueCallbacks)
	for _, id := range b.callbackJobs {
		e.Raw(id[:])
	}
	e.Str(b.error)
	e.Raw(b.firstFailed[:])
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
	b.deleting = d.Bool()
	b.hasCallbacks = d.Byte()
	b.dueCallbacks = d.Byte()
	for i := range b.callbackJobs {
		copy(b.callbackJobs[i][:], d.Raw(16))
	}
	b.error = d.Str()
	copy(b.firstFailed[:], d.Raw(16))
	d.End()
	return b
}

// reader reads from a transaction or from a view.
type reader interface{ Get(key []byte) []byte }

// readBatch reads a batch, or returns nil if it does not exist. The result is a copy: a caller that
// changes it must call setBatch before doing anything that can end a job.
func readBatch(r reader, id record.BatchID) *batch {
	if raw := r.Get(keyBatch(id)); raw != nil {
		if b := decodeBatch(id, raw); !b.deleting {
			return b
		}
	}
	return nil
}

// setBatch stores a batch and reschedules its timer.
func setBatch(t *txn.Tx, b *batch) {
	if due := nextTimer(t, b); due != b.due {
		if b.due != 0 {
			t.ClearTimer(b.due, record.TimerBatch, record.TaskRef{Job: b.id})
		}
		b.due = due
		if due != 0 {
			t.SetTimer(due, record.TimerBatch, record.TaskRef{Job: b.id})
		}
	}
	t.Set(keyBatch(b.id), b.encode())
}

// CallbackRetryMS is the delay before a rejected callback is submitted again.
const CallbackRetryMS = 10_000

// purgeMS returns when retention deletes an ended batch.
func (b *batch) purgeMS(t *txn.Tx) int64 {
	return max(b.finishedMS+b.retainMS, t.HeldUntil(b.finishedMS))
}

// nextTimer returns when the batch's timer should fire, or 0 if it needs none. A cancellation or
// deletion continues 1 ms later, after the other timers that are due now; otherwise a large batch
// would monopolize entry after entry.
func nextTimer(t *txn.Tx, b *batch) (due int64) {
	now := t.Now
	switch {
	case b.deleting, b.ending != 0 && !b.state.Ended():
		if t.Since(meta.VersionEntryCost) {
			return now + 1
		}
		return now
	case b.state.Ended():
		due = b.purgeMS(t)
	default:
		due = b.expiresMS
	}
	if b.dueCallbacks == 0 {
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

// counter returns the counter of the members that ended in state s.
func (b *batch) counter(s record.JobState) *uint64 {
	switch s {
	case record.JobSuccess:
		return &b.succeeded
	case record.JobFailure:
		return &b.failed
	default:
		return &b.canceled
	}
}

func keyBatch(id record.BatchID) []byte { return append(record.NewKey(record.TagBatch), id[:]...) }

func keyBatchPart(id record.BatchID, part byte) []byte {
	return append(append(record.NewKey(record.TagMember), id[:]...), part)
}

func keyBatchCallbacks(id record.BatchID) []byte { return keyBatchPart(id, record.PartCallbacks) }

func keyMembers(id record.BatchID) []byte { return keyBatchPart(id, record.PartMember) }

func keyMember(id record.BatchID, job record.JobID) []byte { return append(keyMembers(id), job[:]...) }

func parseMember(k []byte) record.JobID { return record.JobID(k[18:34]) }

func parseMemberKey(k []byte) (record.BatchID, record.JobID) {
	return record.BatchID(k[1:17]), record.JobID(k[18:34])
}
