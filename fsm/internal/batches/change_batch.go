package batches

import (
	"github.com/fanfold/fanfold/dag/subcode"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/manage"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
	"github.com/fanfold/fanfold/fsm/internal/txn"
	"github.com/fanfold/fanfold/fsm/internal/workflow"
)

const (
	// SweepMax limits how many jobs of a batch one entry cancels.
	SweepMax = 100
	// ForgetMax limits how many member keys of a batch one entry deletes.
	ForgetMax = 1000
)

// lookupBatch returns the batch with the ID from a command, or nil.
func lookupBatch(t *txn.Tx, raw []byte) *batch {
	if id, ok := record.JobIDOf(raw); ok {
		return readBatch(t, id)
	}
	return nil
}

func unknownBatch(raw []byte) txn.Answer {
	if id, ok := record.JobIDOf(raw); ok {
		r := refusal.New(refusal.CodeNotFound,
			"there is no batch %s: it was never created, or its retention has expired", id)
		return txn.Answer{Refusal: r.WithSubcode(subcode.UnknownBatch)}
	}
	return txn.Reject(refusal.CodeInvalid, "a batch id has 16 bytes that are not all zero (a ULID)")
}

// CloseBatch declares that the submitter has added all of its jobs. The batch finishes when its
// last job ends, or at once if none is unfinished. Its own jobs may still add more until then. If
// the batch is not open, CloseBatch only returns its state.
//
// Refusals: NOT_FOUND.
func CloseBatch(t *txn.Tx, c *fsmpb.CloseBatch) txn.Answer {
	b := lookupBatch(t, c.Batch)
	if b == nil {
		return unknownBatch(c.Batch)
	}
	if b.state == record.BatchOpen {
		b.state = record.BatchClosed
		advance(t, b)
	}
	return txn.Answer{Job: b.id, Batch: b.state}
}

// ReopenBatch reverses CloseBatch, as long as the batch has an unfinished job.
//
// Refusals: NOT_FOUND, CONFLICT (the batch has ended or is being canceled).
func ReopenBatch(t *txn.Tx, c *fsmpb.ReopenBatch) txn.Answer {
	b := lookupBatch(t, c.Batch)
	switch {
	case b == nil:
		return unknownBatch(c.Batch)
	case b.state.Ended() || b.ending != 0:
		return txn.Reject(refusal.CodeConflict, "batch %s has ended or is being canceled: create a new one", b.id)
	}
	b.state = record.BatchOpen
	setBatch(t, b)
	return txn.Answer{Job: b.id, Batch: b.state}
}

// CancelBatch cancels the unfinished jobs of a batch, over several entries if there are many. Once
// all have ended, the batch ends and runs its completion callback, but not its success callback. If
// the batch has ended or is already being canceled, CancelBatch only returns its state.
//
// Refusals: NOT_FOUND.
func CancelBatch(t *txn.Tx, c *fsmpb.CancelBatch) txn.Answer {
	b := lookupBatch(t, c.Batch)
	if b == nil {
		return unknownBatch(c.Batch)
	}
	if !b.state.Ended() && b.ending == 0 {
		abortBatch(t, b, record.BatchCanceled, refusal.Truncate(c.Reason, 1024))
		b = readBatch(t, b.id)
	}
	return txn.Answer{Job: b.id, Batch: b.state}
}

// abortBatch starts to cancel the jobs of a batch. The argument as is the state in which the batch
// will end.
func abortBatch(t *txn.Tx, b *batch, as record.BatchState, reason string) {
	b.state = record.BatchClosed
	b.ending = as
	b.reason = reason
	advance(t, b)
	sweepBatch(t, b.id)
}

// Canceling reports whether a batch is canceling its jobs, and whether it has yet to cancel the
// top-level job of j.
func Canceling(t *txn.Tx, id record.BatchID, j *job.Job) (runs, mayCancel bool) {
	b := lookupBatch(t, id[:])
	if b == nil || b.ending == 0 || b.state.Ended() {
		return false, false
	}
	top := manage.TopLevel(t, j)
	return true, !top.State.Ended() && t.Get(keyMember(id, top.ID)) != nil
}

