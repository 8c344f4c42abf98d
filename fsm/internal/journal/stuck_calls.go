package journal

import (
	"slices"

	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/lease"
	"github.com/fanfold/fanfold/fsm/internal/manage"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

// A function that gets the error of a charge may try another card. If the refund is stuck, the
// customer would then have paid twice. So the call keeps running until an operator has repaired that
// compensation, or has given it up by deleting its job.

// awaitsRepair reports whether call n, whose child job has ended, has to wait in that way.
func (f function) awaitsRepair(n uint64, child *job.Job) bool {
	if !f.j.Steps[f.ref.Step].V12Rules || child.State == record.JobSuccess || f.entry(n).HandledBy != 0 {
		return false
	}
	u := job.ReadCompensation(f.t, child.ID)
	isStuck := u != nil && u.State == job.CompensationStuck
	return isStuck && manage.CompensationJob(f.t, u.By, child.ID) != nil
}

// CompensationEnded finishes the call that has waited for the compensation job by, if there is one.
func CompensationEnded(t *txn.Tx, by *job.Job) {
	if saga := endedSaga(t, by); saga != nil && !job.AwaitsCompensation(t, saga.ID) {
		settle(t, saga, false)
		wakeRewound(t, saga)
	}
}

// JobPurged finishes the call that waits for the repair of a job, or of its compensation job, which is
// about to be deleted.
func JobPurged(t *txn.Tx, j *job.Job) {
	if saga := endedSaga(t, j); saga != nil && job.ReadCompensation(t, saga.ID).By == j.ID {
		j = saga
	}
	isChild := len(j.Opts.Parent) > 0
	if isChild && t.Since(meta.VersionStepRules) && job.AwaitsCompensation(t, j.ID) && !job.Unsettled(t, j.ID) {
		settle(t, j, false)
		wakeRewound(t, j)
	}
}

// wakeRewound ends the backoff of a function that has waited for the compensation of a removed call.
func wakeRewound(t *txn.Tx, call *job.Job) {
	at, _ := call.PlaceInParent()
	j := t.Job(at.Job)
	if j == nil {
		return
	}
	f := function{t, j, j.Ref(at.Step)}
	if slices.Contains(f.header().Discarded, call.ID) && f.task().State == record.TaskRetry {
		t.ClearTimer(f.task().Due, record.TimerBackoff, f.ref)
		lease.FireRetry(t, f.ref)
	}
}

// endedSaga returns the child job that by compensates, if that has ended.
func endedSaga(t *txn.Tx, by *job.Job) *job.Job {
	if len(by.Opts.UndoOf) == 0 || !t.Since(meta.VersionStepRules) {
		return nil
	}
	saga := t.Job(record.JobID(by.Opts.UndoOf))
	if saga == nil || len(saga.Opts.Parent) == 0 || !saga.State.Ended() || job.ReadCompensation(t, saga.ID) == nil {
		return nil
	}
	return saga
}
