package workflow

import (
	"bytes"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

// A parent stores the ID of each child (record.KeyChild), and a child stores its parent's ID, step
// and item. Either job may be purged and its ID reused, so a link counts only if both ends agree.

// childPage is how many links EachChild reads at once.
const childPage = 128

// Child returns the child job of a step or item, or nil if there is none or it was purged.
func Child(t *txn.Tx, at record.TaskRef) *job.Job {
	link := t.Get(record.KeyChild(at))
	if link == nil {
		return nil
	}
	c := t.Job(record.JobID(link))
	if c == nil {
		return nil
	}
	if own, _ := c.PlaceInParent(); own != at && t.Since(meta.VersionFamily) {
		return nil
	}
	return c
}

// Parent returns the parent of c, and the step or item for which it created c. It returns nil if c
// has no parent, or if the parent was purged, has continued as new or has replaced c with another
// child.
func Parent(t *txn.Tx, c *job.Job) (parent *job.Job, at record.TaskRef) {
	at, ok := c.PlaceInParent()
	if !ok || !bytes.HasPrefix(t.Get(record.KeyChild(at)), c.ID[:]) {
		return nil, at
	}
	return t.Job(at.Job), at
}

// EachChild calls f for each step or item of a job that has a link to a child, in order and
// starting at from, until f returns false.
func EachChild(t *txn.Tx, from record.TaskRef, f func(at record.TaskRef) bool) {
	low, high := record.KeyChild(from), record.PrefixEnd(record.KeyData(from.Job, record.PartChild))
	for {
		page := make([]record.TaskRef, 0, childPage)
		t.Ascend(low, high, childPage, func(k, _ []byte) { page = append(page, record.ParseChild(k)) })
		for _, at := range page {
			t.Spend(txn.KeyCost)
			if !f(at) {
				return
			}
		}
		if len(page) < childPage {
			return
		}
		low = append(record.KeyChild(page[childPage-1]), 0)
	}
}

// CompensationOf returns the latest compensation job of j, or nil if there is none.
func CompensationOf(t *txn.Tx, j *job.Job) *job.Job {
	if u := job.ReadCompensation(t, j.ID); u != nil && !u.By.IsZero() {
		if by := t.Job(u.By); by != nil && bytes.Equal(by.Opts.UndoOf, j.ID[:]) {
			return by
		}
	}
	return nil
}

// AdvanceChildren schedules a step to check its child jobs in the next entry.
func AdvanceChildren(t *txn.Tx, step record.TaskRef) { t.SetTimerSoon(record.TimerChildJobs, step) }

// ParentOf returns the job that submitted a child job, or nil if it no longer exists. Unlike
// Parent, it does not require that the parent still links to the child.
func ParentOf(t *txn.Tx, child *job.Job) *job.Job {
	return VerifyParent(t.Lookup(child.Opts.Parent), child)
}

// VerifyParent returns p, the job with the ID of the child's parent, if it really is that parent,
// and otherwise nil. IDs can be reused after a purge, so p must not be younger than the child, and
// its step must be one that runs child jobs.
func VerifyParent(p, child *job.Job) *job.Job {
	if i := child.Opts.ParentStep; p == nil || p.CreatedMS > child.CreatedMS || int(i) >= len(p.Steps) || !hasChildren(p.Plan.Steps[i].Step) {
		return nil
	}
	return p
}

func hasChildren(s *dag.Step) bool { return s.Child() || s.Function() }

// AttachedParent is like ParentOf, but returns nil for a detached child.
func AttachedParent(t *txn.Tx, child *job.Job) *job.Job {
	return UnlessDetached(ParentOf(t, child), child)
}

// UnlessDetached returns the parent p, or nil if p is nil or the child is detached from it.
func UnlessDetached(p, child *job.Job) *job.Job {
	if p != nil && !p.Plan.Steps[child.Opts.ParentStep].Opts.Detached {
		return p
	}
	return nil
}
