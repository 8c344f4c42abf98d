package kernel

import (
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/record"
)

// RetryJob runs a failed or canceled job again. dag.Graph.Rerun decides which steps are kept; the
// others get fresh attempts. Proposed for Client.Retry.
//
// Refusals: NOT_FOUND, NOT_ENDED (it is running), CONFLICT (it has succeeded, is being compensated,
// or is a child job that only its parent can retry), TYPE_MISMATCH (its tasks are now in use with
// other types), EXISTS (another job now has its unique key).
func RetryJob(t *Tx, c *fsmpb.RetryJob) Answer {
	j := t.Lookup(c.Job)
	if j == nil {
		return UnknownJob(c.Job)
	}
	r := j.MayRetry()
	if r == nil && t.Since(VersionRerun) {
		r = mayRetryAlone(t, j)
	}
	if r == nil {
		r = t.Reopen(j)
	}
	if r != nil {
		return Answer{Refusal: r}
	}
	return Answer{Job: j.ID, State: j.State}
}

// MayRetry rejects the retry of a job that has not failed and was not canceled, or is damaged.
func (j *Job) MayRetry() *Refusal {
	switch {
	case !j.State.Ended():
		return Refuse(CodeNotEnded, "job %s is running: only a failed or canceled job can be retried; cancel it first", j.ID)
	case j.State == record.JobSuccess:
		return Refuse(CodeConflict, "job %s has succeeded: submit a new job to run it again", j.ID)
	}
	return RefuseDamaged(j)
}

// Reopen runs an ended job again. A parent calls it for a child job, which may have succeeded if
// the parent has compensated it since (Compensated).
func (t *Tx) Reopen(j *Job) *Refusal {
	if r := t.CheckKinds(j.Plan.Graph, j.Namespace); r != nil {
		return r
	}
	if r := t.mayBind(j.Namespace, j.Opts.GetVersion()); r != nil {
		return r
	}
	if r := t.M.features.MayReopen(t, j); r != nil {
		return r
	}
	t.ClearTimer(j.PurgeMS, record.DutyPurge, record.TaskRef{Job: j.ID})
	t.M.features.EndUndone(t, j)
	j.State, j.FinishedMS, j.PurgeMS, j.Reason = record.JobRunning, 0, 0, ""
	t.bind(j)
	j.Round++
	j.Dirty = true
	if t.Since(VersionRerun) {
		if t.MayStart(j) {
			j.NotBefore = 0
		}
		t.rerun(j)
	} else {
		t.retryV4(j)
	}
	kinds(j.Plan.Graph, func(name, types string) {
		k := t.M.Names.kind(j.Namespace, name)
		k.live++
		t.M.useTypes(k, types)
		t.M.Names.touchKind(k)
	})
	t.Saw(j)
	t.M.features.JobReopened(t, j)
	t.Start(j)
	if !t.Since(VersionRerun) && j.State != record.JobFailure { // else it has failed again at once
		j.Failed, j.FailedAt = false, record.TaskRef{}
	}
	return nil
}
