package manage

import (
	"cmp"
	"time"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/lease"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
	"github.com/fanfold/fanfold/fsm/internal/txn"
	"github.com/fanfold/fanfold/fsm/internal/workflow"
)

// StartJob starts a delayed job now, or changes its start time. The job's timeout and its relative
// start deadline count from the start time, and move with it. It implements sdk.Client.Start. With
// Retries set, it calls liftIsolation, lease.Expedite and retryNow instead.
//
// Refusals: NOT_FOUND, INVALID (the time), CONFLICT (a future time for a job that has started, is
// debounced, or has an earlier start deadline).
//
// If repeated: a job that has started or ended is not started again, and its state is returned.
func StartJob(t *txn.Tx, c *fsmpb.StartJob) txn.Answer {
	j := t.Lookup(c.Job)
	switch {
	case j == nil:
		return txn.UnknownJob(c.Job)
	case c.Retries && t.Since(meta.VersionRetryNow):
		lifted := liftIsolation(t, j)
		lifted += lease.Expedite(t, j)
		a := retryNow(t, j)
		if a.Count > 0 {
			lease.Expedite(t, j) // for the tasks that have just been queued, and are counted already
		}
		a.Count += lifted
		return a
	case c.NotBeforeMs < 0 || c.StartInMs < 0 || c.StartInMs > dag.MaxDurationMS || (c.NotBeforeMs > 0 && c.StartInMs > 0):
		return txn.Reject(refusal.CodeInvalid, "give either a start time or a delay from 0 to %d ms", int64(dag.MaxDurationMS))
	}
	at := cmp.Or(c.NotBeforeMs, t.Wall+c.StartInMs) // a wall time
	now := at <= t.Wall
	if !j.Waits(&t.Env.State) {
		if now {
			return txn.Answer{Job: j.ID, State: j.State}
		}
		return txn.Reject(refusal.CodeConflict, "job %s is not waiting for a start time: it has already started or ended", j.ID)
	}
	if !now && j.Opts.Unique.GetMode() == fsmpb.Unique_DEBOUNCE {
		return txn.Reject(refusal.CodeConflict, "job %s is debounced, so its next submission sets its start time: start it now, or submit it again", j.ID)
	}
	if by := j.Opts.StartByMs; by > 0 && at >= by {
		return txn.Reject(refusal.CodeConflict, "job %s must have started by %s: give an earlier time", j.ID, time.UnixMilli(by).UTC().Format(time.RFC3339))
	}
	workflow.ClearJobTimeouts(t, j)
	workflow.ClearStartTimer(t, j)
	j.ByWall = c.NotBeforeMs > 0 && !now
	if j.ByWall {
		workflow.SetStartTime(t, j, at)
	} else {
		workflow.SetStartTime(t, j, t.Now+c.StartInMs)
	}
	workflow.SetJobTimeouts(t, j)
	t.MarkChanged(j)
	workflow.Start(t, j)
	return txn.Answer{Job: j.ID, State: j.State}
}
