package worker

import (
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/dispatch"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/lease"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

// A worker cannot tell whether a service is down or only its own route to it. If it waited, it
// would hold a task that another worker could run. If it failed the task, a short outage would use
// up the attempts. So it releases the task, and the waits on all workers add up to one attempt.

const (
	// maxUnreachableMS is the total wait that counts as an attempt.
	maxUnreachableMS = 5 * 60_000
	// unreachableUnitMS is the unit of job.Task.Unreachable, which has one byte.
	unreachableUnitMS = 2000
)

// unreachableTotal adds a report's wait to the task's. It rounds down, or many short waits would
// fail an attempt minutes early. But each adds something, so that the releases come to an end.
func unreachableTotal(tk *job.Task, c *fsmpb.FailTask) int64 {
	return int64(tk.Unreachable) + max(c.UnreachableMs/unreachableUnitMS, 1)
}

// releasesUnreachable reports whether a failure is a wait that does not count as an attempt.
func releasesUnreachable(t *txn.Tx, j *job.Job, ref record.TaskRef, tk *job.Task, c *fsmpb.FailTask) bool {
	if c.UnreachableMs <= 0 || !t.Since(meta.VersionUnreachable) || c.Permanent || c.Discard {
		return false
	}
	// A durable function counts the attempts of its steps in its journal.
	if j.AtMostOnce(ref) || j.Plan.Steps[ref.Step].Step.Function() {
		return false
	}
	return unreachableTotal(tk, c) < maxUnreachableMS/unreachableUnitMS
}

// releaseUnreachable requeues a task whose lease has been dropped, and makes it avoid its
// worker as a failure does.
func releaseUnreachable(
	t *txn.Tx, j *job.Job, ref record.TaskRef, tk *job.Task,
	s *dispatch.Session, f record.Fence, l *dispatch.Lease, c *fsmpb.FailTask,
) {
	tk.Unreachable = uint8(unreachableTotal(tk, c))
	t.Env.State.Releases++
	t.Env.NoteFailure(s, l.Kind)
	lease.RecordAttempt(t, ref, tk, s, f, l, job.EndReleased, TruncateError(t, c.Error))
	if lease.ContinueWithOtherAttempt(t, j, ref, tk, f) {
		return
	}
	lease.DecrementLeased(t, j, ref)
	// In RETRY, a repeated report is recognized as a duplicate.
	lease.EnterRetry(t, j, ref, tk, t.Now+1)
}
