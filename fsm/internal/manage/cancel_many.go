package manage

import (
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

// Canceling many jobs takes many log entries. If a canceled job passed its unique key on at once,
// the next in line would run before its own cancellation. Canceling the holders last is no remedy,
// because a family can hold one key and wait for another. So the cancellation marks each family
// that it hits. A key that such a family gives up remembers the cancellation, and package unique
// does not pass it to a job that this has yet to examine.

func keyCancellation(top record.JobID) []byte {
	return append(record.KeyData(top, record.PartRun), 'c')
}

// MarkCancellation is called before the bulk operation or batch with the ID by cancels j.
func MarkCancellation(t *txn.Tx, j *job.Job, by record.JobID) {
	if !t.Since(meta.VersionCancelKeys) || j.State.Ended() {
		return
	}
	if top := TopLevel(t, j); top.Opts.Unique != nil || top.Plan.Graph.Parental() {
		t.Spend(txn.KeyCost)
		t.Set(keyCancellation(top.ID), by[:])
	}
}

// CancellationOf returns the latest bulk operation or batch that may have ended j, or zero.
func CancellationOf(t *txn.Tx, j *job.Job) record.JobID {
	// A parent that tolerates the loss of a child succeeds because of it.
	mayBeHit := j.State != record.JobSuccess || j.Plan.Graph.Parental()
	if !mayBeHit || !t.Since(meta.VersionCancelKeys) {
		return record.JobID{}
	}
	by, _ := record.JobIDOf(t.Get(keyCancellation(TopLevel(t, j).ID)))
	return by
}

// forgetCancellation is called before an ended job is retried or deleted. The mark of a parent
// needs no such care, because its data is deleted as a whole.
func forgetCancellation(t *txn.Tx, j *job.Job) {
	if j.State != record.JobSuccess && j.Opts.Unique != nil && t.Since(meta.VersionCancelKeys) {
		t.Del(keyCancellation(j.ID))
	}
}
