package kernel

import "github.com/fanfold/fanfold/fsm/record"

// Retention skips an ended job that is still needed. A job stops being needed in many ways: an
// ancestor succeeds, is purged, continues as new or replaces it. Notifying up to 100,000 children
// from each of these would be fragile, so a needed job checks again later instead.

const (
	minRecheckMS = 10_000
	maxRecheckMS = 3_600_000
)

// RecheckAt returns when to check again whether an ended job is still needed. The interval grows
// with the job's age, so a parent that waits for months costs one check per child and hour.
func (t *Tx) RecheckAt(j *Job) int64 {
	return t.Now + min(max(t.Now-j.FinishedMS, minRecheckMS), maxRecheckMS)
}

// Needed reports whether retention must keep an ended job: it is being compensated, it is the
// failed compensation of a job that still exists, or its parent may still use it.
func (t *Tx) Needed(j *Job) bool {
	if !t.Since(VersionFamily) {
		return false
	}
	if t.Compensating(j) {
		return true
	}
	if of := t.Lookup(j.Opts.UndoOf); of != nil {
		return j.State != record.JobSuccess && t.compensationOf(of) == j
	}
	return t.neededByParent(j)
}

// neededByParent reports whether the parent of c may still collect, retry or compensate it.
func (t *Tx) neededByParent(c *Job) bool {
	p, at := t.Parent(c)
	if p == nil {
		return false
	}
	t.Spend(3 * KeyCost)
	if p.Plan.Steps[at.Step].Opts.Detached { // a paused parent has yet to collect the result
		return p.Steps[at.Step].State == record.TaskWaiting
	}
	return p.State != record.JobSuccess || t.Compensating(p) || t.neededByParent(p)
}

// FirePurge purges a job whose retention has ended, unless it is still needed. A job that was
// ended twice has left a second timer, which may meet the job too early, or another job with its ID.
func (t *Tx) FirePurge(id record.JobID) {
	j := t.Job(id)
	switch {
	case j == nil || t.Since(VersionReusedIDs) && (!j.State.Ended() || j.PurgeMS > t.Now):
	case t.Needed(j):
		t.SpendJob(j)
		j.PurgeMS, j.Dirty = t.RecheckAt(j), true
		t.SetTimer(j.PurgeMS, record.DutyPurge, record.TaskRef{Job: id})
	default:
		t.Purge(j)
	}
}

// mayPurge rejects a manual purge that would leave a child's effects without compensation.
func (t *Tx) mayPurge(j *Job) *Refusal {
	if !t.Since(VersionFamily) || j.State != record.JobSuccess || !j.Plan.Graph.Compensable() {
		return nil
	}
	p, at := t.Parent(j)
	if p == nil || p.Plan.Steps[at.Step].Opts.Detached || !t.neededByParent(j) {
		return nil
	}
	return Refuse(CodeConflict, "job %s is a child of job %s, which may still compensate it: wait until the parent has succeeded, or purge the parent first", j.ID, p.ID)
}
