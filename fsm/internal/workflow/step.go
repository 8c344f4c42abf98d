package workflow

import (
	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/lease"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/txn"
	"github.com/fanfold/fanfold/fsm/record"
)

// Start begins a job, or a retried one, or waits for its time: every step without an unfinished
// dependency becomes runnable.
func Start(t *txn.Tx, j *job.Job) {
	due := MayStart(t, j)
	if !due {
		setStartTimer(t, j)
	} else if t.M.Hooks.JobDue(t, j) {
		return // the end of another job starts it
	}
	t.SpendSteps(j)
	for i := range j.Steps {
		s := &j.Steps[i]
		switch {
		case j.State.Ended():
			return // a bad input ended it
		case s.State != record.TaskBlocked && s.State != record.TaskScheduled || !isReady(t, j, uint32(i)):
		case due && j.HasConditionOrDate(uint32(i)) && t.Spent():
			s.Due = 0 // it waits for no time any more
			j.Touch(uint32(i))
			t.DeferToNextEntry(j)
		case due:
			if !SkipIfNotNeeded(t, j, uint32(i)) && !delayAtStart(t, j, uint32(i)) && !deferStep(t, j, uint32(i)) {
				Activate(t, j, uint32(i))
			}
		case s.State == record.TaskBlocked:
			s.SetState(j.Ref(uint32(i)), record.TaskScheduled)
			s.Due = j.NotBefore
			j.Touch(uint32(i))
		}
	}
	if due && finishRun(t, j) && !(j.State.Ended() && t.Since(meta.VersionExactCounts)) { // its last step may have ended it; until version 3 such a job was counted twice
		succeed(t, j)
	}
}

// Activate makes a step runnable: its dependencies are done, or it is a fold that streams.
func Activate(t *txn.Tx, j *job.Job, i uint32) {
	if j.Plan.Graph.Races() && t.Since(meta.VersionRerun) && j.LostRace(i) { // it lost while a pause held it back
		FinishStep(t, j, i, record.TaskSkipped)
		return
	}
	pauseIfRequested(t, j, i)
	s, sp, ref := &j.Steps[i], &j.Plan.Steps[i], j.Ref(i)
	s.Due = 0
	j.Touch(i)
	switch sp.Step.Kind {
	case dag.StepMap:
		activateMap(t, j, sp, ref)
	case dag.StepFold:
		activateFold(t, j, sp, ref)
	case dag.StepSignal, dag.StepJob, dag.StepJobs, dag.StepExpand, dag.StepCompensate:
		if !deferUntilResume(t, j, i) {
			t.MarkStep(j, i, job.MarkBegan)
			beginWait(t, j, i)
		}
	case dag.StepSome:
		decideRace(t, j, i)
	default:
		lease.MakePending(t, j, ref, &s.Task)
	}
}

// isReady reports whether a step can begin: what it needs is done, or as much of it as it takes.
func isReady(t *txn.Tx, j *job.Job, i uint32) bool {
	s, step := &j.Steps[i], j.Plan.Steps[i].Step
	if s.Waiting == 0 || step.Kind != dag.StepSome || s.State.Ended() {
		return s.Waiting == 0 && !step.Finally // finishRun starts those
	}
	for c := range step.When {
		if !step.When[c].Of.Ready(func(d dag.StepID) bool { return job.IsDone(j.Steps[d].State) }) {
			return false
		}
	}
	t.CountSteps(len(step.Input.Any))
	there, open := j.RaceValues(i)
	return len(there) >= step.Enough() || len(there)+open < step.Enough()
}

// StepDone ends a step with success.
func StepDone(t *txn.Tx, j *job.Job, i uint32) { FinishStep(t, j, i, record.TaskSuccess) }

// FinishStep ends a step with success, or passes it over, and makes runnable what waited for it. The whole of it costs
// the out-degree of the step.
func FinishStep(t *txn.Tx, j *job.Job, i uint32, how record.TaskState) {
	if j.Plan.Graph.Races() && j.Plan.Steps[i].Step.Kind == dag.StepSome && t.Since(meta.VersionNestedSagas) {
		leaveRunning(t, j, i, how)
	}
	s := &j.Steps[i]
	if s.State != how { // what has not begun is SKIPPED by its cancel
		s.SetState(j.Ref(i), how)
	}
	j.Touch(i)
	skipped := how == record.TaskSkipped && t.Since(meta.VersionRerun)
	if skipped {
		SkipGroup(t, j, i, true)
	}
	t.MarkChanged(j)
	j.Left--
	j.Dirty = true
	var ready []dag.StepID
	j.Plan.Graph.Release(dag.StepID(i),
		func(d dag.StepID) int {
			j.Steps[d].Waiting--
			j.Touch(uint32(d))
			return int(j.Steps[d].Waiting)
		},
		func(d dag.StepID) { ready = append(ready, d) })
	later := false
	for _, d := range ready {
		if s := &j.Steps[d]; j.State.Ended() || s.State != record.TaskBlocked { // a fold that streams runs already
			continue
		}
		if j.Plan.Steps[d].Step.Finally { // finishRun starts it
			continue
		}
		if !j.HasConditionOrDate(uint32(d)) || !later && !t.Spent() {
			if SkipIfNotNeeded(t, j, uint32(d)) || Delay(t, j, uint32(d)) {
				continue
			}
		}
		if later {
			continue
		}
		if t.Spent() {
			t.DeferToNextEntry(j)
			later = true
			continue
		}
		t.Spend(txn.StepCost)
		Activate(t, j, uint32(d))
	}
	if skipped {
		skipStreams(t, j, i)
	}
	advanceRaces(t, j, i)
	if finishRun(t, j) && !j.State.Ended() {
		succeed(t, j)
	}
}

// failStep ends a job because one of its tasks is dead. e is an error that no attempt has, nil when the last
// attempt says what was wrong.
func failStep(t *txn.Tx, j *job.Job, at record.TaskRef, e *fsmpb.Error) {
	if j.Failed && j.FailedAt != at && t.Since(meta.VersionRerun) {
		// The job is about to end by an earlier failure (DeferJobEnd), which a race must not forgive.
		endAsFailed(t, j)
		return
	}
	j.Failed, j.FailedAt = true, at
	if e != nil {
		lease.RecordStepError(t, at, e)
	}
	endFailedStep(t, j, at, record.TaskDead)
	if j.ToleratesFailure(at.Step) {
		j.Failed, j.FailedAt = false, record.TaskRef{}
		t.MarkStep(j, at.Step, job.MarkPassedOver)
		FinishStep(t, j, at.Step, record.TaskSkipped)
		return
	}
	Abort(t, j, job.CauseFailed, record.JobFailure)
}

// FailStepOrDefer is failStep for a task whose error is stored. It leaves the end of the job to the
// next entry if the budget is spent.
func FailStepOrDefer(t *txn.Tx, j *job.Job, at record.TaskRef) {
	if !DeferJobEnd(t, j, at, record.TaskDead) {
		failStep(t, j, at, nil)
	}
}

// endFailedStep moves the step of a failed task to a final state, and cancels its other tasks.
func endFailedStep(t *txn.Tx, j *job.Job, at record.TaskRef, state record.TaskState) {
	s := &j.Steps[at.Step]
	if s.State.Ended() {
		return
	}
	if g := t.GroupOf(j, at); g != nil {
		lease.CancelGroup(t, j, at.Step, g, job.CauseFailed)
	}
	s.SetState(j.Ref(at.Step), state)
	j.Touch(at.Step)
}
