package fsm

import (
	"cmp"

	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/batches"
	"github.com/fanfold/fanfold/fsm/internal/compensation"
	"github.com/fanfold/fanfold/fsm/internal/deadletter"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/journal"
	"github.com/fanfold/fanfold/fsm/internal/kernel"
	"github.com/fanfold/fanfold/fsm/internal/manage"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/queues"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
	"github.com/fanfold/fanfold/fsm/internal/schedules"
	"github.com/fanfold/fanfold/fsm/internal/txn"
	"github.com/fanfold/fanfold/fsm/internal/unique"
)

// retryJob is the handler of RetryJob, with the parts that features add.
func retryJob(t *txn.Tx, c *fsmpb.RetryJob) txn.Answer {
	return unique.RetryJob(t, c, func() txn.Answer { return journal.RetryJob(t, c) })
}

// admitAgain is the features' rule for every way in which an ended job runs again: a retry, its dry
// run, a redrive, and a parent or compensation job that resumes its children. It changes nothing.
//
// The unique key, the batches and the schedule belong to the top-level job, so a member of its
// family may run exactly if the top-level job may. A family that is at work has been admitted
// already. With the policy WAIT, a job that has a key of its own queues for it instead.
func admitAgain(a manage.Ancestry, j *job.Job, overlap func(manage.Ancestry, *job.Job) *refusal.Refusal) *refusal.Refusal {
	if r := job.RefuseDamaged(j); r != nil {
		return r
	}
	top := j
	if a.Since(meta.VersionFamilyRetry) {
		top = manage.TopLevel(a, j)
	}
	if r := unique.MayRunBelow(a, j, top); r != nil {
		return r
	}
	if top == j || !top.Active(a) {
		r := cmp.Or(unique.MayRunAgain(a, top, top == j), batches.MayReopen(a, top), overlap(a, top))
		if r != nil && top != j {
			return refusal.New(r.Code, "job %s is part of job %s, which cannot run now: %s", j.ID, top.ID, r.Message)
		}
		if r != nil {
			return r
		}
	}
	return compensation.MayRunAgain(a, j)
}

// MayReopen applies admitAgain within a transaction.
func (features) MayReopen(t *txn.Tx, j *job.Job) *refusal.Refusal {
	return admitAgain(t, j, func(a manage.Ancestry, top *job.Job) *refusal.Refusal {
		return schedules.MayOverlap(t, a, top)
	})
}

// WouldReopen applies admitAgain to a view, which a reads.
func (features) WouldReopen(v *kernel.View, a manage.Ancestry, j *job.Job) *refusal.Refusal {
	return admitAgain(a, j, schedules.Of(v).MayOverlap)
}

// FamilyResumed is called when a member of an idle family is retried alone.
func (features) FamilyResumed(t *txn.Tx, top *job.Job) {
	if top.Opts.Unique != nil {
		unique.FamilyResumed(t, top)
	}
	schedules.JobRuns(t, top)
}

// familyIdle releases what a top-level job holds for its family.
func familyIdle(t *txn.Tx, top *job.Job) {
	if top.Opts.Unique != nil && t.Notifies(top, "unique key") {
		unique.JobSettled(t, top, canceling)
	}
	if t.Notifies(top, "schedule") {
		schedules.JobSettled(t, top)
	}
}

// canceling is the unique.CancelCheck of bulk operations and batches.
func canceling(t *txn.Tx, id record.JobID, j *job.Job) (runs, mayCancel bool) {
	if runs, mayCancel = deadletter.Canceling(t, id, j); !runs {
		runs, mayCancel = batches.Canceling(t, id, j)
	}
	// Neither cancels a compensation, so a refund need not wait.
	return runs, mayCancel && len(j.Opts.UndoOf) == 0
}

// memberSettled calls familyIdle if j was retried alone and was the last of its family at work.
func memberSettled(t *txn.Tx, j *job.Job) {
	if !j.Derived() || !t.Since(meta.VersionFamilyRetry) || !t.Notifies(j, "top-level job") {
		return
	}
	if top := manage.MemberSettled(t, j); top != nil {
		familyIdle(t, top)
	}
}

// redriveWaits returns what a redrive has to wait for before it retries a job, or "".
func redriveWaits(t *txn.Tx, j *job.Job) string {
	top := j
	if t.Since(meta.VersionFamilyRetry) {
		top = manage.TopLevel(t, j)
	}
	switch {
	case t.AtQuota(j.Namespace) || queues.Closed(t, j):
		return "a quota is reached, or its queue is drained"
	case top != j && top.Active(t):
		return ""
	case unique.HeldByOlder(t, top):
		if top.Opts.Unique.Mode == fsmpb.Unique_DEBOUNCE {
			return "an older job of its debounce key is unfinished"
		}
		return "an older job holds its keep-latest key"
	case schedules.MayOverlap(t, t, top) != nil:
		return "another job of schedule " + top.Opts.Schedule + " is unfinished"
	}
	return ""
}
