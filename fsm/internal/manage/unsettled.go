package manage

import (
	"bytes"
	"slices"

	"github.com/fanfold/fanfold/fsm/internal/uncertaineffect"

	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/workflow"
)

// Kept is the reason why an ended job is not settled, so that retention must not delete it.
type Kept uint8

const (
	NotKept Kept = iota
	// KeptForCompensation is a stuck compensation job, its saga, or a child of that saga. Deleting
	// one would drop a refund, and end the alert about it.
	KeptForCompensation
	// KeptForParent is a detached child whose result a retry of its parent would collect. Without
	// it, the retry would do its work again under new idempotency keys.
	KeptForParent
	// KeptForEffect is a top-level job that has failed or was canceled, and lists a task as not
	// compensated. Its list is the only trace of that effect.
	KeptForEffect
)

// WhyKept returns the reason to keep a job, of those that VersionKeepUnsettled adds to StillNeeded.
// It reads nothing for a job without a family and without compensations.
func WhyKept(a Ancestry, j *job.Job) Kept {
	switch {
	case !a.Since(meta.VersionKeepUnsettled) || !j.State.Ended():
		return NotKept
	case len(j.Opts.UndoOf) > 0 && j.State != record.JobSuccess, OwedCompensation(a, j):
		return KeptForCompensation
	case uncollected(a, j):
		return KeptForParent
	case a.Since(meta.VersionKeepUncertain) && LeftEffect(a, j):
		return KeptForEffect
	}
	return NotKept
}

// LeftEffect reports whether j is such a job. The tasks of its children are in its own list.
func LeftEffect(a Ancestry, j *job.Job) bool {
	mayBeIndexed := len(j.Opts.Parent) == 0 && j.State != record.JobSuccess && j.Plan.Graph.Compensable()
	if !mayBeIndexed || a.Get(uncertaineffect.KeyIndex(j.Namespace, j.ID)) == nil {
		return false
	}
	return len(uncertaineffect.List(a, j, j.Plan.Graph)) > 0
}

// KeptHint returns the end of a rejection by a byte quota, for which a shorter retention may be no
// remedy. Schedules store that rejection, so the text must not change.
func KeptHint(a Ancestry, namespace string) string {
	if !a.Since(meta.VersionKeepUnsettled) {
		return ""
	}
	return ". Retention keeps stuck compensations and uncollected detached children: " +
		"`fanfold namespace storage " + namespace + "` shows what holds the space"
}

// OwedCompensation reports whether j or one of its ancestors is a stuck saga.
func OwedCompensation(a Ancestry, j *job.Job) bool {
	for !StuckSaga(a, j) {
		at, isChild := j.PlaceInParent()
		if !isChild {
			return false
		}
		p := workflow.VerifyParent(a.Job(at.Job), j)
		if p == nil { // its compensation job may have outlived it
			return j.Plan.Graph.Compensable() && a.Get(record.KeyStuck(j.Namespace, at.Job)) != nil
		}
		if p.Plan.Steps[at.Step].Opts.Detached || !bytes.HasPrefix(a.Get(record.KeyChild(at)), j.ID[:]) {
			return false
		}
		j = p
	}
	return true
}

// StuckSaga reports whether the compensation of j is stuck, and no operator has given it up by
// deleting the compensation job. That deletion gives up only the steps of that job: not those that
// were waiting behind the losers of a race, and not the wait of a rewound caller.
func StuckSaga(a Ancestry, j *job.Job) bool {
	if !j.Plan.Graph.Compensable() {
		return false
	}
	u := job.ReadCompensation(a, j.ID)
	if u == nil || u.State != job.CompensationStuck {
		return false
	}
	if u.By.IsZero() || CompensationJob(a, u.By, j.ID) != nil {
		return true
	}
	moreToCompensate := u.Partial && u.DueForWhole(j)
	return moreToCompensate || awaitedAfterRewind(a, j)
}

// CompensationJob returns the job with the ID by, if it exists and compensates saga.
func CompensationJob(a Ancestry, by, saga record.JobID) *job.Job {
	if j := a.Job(by); j != nil && bytes.Equal(j.Opts.UndoOf, saga[:]) {
		return j
	}
	return nil
}

// awaitedAfterRewind reports whether c is a removed call for whose compensation its caller waits,
// or would wait after a retry.
func awaitedAfterRewind(a Ancestry, c *job.Job) bool {
	p := attachedParent(a, c)
	return p != nil && slices.Contains(job.ReadJournal(a, p.Ref(c.Opts.ParentStep)).Discarded, c.ID)
}

// uncollected reports whether c is a detached child whose parent lacks its outcome and may still run.
func uncollected(a Ancestry, c *job.Job) bool {
	at, isChild := c.PlaceInParent()
	if !isChild || !bytes.Equal(a.Get(record.KeyChild(at)), c.ID[:]) { // a tolerated failure has a longer link
		return false
	}
	p := a.Job(at.Job)
	if p == nil || !p.Plan.Steps[at.Step].Opts.Detached {
		return false
	}
	if p.Steps[at.Step].State == record.TaskSuccess || a.Get(record.KeyResult(at)) != nil {
		return false
	}
	// A parent that has succeeded runs again if an ancestor compensates it and is retried.
	for p != nil && p.State == record.JobSuccess {
		at, _ = p.PlaceInParent()
		if !p.Plan.Graph.Compensable() || !bytes.HasPrefix(a.Get(record.KeyChild(at)), p.ID[:]) {
			return false
		}
		p = attachedParent(a, p)
	}
	return p != nil
}
