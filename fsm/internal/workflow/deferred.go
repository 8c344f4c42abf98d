package workflow

import (
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/lease"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/txn"
	"github.com/fanfold/fanfold/fsm/record"
)

// deferStep leaves the beginning of a step of a job that starts to the next entry if it would read much. The first in an entry never waits.
func deferStep(t *txn.Tx, j *job.Job, i uint32) bool {
	sp := &j.Plan.Steps[i]
	switch {
	case !t.Spent(), sp.Plain() && sp.Opts.PartitionBy == "":
		return false
	case !sp.Plain() && (t.Memo(j).Lists.Has(&sp.Step.Input) || t.Group(j, i) != nil): // a group of before is not counted again
		return false
	}
	t.DeferToNextEntry(j)
	return true
}

// DeferJobEnd leaves the end of a job to the next entry: the task at is dead, or discarded, and its step ends in state s. Until then the job is
// failed and RUNNING.
func DeferJobEnd(t *txn.Tx, j *job.Job, at record.TaskRef, s record.TaskState) bool {
	if !t.Spent() || j.ToleratesFailure(at.Step) {
		return false
	}
	j.Failed, j.FailedAt, j.Dirty = true, at, true
	endFailedStep(t, j, at, s)
	t.DeferToNextEntry(j)
	return true
}

// CancelIfJobFailing cancels a task that dies while the end of its job is left over: one task has ended the job, and a retry goes by that one.
func CancelIfJobFailing(t *txn.Tx, j *job.Job, ref record.TaskRef, tk *job.Task) bool {
	if !j.Failed || j.State.Ended() {
		return false
	}
	lease.DecrementLeased(t, j, ref)
	tk.SetState(ref, record.TaskCanceled)
	tk.Session = 0
	t.MarkTask(j, ref, tk)
	return true
}

// ContinueDeferred goes on with a job of which something was left over.
func ContinueDeferred(t *txn.Tx, id record.JobID) {
	j := t.Job(id)
	switch {
	case j == nil || j.State.Ended():
		return
	case j.Failed && j.Steps[j.FailedAt.Step].State == record.TaskCanceled: // discarded
		endAsFailed(t, j)
		return
	case j.Failed:
		failStep(t, j, j.FailedAt, nil)
		return
	case t.Since(meta.VersionRerun) && j.Waits(&t.M.State): // the timer is from before a retry
		return
	case j.Left == 0:
		switch {
		case j.State == record.JobPaused || !finishRun(t, j):
		case j.Plan.Graph.Again == nil:
			succeed(t, j)
		default:
			continueOrSucceed(t, j)
		}
		return
	}
	if t.Since(meta.VersionReusedIDs) && t.M.Hooks.JobHeld(t, j) {
		return // the timer was set for an earlier job with this ID
	}
	t.CountSteps(len(j.Steps))
	for i := range j.Steps {
		s := &j.Steps[i]
		if j.State.Ended() {
			return
		}
		if s.State != record.TaskBlocked && s.State != record.TaskScheduled || j.Delayed(uint32(i)) || !isReady(t, j, uint32(i)) {
			continue
		}
		if t.Spent() {
			t.DeferToNextEntry(j)
			return
		}
		t.Spend(txn.StepCost)
		if !SkipIfNotNeeded(t, j, uint32(i)) && !(j.HasConditionOrDate(uint32(i)) && Delay(t, j, uint32(i))) {
			Activate(t, j, uint32(i))
		}
	}
	if j.Left > 0 {
		finishRun(t, j) // for its finally steps
	}
}

// endAsFailed ends a job whose end DeferJobEnd has deferred.
func endAsFailed(t *txn.Tx, j *job.Job) {
	state := record.JobFailure
	if j.Steps[j.FailedAt.Step].State == record.TaskCanceled { // discarded
		state = record.JobCanceled
	}
	Abort(t, j, job.CauseFailed, state)
}
