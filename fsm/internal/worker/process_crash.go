package worker

import (
	"fmt"

	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/dispatch"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/lease"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

// countProcessCrash handles a worker's report that the process which ran an attempt has died. It
// counts toward the crash limit instead of the attempts, as if the whole worker had been lost, so
// that the outcome does not depend on which of the two the kernel kills for memory. The process ran
// no other task, so there is nothing to isolate. The lease has been dropped.
func countProcessCrash(t *txn.Tx, j *job.Job, ref record.TaskRef, tk *job.Task, s *dispatch.Session, f record.Fence, l *dispatch.Lease, e *fsmpb.Error) {
	t.Env.State.Crashes++
	fatal := tk.Crashes+1 >= j.CrashLimit(ref)
	if fatal {
		lease.CancelOtherAttempt(t, ref, tk, f)
		e.Message += fmt.Sprintf("; the task has reached its crash limit of %d", j.CrashLimit(ref))
	}
	lease.RecordAttempt(t, ref, tk, s, f, l, job.EndWorkerLost, e)
	tk.Crashes++
	if g := t.GroupOf(j, ref); g != nil {
		g.Crash, g.Dirty = g.Crash+1, true
	}
	if fatal {
		markDead(t, j, ref, tk, e)
		return
	}
	if lease.ContinueWithOtherAttempt(t, j, ref, tk, f) {
		return
	}
	lease.DecrementLeased(t, j, ref)
	lease.EnterRetry(t, j, ref, tk, t.Now+max(crashBackoff.DelayMS(tk.Crashes, jitterSeed(j, ref)), 1))
}
