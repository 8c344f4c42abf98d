package compensation

import (
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/manage"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

// DiscardCall cancels or compensates the child job of a call that a rewind has removed from an
// unfinished function. Otherwise its effects would remain in addition to those of its replacement.
func DiscardCall(t *txn.Tx, child *job.Job) {
	if !child.State.Ended() {
		const reason = "the function that called it was rewound"
		manage.CancelJob(t, &fsmpb.CancelJob{Job: child.ID[:], Reason: reason})
	} else if child.NeedsCompensation(t) {
		revert(t, child)
	}
}

// RevertCall compensates the successful child job of a call that its function has canceled. If that
// takes time, the job is unsettled until then, so that the function is told as for a failed call.
func RevertCall(t *txn.Tx, child *job.Job) {
	if u := revert(t, child); u.State == job.CompensationRunning {
		u.Unsettled = true
		save(t, child, u)
	}
}
