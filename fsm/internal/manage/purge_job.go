package manage

import (
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/payload"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
	"github.com/fanfold/fanfold/fsm/internal/txn"
	"github.com/fanfold/fanfold/fsm/internal/workflow"
)

// PurgeJob deletes an ended job with its results and blobs, before its retention ends. It
// implements sdk.Client.Purge.
//
// Refusals: NOT_FOUND, NOT_ENDED, CONFLICT (the job is a child that its parent may still
// compensate).
func PurgeJob(t *txn.Tx, c *fsmpb.PurgeJob) txn.Answer {
	j := t.Lookup(c.Job)
	switch {
	case j == nil:
		return txn.UnknownJob(c.Job)
	case !j.State.Ended():
		return txn.Reject(refusal.CodeNotEnded, "job %s is running: cancel it before it can be purged", j.ID)
	}
	if r := MayPurge(t, j); r != nil {
		return txn.Answer{Refusal: r}
	}
	t.ClearTimer(j.PurgeMS, record.TimerPurgeJob, record.TaskRef{Job: j.ID})
	Purge(t, j)
	return txn.Answer{Job: j.ID, State: j.State}
}

// MayPurge rejects a manual purge that would leave a child's effects without compensation.
func MayPurge(t *txn.Tx, j *job.Job) *refusal.Refusal {
	if !t.Since(meta.VersionFamily) || j.State != record.JobSuccess || !j.Plan.Graph.Compensable() {
		return nil
	}
	p, at := workflow.Parent(t, j)
	if p == nil || p.Plan.Steps[at.Step].Opts.Detached || !neededByParent(t, j) {
		return nil
	}
	return refusal.New(refusal.CodeConflict,
		"job %s is a child of job %s, which may still compensate it: wait until the parent has succeeded, or purge the parent first", j.ID, p.ID)
}

// Purge deletes an ended job and all of its data. Precondition: its purge timer has fired or was
// cleared.
func Purge(t *txn.Tx, j *job.Job) {
	t.SpendSteps(j)
	t.Env.Hooks.JobPurged(t, j)
	markAbandonedChildren(t, j)
	forgetFailedChild(t, j)
	forgetCancellation(t, j)
	indexPurge(t, j)
	payload.DropBlobs(t, j)
	if workflow.DeletableByKey(t, j) {
		workflow.DeleteByKey(t, j)
		if at := j.FailedAt; j.Failed && at == j.Ref(at.Step) {
			t.Del(record.KeyAttempt(at, job.StepErrorNumber))
		}
		if j.Plan.Graph.Again != nil {
			workflow.DeleteRunInfo(t, j)
		}
	} else {
		t.DropJobData(j)
	}
	t.Env.Hooks.EndUndone(t, j)
	t.Del(record.KeyJob(j.ID))
	t.Unrefer(j.Graph)
	// A new job may reuse the ID with another input, and must not find the cached lists.
	payload.CloseLists(t, j)
	j.Purged = true
	t.Env.State.JobsPurged++
	t.MarkChanged(j)
}

// FirePurge purges a job whose retention has ended, or checks again later if the job is still
// needed. It ignores a stray timer: a job that ended twice below VersionEndOnce has left a second
// one, which may fire too early or for a new job with the same ID.
func FirePurge(t *txn.Tx, id record.JobID) {
	j := t.Job(id)
	isDue := j != nil && j.State.Ended() && j.PurgeMS <= t.Now
	switch {
	case j == nil || (t.Since(meta.VersionReusedIDs) && !isDue):
	case StillNeeded(t, j):
		t.SpendJob(j)
		j.PurgeMS, j.Dirty = RecheckAt(t, j), true
		t.SetTimer(j.PurgeMS, record.TimerPurgeJob, record.TaskRef{Job: id})
	default:
		Purge(t, j)
	}
}

// Retention skips an ended job that is still needed. A job stops being needed in many ways: an
// ancestor succeeds, is purged, continues as new or replaces it. Notifying up to 100,000 children
// from each of these would be fragile, so a needed job checks again later instead.

const (
	minRecheckMS = 10_000
	maxRecheckMS = 3_600_000
	// While an ancestor runs, the interval keeps growing, as this fraction of the job's age, up to
	// maxChildRecheckMS.
	childRecheckDivisor = 8
	maxChildRecheckMS   = 24 * 3_600_000
)

// RecheckAt returns when to check again whether an ended job is still needed. The interval grows
// with the job's age, and is also how long the job may outlive its need. Each check is a write, so
// the children of a million functions that wait for months cannot have one every hour.
func RecheckAt(t *txn.Tx, j *job.Job) int64 {
	age := t.Now - j.FinishedMS
	interval := min(max(age, minRecheckMS), maxRecheckMS)
	longer := min(age/childRecheckDivisor, maxChildRecheckMS)
	if longer > interval && t.Since(meta.VersionRareRechecks) && hasRunningAncestor(t, j) {
		interval = longer
	}
	return t.Now + interval
}

func hasRunningAncestor(t *txn.Tx, j *job.Job) bool {
	p, _ := workflow.Parent(t, j)
	return p != nil && (!p.State.Ended() || hasRunningAncestor(t, p))
}

// StillNeeded reports whether retention must keep an ended job: it is being compensated, it holds
// its key or schedule for a retried member of its family, it is the failed compensation of a job
// that still exists, its parent may still use it, WhyKept has a reason, or a restore holds it.
func StillNeeded(t *txn.Tx, j *job.Job) bool {
	if t.HeldUntil(j.FinishedMS) != 0 {
		return true
	}
	if !t.Since(meta.VersionFamily) {
		return false
	}
	if workflow.Compensating(t, j) || j.HasRetriedMembers(t) {
		return true
	}
	var needed bool
	if compensated := t.Lookup(j.Opts.UndoOf); compensated != nil {
		needed = j.State != record.JobSuccess && workflow.CompensationOf(t, compensated) == j
	} else {
		needed = neededByParent(t, j)
	}
	return needed || WhyKept(t, j) != NotKept
}

// neededByParent reports whether the parent of c may still collect, retry or compensate it.
func neededByParent(t *txn.Tx, c *job.Job) bool {
	p, at := workflow.Parent(t, c)
	if p == nil {
		return isCarried(t, c)
	}
	t.Spend(3 * txn.KeyCost)
	// A detached child is needed only until its result is collected, which a paused parent
	// postpones.
	if p.Plan.Steps[at.Step].Opts.Detached {
		return p.Steps[at.Step].State == record.TaskWaiting
	}
	return p.State != record.JobSuccess || workflow.Compensating(t, p) || neededByParent(t, p)
}