// sweepBatch cancels the next unfinished jobs of a batch that was canceled or has expired.
func sweepBatch(t *txn.Tx, id record.BatchID) {
	b := readBatch(t, id)
	if b.state.Ended() {
		return
	}
	low := append(keyMember(id, b.cursor), 0)
	var live []record.JobID
	t.Ascend(low, record.PrefixEnd(keyMembers(id)), 10*SweepMax, func(k, v []byte) {
		t.Spend(txn.KeyCost)
		if len(live) < SweepMax {
			b.cursor = parseMember(k)
			if !decodeMember(v).Ended() {
				live = append(live, b.cursor)
			}
		}
	})
	reason := "batch " + id.String() + " was canceled: " + b.reason
	if b.ending == record.BatchExpired {
		reason = "batch " + id.String() + " has expired"
	}
	setBatch(t, b)
	for n, member := range live { // ending a job changes the stored batch, so b goes stale
		if n > 0 && t.Spent() {
			b = readBatch(t, id)
			b.cursor = live[n-1]
			setBatch(t, b)
			return
		}
		if j := t.Job(member); j != nil && !j.State.Ended() {
			manage.MarkCancellation(t, j, id)
			j.Reason = refusal.Truncate(reason, 1024)
			workflow.CancelUnfinished(t, j, "JOB_CANCELED")
			workflow.End(t, j, record.JobCanceled)
		}
	}
}

// PurgeBatch deletes a batch that has ended, over several entries if it is large. Its jobs are
// kept.
//
// Refusals: NOT_FOUND, NOT_ENDED.
func PurgeBatch(t *txn.Tx, c *fsmpb.PurgeBatch) txn.Answer {
	b := lookupBatch(t, c.Batch)
	switch {
	case b == nil:
		return unknownBatch(c.Batch)
	case !b.state.Ended():
		return txn.Reject(refusal.CodeNotEnded, "batch %s is %s: cancel it before deleting it", b.id, b.state)
	}
	deleteBatch(t, b)
	return txn.Answer{Job: b.id, Batch: b.state}
}

// deleteBatch deletes the next member keys of a batch, and the batch itself once none is left.
func deleteBatch(t *txn.Tx, b *batch) {
	b.deleting = true
	var keys [][]byte
	t.Head(keyMembers(b.id), ForgetMax, func(k, _ []byte) {
		keys = append(keys, append([]byte(nil), k...))
	})
	for _, k := range keys {
		t.Del(k)
		t.Spend(txn.KeyCost)
	}
	if len(keys) == ForgetMax {
		setBatch(t, b)
		return
	}
	if b.due != 0 {
		t.ClearTimer(b.due, record.TimerBatch, record.TaskRef{Job: b.id})
	}
	t.Del(keyBatch(b.id))
	t.Del(keyBatchCallbacks(b.id))
}

// FireBatch handles a batch's timer: it retries callbacks, and expires, cancels or deletes the
// batch.
func FireBatch(t *txn.Tx, id record.BatchID) {
	b := decodeBatch(id, t.MustGet(keyBatch(id)))
	b.due = 0
	if b.deleting {
		deleteBatch(t, b)
		return
	}
	advance(t, b)
	switch {
	case b.state.Ended() && b.purgeMS(t) <= t.Now:
		deleteBatch(t, b)
	case b.state.Ended():
	case b.ending != 0:
		sweepBatch(t, id)
	case b.expiresMS != 0 && b.expiresMS <= t.Now:
		abortBatch(t, b, record.BatchExpired, "")
	}
}

// RemoveSome scans at most the given number of batches after an ID, and cancels and deletes those
// of a namespace. It returns the ID at which to continue, or zero at the end, and the number of the
// namespace's batches that it found. A batch with unfinished jobs or many members needs several
// calls.
func RemoveSome(t *txn.Tx, namespace string, after record.BatchID, limit int) (next record.BatchID, found int) {
	low := keyBatch(after)
	if !after.IsZero() {
		low = append(low, 0)
	}
	scanned := 0
	var all []record.BatchID
	t.Ascend(low, []byte{record.TagBatch + 1}, limit, func(k, b []byte) {
		next = record.BatchID(k[1:])
		scanned++
		if one := decodeBatch(next, b); one.namespace == namespace && !one.deleting {
			all = append(all, next)
		}
	})
	for _, id := range all {
		t.Spend(4 * txn.KeyCost)
		CancelBatch(t, &fsmpb.CancelBatch{Batch: id[:], Reason: "its namespace is deleted"})
		PurgeBatch(t, &fsmpb.PurgeBatch{Batch: id[:]}) // rejected while the batch has an unfinished job
	}
	if scanned < limit {
		next = record.BatchID{}
	}
	return next, len(all)
}
