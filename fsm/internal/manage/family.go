package manage

import (
	"slices"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/txn"
	"github.com/fanfold/fanfold/fsm/internal/workflow"
)

// Ancestry reads the family of a job (job/family.go). A transaction implements it, and so does
// StoredAncestry, so that a retry and its dry run share one rule.
type Ancestry interface {
	job.Reader
	Ascend(low, high []byte, limit int, f func(key, value []byte))
	Since(gate uint32) bool
	Job(id record.JobID) *job.Job
	History(j *job.Job) []dag.StepHistory
}

// StoredAncestry implements Ancestry on committed state, for readers outside Apply. It must not
// touch Apply's caches, so it builds a partial plan for each job, without queues and task kinds.
type StoredAncestry struct {
	job.Committed
	Graphs  *txn.GraphCache
	Version uint32
}

func (s StoredAncestry) Since(gate uint32) bool { return s.Version >= gate }

func (s StoredAncestry) Job(id record.JobID) *job.Job {
	j := job.ReadJob(s, id)
	if j == nil {
		return nil
	}
	g := s.Graphs.Get(s, j.Graph)
	j.Plan = &job.Plan{Graph: g, Steps: make([]job.StepPlan, g.Len())}
	for i := range g.Steps {
		j.Plan.Steps[i] = job.StepPlan{Step: &g.Steps[i], Opts: g.Steps[i].Options}
	}
	return j
}

func (s StoredAncestry) History(j *job.Job) []dag.StepHistory { return j.History(s, j.Plan.Graph) }

func lookup(a Ancestry, id []byte) *job.Job {
	if id, ok := record.JobIDOf(id); ok {
		return a.Job(id)
	}
	return nil
}

// attachedParent is workflow.AttachedParent for any Ancestry.
func attachedParent(a Ancestry, child *job.Job) *job.Job {
	return workflow.UnlessDetached(workflow.VerifyParent(lookup(a, child.Opts.Parent), child), child)
}

// Above returns the attached parent of j or the job that j compensates, or nil.
func Above(a Ancestry, j *job.Job) *job.Job {
	of := lookup(a, j.Opts.UndoOf)
	if of == nil {
		return attachedParent(a, j)
	}
	if u := job.ReadCompensation(a, of.ID); u == nil || of.CreatedMS > j.CreatedMS { // the ID was reused
		return nil
	}
	return of
}

// TopLevel returns the top-level job of j's family, which may be j. If an ancestor was purged, the
// job below it takes that place.
func TopLevel(a Ancestry, j *job.Job) *job.Job {
	for next := Above(a, j); next != nil; next = Above(a, j) {
		j = next
	}
	return j
}

// InFamily reports whether the job with the given ID is top or a member of its family.
func InFamily(a Ancestry, id, top record.JobID) bool {
	if id == top {
		return true
	}
	j := a.Job(id)
	return j != nil && TopLevel(a, j).ID == top
}

// Descends reports whether the job with the given ID is ancestor or an attached descendant of it.
func Descends(a Ancestry, id, ancestor record.JobID) bool {
	for j := a.Job(id); j != nil; j = attachedParent(a, j) {
		if j.ID == ancestor {
			return true
		}
	}
	return id == ancestor // it may have been purged
}

// StoppingJobs lists the jobs of top's family of which a worker still runs a canceled or timed-out
// attempt. Before VersionFamilyRetry it leaves out compensation jobs.
func StoppingJobs(t *txn.Tx, top record.JobID) []record.JobID {
	if !t.Since(meta.VersionFamilyRetry) {
		return workflow.JobsWithRevokedAttempts(t, top)
	}
	return slices.DeleteFunc(JobsWithRevokedLeases(t), func(id record.JobID) bool { return !InFamily(t, id, top) })
}

// JobsWithRevokedLeases lists all jobs of which a worker still runs a canceled or timed-out
// attempt.
func JobsWithRevokedLeases(t *txn.Tx) []record.JobID { return t.Env.JobsWithRevokedLeases() }

// claimForRetry is called when a user retries j, which has not been reopened yet. If j is not the
// top-level job, that one takes its key and its place in the schedule again, on j's behalf.
func claimForRetry(t *txn.Tx, j *job.Job) {
	top := TopLevel(t, j)
	idle := !top.Active(t)
	if idle {
		top.JoinSchedule()
	}
	if top == j || !top.HoldsClaims() {
		return
	}
	t.Spend(3 * txn.KeyCost)
	if idle {
		t.Env.Hooks.FamilyResumed(t, top)
	}
	t.Set(job.KeyRetried(top.ID, j.ID), []byte{})
	changeFamily(t, top.ID, func(f *job.Family) { f.Retried++ })
	changeFamily(t, j.ID, func(f *job.Family) { f.Top = top.ID })
}

func changeFamily(t *txn.Tx, id record.JobID, change func(*job.Family)) {
	f := job.ReadFamily(t, id)
	change(&f)
	if f == (job.Family{}) {
		t.Del(job.KeyFamily(id))
	} else {
		t.Set(job.KeyFamily(id), f.Encode())
	}
}

// MemberSettled stops counting j as a retried member of its family, if it is one. It returns the
// top-level job if that leaves the family idle, and otherwise nil.
func MemberSettled(t *txn.Tx, j *job.Job) *job.Job {
	if j.Round == 0 || !j.Derived() {
		return nil
	}
	id := job.ReadFamily(t, j.ID).Top
	if id.IsZero() {
		return nil
	}
	t.Spend(3 * txn.KeyCost)
	changeFamily(t, j.ID, func(f *job.Family) { f.Top = record.JobID{} })
	if t.Get(job.KeyRetried(id, j.ID)) == nil {
		return nil // the top-level job was purged
	}
	t.Del(job.KeyRetried(id, j.ID))
	changeFamily(t, id, func(f *job.Family) { f.Retried-- })
	if top := t.Job(id); !top.Active(t) {
		return top
	}
	return nil
}

// maxCanceledMembers limits how many retried members one call of CancelRetriedChildren examines.
const maxCanceledMembers = 100

// CancelRetriedChildren cancels the children of top that were retried alone, when a later job
// replaces top. Compensation jobs continue. The later job waits for those, and for any children
// beyond the limit or the entry's budget.
func CancelRetriedChildren(t *txn.Tx, top *job.Job, reason string) {
	if !top.HasRetriedMembers(t) {
		return
	}
	var members []record.JobID
	prefix := job.KeyFamily(top.ID)
	t.Ascend(job.KeyRetried(top.ID, record.JobID{}), record.PrefixEnd(prefix), maxCanceledMembers, func(k, _ []byte) {
		members = append(members, record.JobID(k[len(prefix):]))
	})
	for n, id := range members {
		if n > 0 && t.Spent() {
			return
		}
		t.Spend(txn.KeyCost)
		if j := t.Job(id); j != nil && !j.State.Ended() && len(j.Opts.UndoOf) == 0 {
			j.Reason = reason
			workflow.Abort(t, j, job.CauseCanceled, record.JobCanceled)
		}
	}
}
