//lint:file-ignore SA1019 This file keeps the released wrappers of kernel.Tx working.

package unique

import (
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
	"github.com/fanfold/fanfold/fsm/internal/txn"
	"github.com/fanfold/fanfold/fsm/kernel"
	"github.com/fanfold/fanfold/fsm/record"
)

// Check is CheckOptions for the options that all cluster versions have.
//
// Deprecated: This is internal to the state machine, and has no replacement.
func Check(u *fsmpb.Unique, c *fsmpb.SubmitJob) *refusal.Refusal {
	return check(u, c, fsmpb.Unique_REJECT)
}

// Tx keeps the methods that releases exported. Each forwards to the function with its name.
//
// Deprecated: Use this package's functions, which take the transaction.
type Tx struct {
	*kernel.Tx
	// Superseding must be set for Admit.
	Superseding func(old *job.Job, by record.JobID)
	// Canceling may be nil. JobSettled and PeriodOver then wait for no cancellation.
	Canceling func(t *kernel.Tx, id record.JobID, j *job.Job) (runs, mayCancel bool)
}

// Deprecated: Use this package's functions, which take the transaction.
func In(t *kernel.Tx) Tx { return Tx{Tx: t} }

func (t Tx) Check(c *fsmpb.SubmitJob, o *fsmpb.JobOptions) *refusal.Refusal {
	return CheckOptions(t.Core(), c, o)
}

func (t Tx) Admit(id record.JobID, c *fsmpb.SubmitJob, u *fsmpb.Unique) (txn.Answer, bool) {
	supersede := func(_ *txn.Tx, old *job.Job, by record.JobID) { t.Superseding(old, by) }
	return Admit(t.Core(), id, c, u, supersede)
}

func (t Tx) Origin(c *fsmpb.SubmitJob, u *fsmpb.Unique, from txn.Origin) txn.Origin {
	return Origin(t.Core(), c, u, from)
}

func (t Tx) ChangeInput(c *fsmpb.ChangeInput) txn.Answer { return ChangeInput(t.Core(), c) }

func (t Tx) RetryJob(c *fsmpb.RetryJob, retry func() txn.Answer) txn.Answer {
	return RetryJob(t.Core(), c, retry)
}

func (t Tx) CompensationRuns(j *job.Job) { CompensationRuns(t.Core(), j) }

func (t Tx) CompensationEnded(j *job.Job) { CompensationEnded(t.Core(), j) }

func (t Tx) JobCreated(j *job.Job) { JobCreated(t.Core(), j) }

func (t Tx) JobDue(j *job.Job) (held bool) { return JobDue(t.Core(), j) }

func (t Tx) JobHeld(j *job.Job) bool { return JobHeld(t.Core(), j) }

func (t Tx) JobStarted(j *job.Job) { JobStarted(t.Core(), j) }

func (t Tx) JobReopened(j *job.Job) { JobReopened(t.Core(), j) }

func (t Tx) FamilyResumed(top *job.Job) { FamilyResumed(t.Core(), top) }

func (t Tx) JobEnded(j *job.Job) { JobEnded(t.Core(), j) }

func (t Tx) JobSettled(j *job.Job) { JobSettled(t.Core(), j, t.canceling) }

func (t Tx) PeriodOver(h record.KeyHash) { PeriodOver(t.Core(), h, t.canceling) }

func (t Tx) HeldByOlder(j *job.Job) bool { return HeldByOlder(t.Core(), j) }

func (t Tx) FireTurn(id record.JobID) { FireTurn(t.Core(), id) }

func (t Tx) HolderOf(namespace, workflow, key string) (id record.JobID, ok bool) {
	return HolderOf(t.Core(), namespace, workflow, key)
}

func (t Tx) DropKeyOf(j *job.Job) { DropKeyOf(t.Core(), j) }

func (t Tx) DropKeyIn(namespace string, h record.KeyHash, stored []byte) {
	DropKeyIn(t.Core(), namespace, h, stored)
}

func (t Tx) MayReopen(j *job.Job) *refusal.Refusal { return MayReopen(t.Core(), j, j.Plan.Graph.Name) }

func (t Tx) JobGranted(j *job.Job) { JobStarted(t.Core(), j) }

func (t Tx) canceling(_ *txn.Tx, id record.JobID, j *job.Job) (runs, mayCancel bool) {
	if t.Canceling == nil {
		return true, false
	}
	return t.Canceling(t.Tx, id, j)
}
