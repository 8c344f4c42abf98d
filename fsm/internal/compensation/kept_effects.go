package compensation

import (
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/txn"
	"github.com/fanfold/fanfold/fsm/internal/uncertaineffect"
	"github.com/fanfold/fanfold/fsm/internal/workflow"
)

// A cancellation without compensation marks only its own job (job.KeepsEffects), because canceling
// 100,000 children takes many log entries. Each descendant takes the mark over when it ends. The
// compensation job of a marked job has only its finally steps.

// inheritKeptEffects marks a job that has just ended, if an attached ancestor is marked.
func inheritKeptEffects(t *txn.Tx, j *job.Job) {
	if !t.Since(meta.VersionKeepEffects) {
		return
	}
	for ancestor := range workflow.AttachedAncestors(t, j) {
		t.Spend(txn.KeyCost)
		if job.KeepsEffects(t, ancestor.ID) {
			t.Set(job.KeyKeepsEffects(j.ID), []byte{})
			return
		}
	}
}

// revertKeptEffects starts the compensation of a marked child after all. Its parent was retried, and
// is being compensated before it has resumed the child. It would otherwise be UNDONE while the
// child's effects stay.
func revertKeptEffects(t *txn.Tx, child *job.Job, u *job.Compensation) {
	isIdle := u.State == 0 || u.State == job.CompensationDone
	if !isIdle || !uncertaineffect.KeepsEffects(t, child) {
		return
	}
	t.Del(job.KeyKeepsEffects(child.ID))
	u.State = 0
	save(t, child, u)
	advance(t, child, u)
}
