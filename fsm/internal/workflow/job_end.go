package workflow

import (
	"cmp"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/lease"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

// finishRun advances the end of a run, and reports whether the job can now succeed. Once the
// regular steps are done, it waits for the losers of races and for uncertain tasks to be
// compensated, and then starts the finally steps. It is called again whenever one of those finishes.
func finishRun(t *txn.Tx, j *job.Job) (done bool) {
	g := j.Plan.Graph
	if !g.Compensable() {
		return j.Left == 0
	}
	finally := g.FinallySteps()
	isOver := j.State.Ended() || (j.Failed && t.Since(meta.VersionNestedSagas))
	if int(j.Left) > len(finally) || isOver {
		return j.Left == 0
	}
	left := uint32(0)
	for _, i := range finally {
		if !job.IsDone(j.Steps[i].State) {
			left++
		}
	}
	if j.Left > left || (compensatesEarly(j) && t.Env.Hooks.LosersPending(t, j)) {
		return false
	}
	for _, i := range finally {
		if !j.State.Ended() && j.Steps[i].State == record.TaskBlocked && !SkipIfNotNeeded(t, j, uint32(i)) {
			Activate(t, j, uint32(i))
		}
	}
	return left == 0 // otherwise the last finally step calls finishRun again
}

// succeed ends a job whose steps are all done. A job that may continue as new is left to a timer,
// because callers up the stack may still be using the steps of this run.
func succeed(t *txn.Tx, j *job.Job) {
	switch {
	case j.Plan.Graph.Again == nil:
		End(t, j, record.JobSuccess)
	case t.Since(meta.VersionPromptAgain):
		t.SetPromptTimer(record.TimerDeferredSteps, record.TaskRef{Job: j.ID})
	default:
		t.DeferToNextEntry(j)
	}
}

// Abort cancels a job's unfinished tasks with the given cause, and ends the job in the given state.
func Abort(t *txn.Tx, j *job.Job, cause string, state record.JobState) {
	CancelUnfinished(t, j, cause)
	End(t, j, state)
}

// The default retention of an ended job. RetainFailureMS also applies to canceled jobs.
const (
	retainSuccessMS = 24 * 3_600_000
	RetainFailureMS = 7 * 24 * 3_600_000
)

// End moves a job to a terminal state and schedules its purge. Its records and results are kept
// until then.
func End(t *txn.Tx, j *job.Job, s record.JobState) {
	if j.State.Ended() && t.Since(meta.VersionEndOnce) {
		panic("fsm: job " + j.ID.String() + " has ended as " + j.State.String() + " and cannot end again as " + s.String())
	}
	j.State = s
	returnPlace(t, j)
	lease.Unpin(t, j)
	DropPauseState(t, j)
	j.FinishedMS = t.Now
	j.Dirty = true
	t.CountSteps(len(j.Steps))
	t.CountKinds(j, -1)
	retain := cmp.Or(j.RetainMS, t.Home(j).RetentionMS(s))
	switch s {
	case record.JobSuccess:
		t.Env.State.JobsSucceeded++
		retain = cmp.Or(retain, retainSuccessMS)
	case record.JobFailure:
		t.Env.State.JobsFailed++
		retain = cmp.Or(retain, RetainFailureMS)
	case record.JobCanceled:
		t.Env.State.JobsCanceled++
		retain = cmp.Or(retain, RetainFailureMS)
	}
	retain = min(retain, dag.MaxDurationMS) // the sum must not overflow
	t.SetTimer(j.FinishedMS+retain, record.TimerPurgeJob, record.TaskRef{Job: j.ID})
	j.PurgeMS = j.FinishedMS + retain
	NotifyEnded(t, j)
}

// NotifyEnded tells clients and features that a job has ended.
func NotifyEnded(t *txn.Tx, j *job.Job) {
	t.MarkChanged(j)
	t.Result.Finished = append(t.Result.Finished, txn.FinishedOf(j, j.Plan.Graph, t.Env.Writes.Value))
	t.Env.Hooks.JobEnded(t, j)
	if !j.Plan.Graph.Compensable() || !job.Unsettled(t, j.ID) {
		t.Env.Hooks.JobSettled(t, j)
	}
}

// CancelUnfinished ends all unfinished tasks of a job: it removes their lane entries and timers,
// and revokes their leases. A revoked lease keeps its slot until the worker reports or releases the
// attempt.
func CancelUnfinished(t *txn.Tx, j *job.Job, cause string) {
	t.SpendSteps(j)
	for i := range j.Steps {
		s, ref := &j.Steps[i], j.Ref(uint32(i))
		DropDelay(t, j, uint32(i))
		if !j.Plan.Steps[i].Plain() {
			if g := t.Group(j, uint32(i)); g != nil {
				lease.CancelGroup(t, j, uint32(i), g, cause)
			}
		} else if !s.State.Ended() {
			lease.CancelTask(t, j, ref, &s.Task, cause)
			continue
		}
		if !s.State.Ended() {
			s.SetState(ref, job.StateAfterJobEnd(s.State, cause))
			s.Due = 0
			j.Touch(uint32(i))
		}
	}
	ClearStartTimer(t, j)
}

// EndReason returns why a job was canceled or has failed, or "" if the job no longer exists.
func EndReason(t *txn.Tx, id record.JobID) string {
	if j := t.Job(id); j != nil {
		return j.EndReason(j.Plan.Graph)
	}
	return ""
}
