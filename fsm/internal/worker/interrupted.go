package worker

import (
	"github.com/fanfold/fanfold/dag/portable"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/dispatch"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/lease"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

// errorShutdown is the error type of an attempt whose worker was lost while it drained.
const errorShutdown = "fanfold.WorkerShutdown"

func shutdownError(s *dispatch.Session) *fsmpb.Error {
	return &fsmpb.Error{Type: errorShutdown, Message: portable.Sprintf("the worker %q was shutting down, and ended before the task did", s.Worker)}
}

// countShutdowns returns how many of a task's latest attempts, up to one that was not released, have
// ended with shutdownError.
func countShutdowns(t *txn.Tx, ref record.TaskRef, tk *job.Task) (count uint32) {
	for n := tk.Tries; job.AttemptKept(n, tk.Tries); n-- {
		a, ok := job.ReadAttempt(t, ref, n)
		if !ok || a.Why != job.EndReleased {
			break
		}
		if a.Err.GetType() == errorShutdown {
			count++
		}
	}
	return count
}

// giveUpInterrupted ends an at-most-once task whose lease has been dropped without an outcome. Only
// a worker's explicit word shows that it has not started, so this is safe with workers of any release.
func giveUpInterrupted(t *txn.Tx, j *job.Job, ref record.TaskRef, tk *job.Task, s *dispatch.Session, f record.Fence, l *dispatch.Lease) {
	e := &fsmpb.Error{Type: "fanfold.Interrupted", Message: portable.Sprintf(
		"the task was interrupted on worker %q, and runs at most once: check whether it took effect before you retry the job", s.Worker)}
	lease.RecordAttempt(t, ref, tk, s, f, l, job.EndWorkerLost, e)
	markDead(t, j, ref, tk, e)
}
