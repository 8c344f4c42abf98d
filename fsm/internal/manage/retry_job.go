package manage

import (
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/lease"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
	"github.com/fanfold/fanfold/fsm/internal/submit"
	"github.com/fanfold/fanfold/fsm/internal/txn"
	"github.com/fanfold/fanfold/fsm/internal/workflow"
)

// RetryJob runs a failed or canceled job again. dag.Graph.Rerun decides which steps keep their
// results; the others get fresh attempts. It implements sdk.Client.Retry.
//
// Refusals: NOT_FOUND, NOT_ENDED (the job is running), CONFLICT (it has succeeded, is being
// compensated, was replaced, is a child job that only its parent can retry, or would overlap another
// job of its schedule), TYPE_MISMATCH (its tasks are in use with other types), EXISTS (another job
// holds its unique key, or that of its top-level job). With an input, also those of PlanRepair.
// CONFLICT also asks for answers; see FindRepeats.
func RetryJob(t *txn.Tx, c *fsmpb.RetryJob) txn.Answer {
	j := t.Lookup(c.Job)
	if j == nil {
		return txn.UnknownJob(c.Job)
	}
	if (len(c.Input) > 0 || len(c.NoEffect) > 0) && t.Since(meta.VersionRepair) {
		repair := job.Repair{Input: c.Input, Step: c.Step, NoEffect: c.NoEffect}
		if t.Since(meta.VersionAnswers) {
			repair.Answers = c.Answers
		}
		return repairJob(t, j, repair)
	}
	if r := MayRetry(t, j); r != nil {
		return txn.Answer{Refusal: r}
	}
	change, r := prepareInputV10(t, j, c.Input)
	if r != nil {
		return txn.Answer{Refusal: r}
	}
	repeats, r := AdmitRepeats(t, j, nil, nil, c.Answers)
	if r != nil {
		return txn.Answer{Refusal: r}
	}
	return Retry(t, j, change, repeats)
}

// Retry is RetryJob after all checks. change and repeats may be nil.
func Retry(t *txn.Tx, j *job.Job, change *InputChange, repeats *Repeats) txn.Answer {
	if t.Since(meta.VersionFamilyRetry) {
		claimForRetry(t, j)
	}
	reopen(t, j, change, repeats)
	return txn.Answer{Job: j.ID, State: j.State}
}

// MayRetry returns the refusal that RetryJob would give, or nil.
func MayRetry(t *txn.Tx, j *job.Job) *refusal.Refusal {
	r := j.MayRetry()
	if r == nil && t.Since(meta.VersionRerun) {
		r = MayRetryChild(t, j)
	}
	if r == nil {
		r = MayRetryReplaced(t, j)
	}
	if r == nil {
		r = mayReopen(t, j)
	}
	return r
}

// Reopen is the retry of a child job by its parent. The child may even have succeeded, if the
// parent has compensated it since (workflow.Compensated).
func Reopen(t *txn.Tx, j *job.Job) *refusal.Refusal {
	r := mayReopen(t, j)
	if r == nil {
		r = reopenRepaired(t, j, j.PendingRepair(t))
	}
	return r
}

// mayReopen decides whether an ended job may run again, for every caller. It changes nothing.
func mayReopen(t *txn.Tx, j *job.Job) *refusal.Refusal {
	if r := submit.CheckTaskTypes(t, j.Plan.Graph, j.Namespace); r != nil {
		return r
	}
	if r := lease.MayPin(t, j.Namespace, j.Opts.GetVersion()); r != nil {
		return r
	}
	return t.Env.Hooks.MayReopen(t, j)
}

// reopen returns an ended job to RUNNING and starts its next round. change and repeats may be nil.
func reopen(t *txn.Tx, j *job.Job, change *InputChange, repeats *Repeats) {
	repeats.Store(t, j)
	t.ClearTimer(j.PurgeMS, record.TimerPurgeJob, record.TaskRef{Job: j.ID})
	t.Env.Hooks.EndUndone(t, j)
	forgetFailedChild(t, j)
	forgetCancellation(t, j)
	forgetPendingRepair(t, j)
	j.State, j.FinishedMS, j.PurgeMS, j.Reason = record.JobRunning, 0, 0, ""
	lease.Pin(t, j)
	submit.RetakeKey(t, j)
	j.Round++
	j.Dirty = true
	if t.Since(meta.VersionRerun) {
		if workflow.MayStart(t, j) {
			j.NotBefore = 0
		}
		rerun(t, j, change, repeats)
	} else {
		retryV4(t, j)
	}
	t.CountKinds(j, 1)
	t.MarkChanged(j)
	t.Env.Hooks.JobReopened(t, j)
	if change != nil { // only now is the job's size counted under its new state
		change.replaceInput(t, j)
		storePending(t, change.children)
	}
	workflow.Start(t, j)
	// Keep the failure if the job has failed again at once.
	if !t.Since(meta.VersionRerun) && j.State != record.JobFailure {
		j.Failed, j.FailedAt = false, record.TaskRef{}
	}
}

// retryNow implements StartJob with Retries set. It ends the backoff of the job's tasks in RETRY,
// as their timers would. Attempts are counted as usual, and limits still apply.
//
// If repeated: tasks that have failed again in between are retried again.
func retryNow(t *txn.Tx, j *job.Job) txn.Answer {
	a := txn.Answer{Job: j.ID, State: j.State}
	if j.State.Ended() {
		return a
	}
	wake := func(ref record.TaskRef) {
		if tk := t.Task(j, ref); tk != nil && tk.State == record.TaskRetry {
			t.Spend(2 * txn.KeyCost)
			t.ClearTimer(tk.Due, record.TimerBackoff, ref)
			lease.FireRetry(t, ref)
			a.Count++
		}
	}
	t.SpendJob(j)
	for i := range uint32(len(j.Steps)) {
		if j.Plan.Steps[i].Plain() {
			wake(j.Ref(i))
		} else if g := t.Group(j, i); g != nil && g.Retry > 0 {
			for _, ref := range t.TaskRefs(j.ID, i) {
				wake(ref)
			}
		}
	}
	return a
}
