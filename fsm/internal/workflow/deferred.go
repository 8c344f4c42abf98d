package workflow

import (
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/lease"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

// deferStep postpones a step of a starting job to the next entry, if the entry's budget is spent
// and activating the step would read its input, to count a list or to find a fairness key. It
// reports whether it did. An entry starts with a full budget, so its first step is never postponed.
func deferStep(t *txn.Tx, j *job.Job, i uint32) bool {
	sp := &j.Plan.Steps[i]
	switch {
	case !t.Spent(), sp.Plain() && sp.Opts.PartitionBy == "":
		return false
	// The list has already been counted, in this entry or for an existing group.
	case !sp.Plain() && (t.EntryMemo(j).Lists.Has(&sp.Step.Input) || t.Group(j, i) != nil):
		return false
	}
	t.DeferToNextEntry(j)
	return true
}

// DeferJobEnd postpones the end of a failing job to the next entry if the budget is spent, and
// reports whether it did. at is the task that died or was discarded; its step moves to state s at
// once. Until ContinueDeferred ends the job, it is still RUNNING, with j.Failed set.
func DeferJobEnd(t *txn.Tx, j *job.Job, at record.TaskRef, s record.TaskState) bool {
	if !t.Spent() || j.ToleratesFailure(at.Step) {
		return false
	}
	j.Failed, j.FailedAt, j.Dirty = true, at, true
	endFailedStep(t, j, at, s)
	t.DeferToNextEntry(j)
	return true
}

// CancelIfJobFailing cancels a task that would die or be discarded while its job's end is deferred
// (DeferJobEnd), and reports whether it did. Only the first failure may count, because a retry
// relies on j.FailedAt.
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

// ContinueDeferred resumes the work that was postponed for a job: ending it, continuing it as new,
// or activating its ready steps. It handles the timer record.TimerDeferredSteps.
func ContinueDeferred(t *txn.Tx, id record.JobID) {
	j := t.Job(id)
	switch {
	case j == nil || j.State.Ended():
		return
	case j.Failed && j.Steps[j.FailedAt.Step].State == record.TaskCanceled: // the task was discarded
		endAsFailed(t, j)
		return
	case j.Failed:
		failStep(t, j, j.FailedAt, nil)
		return
	case t.Since(meta.VersionRerun) && j.Waits(&t.Env.State): // the timer was set before a retry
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
	if t.Since(meta.VersionReusedIDs) && t.Env.Hooks.JobHeld(t, j) {
		return // the timer was set for an earlier job with this ID
	}
	t.CountSteps(len(j.Steps))
	for i := range j.Steps {
		s := &j.Steps[i]
		if j.State.Ended() {
			return
		}
		activated := s.State != record.TaskBlocked && s.State != record.TaskScheduled
		if activated || j.Delayed(uint32(i)) || !isReady(t, j, uint32(i)) {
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
		finishRun(t, j) // starts the finally steps, if only they are left
	}
}

// endAsFailed ends a job whose end DeferJobEnd has deferred.
func endAsFailed(t *txn.Tx, j *job.Job) {
	state := record.JobFailure
	if j.Steps[j.FailedAt.Step].State == record.TaskCanceled { // the task was discarded
		state = record.JobCanceled
	}
	Abort(t, j, job.CauseFailed, state)
}
