package unique

import (
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/manage"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

// A key drains while the job that is next in line may be about to be canceled; see
// manage.MarkCancellation. Any other job gets it at once, and the check is repeated when that ends.

// CancelCheck reports whether the bulk operation or batch with an ID is canceling jobs, and whether
// it may yet cancel j.
type CancelCheck func(t *txn.Tx, id record.JobID, j *job.Job) (runs, mayCancel bool)

// keptForCancellation is awaitsCancellation for a key whose holder j has just settled.
func keptForCancellation(t *txn.Tx, j *job.Job, h record.KeyHash, k *uniqueKey, canceling CancelCheck) bool {
	if !k.awaited() {
		return false
	}
	if awaitsCancellation(t, h, k, canceling) {
		return true
	}
	by := manage.CancellationOf(t, j)
	if by.IsZero() {
		return false
	}
	k.cancellation = by
	return awaitsCancellation(t, h, k, canceling)
}

// awaitsCancellation reports whether the job that would get a key may be about to be canceled. It
// makes k forget a cancellation that is over.
func awaitsCancellation(t *txn.Tx, h record.KeyHash, k *uniqueKey, canceling CancelCheck) bool {
	if k.cancellation.IsZero() || !k.awaited() {
		return false
	}
	next := k.Next
	if next.IsZero() {
		next = record.JobID(t.MustGet(keyQueued(h, k.queue.first)))
	}
	runs, mayCancel := canceling(t, k.cancellation, t.Job(next))
	if !runs {
		k.cancellation = record.JobID{}
	}
	return mayCancel
}

// waiterLeft stores a key for which one job less waits. If it was kept for a cancellation that has
// now emptied its line, it is checked soon, so that a new submission finds it free.
func waiterLeft(t *txn.Tx, h record.KeyHash, k *uniqueKey) {
	if k.cancellation.IsZero() || !k.draining || k.awaited() {
		setKey(t, h, k)
		return
	}
	dropKey(t, h, k)
	k.cancellation = record.JobID{}
	k.since = t.Now
	recheckDraining(t, h, k)
}

// periodExtensionMS is how often a key whose period is over asks again for its cancellation.
const periodExtensionMS = 1000

// extendPeriod leaves a key with a holder that has got it through a cancellation. Without that
// cancellation, the period would not have begun, and the next job would still wait.
func extendPeriod(t *txn.Tx, h record.KeyHash, k *uniqueKey) {
	k.until = t.Now + periodExtensionMS
	t.SetTimer(k.until, record.TimerUniqueKey, record.TaskRef{Job: record.JobID(h)})
	setKey(t, h, k)
}
