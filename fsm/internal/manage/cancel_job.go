package manage

import (
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
	"github.com/fanfold/fanfold/fsm/internal/txn"
	"github.com/fanfold/fanfold/fsm/internal/worker"
	"github.com/fanfold/fanfold/fsm/internal/workflow"
)

// CancelJob ends a job as CANCELED: none of its tasks starts any more, and the leases of running
// ones are revoked. It implements sdk.Client.Cancel.
//
// Refusals: NOT_FOUND. Without compensation, also those of keepEffects.
//
// If repeated, or if the job has ended: it returns the job's state and changes nothing, except
// that it replaces worker.ReasonLetFinish.
func CancelJob(t *txn.Tx, c *fsmpb.CancelJob) txn.Answer {
	j := t.Lookup(c.Job)
	if j == nil {
		return txn.UnknownJob(c.Job)
	}
	if c.NoCompensation && t.Since(meta.VersionKeepEffects) {
		if r := keepEffects(t, j); r != nil {
			return txn.Answer{Refusal: r}
		}
	}
	if !j.State.Ended() {
		j.Reason = refusal.Truncate(c.Reason, 1024)
		workflow.Abort(t, j, job.CauseCanceled, record.JobCanceled)
	} else if j.Reason == worker.ReasonLetFinish && t.Since(meta.VersionTerminate) {
		j.Reason = refusal.Truncate(c.Reason, 1024)
		j.Dirty = true
		t.MarkChanged(j)
	}
	return txn.Answer{Job: j.ID, State: j.State}
}
