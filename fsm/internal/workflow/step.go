package workflow

import (
	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/lease"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/txn"
	"github.com/fanfold/fanfold/fsm/internal/uncertaineffect"
)

// Start starts a new, retried or continued job by activating every step whose dependencies are
// done. If the job's start time has not come, it moves those steps to SCHEDULED and sets a timer
// that calls Start again.
func Start(t *txn.Tx, j *job.Job) {
	due := MayStart(t, j)
	if !due {
		setStartTimer(t, j)
	} else if t.Env.Hooks.JobDue(t, j) {
		return // a feature holds the job back, and starts it when another job ends
	}
	t.SpendSteps(j)
	for i := range j.Steps {
		s := &j.Steps[i]
		switch {
		case j.State.Ended():
			return // an earlier step has failed the job, for example by an invalid input
		case (s.State != record.TaskBlocked && s.State != record.TaskScheduled) || !isReady(t, j, uint32(i)):
		case due && j.HasConditionOrDate(uint32(i)) && t.Spent():
			s.Due = 0 // the start time has come; the step waits only for the next entry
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
	// The last step may have ended the job already. Below VersionExactCounts, such a job is ended
	// and counted a second time.
	if due && finishRun(t, j) && !(j.State.Ended() && t.Since(meta.VersionExactCounts)) {
		succeed(t, j)
	}
}

// Activate starts a step whose dependencies are done, according to its kind: it enqueues a task or
// a group, begins a wait, or decides a race.
func Activate(t *txn.Tx, j *job.Job, i uint32) {
	// The step may have lost a race while a pause held it back.
	if j.Plan.Graph.Races() && t.Since(meta.VersionRerun) && j.LostRace(i) {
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

// isReady reports whether a step can start: all of its dependencies are done, or it is a race whose
// outcome is already certain.
func isReady(t *txn.Tx, j *job.Job, i uint32) bool {
	s, step := &j.Steps[i], j.Plan.Steps[i].Step
	if s.Waiting == 0 || step.Kind != dag.StepSome || s.State.Ended() {
		return s.Waiting == 0 && !step.Finally // finishRun starts the finally steps
	}
	for c := range step.When {
		if !step.When[c].Of.Ready(func(d dag.StepID) bool { return job.IsDone(j.Steps[d].State) }) {
			return false
		}
	}
	t.CountSteps(len(step.Input.Any))
	arrived, open := j.RaceValues(i)
	return len(arrived) >= step.Enough() || (len(arrived)+open < step.Enough() && !mayBeSkipped(t, j, i))
}

// StepDone finishes a step with success.
func StepDone(t *txn.Tx, j *job.Job, i uint32) { FinishStep(t, j, i, record.TaskSuccess) }

// FinishStep moves a step to the given state, SUCCESS or SKIPPED, and starts the dependents that
// become ready, leaving to the next entry those that exceed the budget. If it was the last step,
// the job succeeds. The work is proportional to the number of dependents.
func FinishStep(t *txn.Tx, j *job.Job, i uint32, how record.TaskState) {
	if j.Plan.Steps[i].Opts.Durable {
		t.Env.Hooks.WaitOver(t, j, i)
	}
	if j.Plan.Graph.Races() && j.Plan.Steps[i].Step.Kind == dag.StepSome && t.Since(meta.VersionNestedSagas) {
		markLeftRunning(t, j, i, how)
	}
	s := &j.Steps[i]
	// Canceling a step that had not started has made it SKIPPED already.
	if s.State != how {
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
	place := placeAfter(t, j, i)
	offerPlaceToFinally(j, place)
	var ready []dag.StepID
	j.Plan.Graph.Release(dag.StepID(i),
		func(d dag.StepID) int {
			offerPlace(j, d, place)
			j.Steps[d].Waiting--
			j.Touch(uint32(d))
			return int(j.Steps[d].Waiting)
		},
		func(d dag.StepID) { ready = append(ready, d) })
	deferred := false
	for _, d := range ready {
		// A streaming fold is not BLOCKED, because it started with its map.
		if s := &j.Steps[d]; j.State.Ended() || s.State != record.TaskBlocked {
			continue
		}
		if j.Plan.Steps[d].Step.Finally { // finishRun starts it
			continue
		}
		if !j.HasConditionOrDate(uint32(d)) || (!deferred && !t.Spent()) {
			if SkipIfNotNeeded(t, j, uint32(d)) || Delay(t, j, uint32(d)) {
				continue
			}
		}
		if deferred {
			continue
		}
		if t.Spent() {
			t.DeferToNextEntry(j)
			deferred = true
			continue
		}
		t.Spend(txn.StepCost)
		Activate(t, j, uint32(d))
	}
	if skipped {
		skipStreamingFolds(t, j, i)
	}
	advanceRaces(t, j, i)
	if !j.State.Ended() && uncertaineffect.LeftBehind(t, j, i) {
		t.Env.Hooks.RaceDecided(t, j) // those tasks are compensated like losers
	}
	if finishRun(t, j) && !j.State.Ended() {
		succeed(t, j)
	}
}

// failStep fails the step of the given task, and with it the job, unless a race tolerates the
// failure. e is stored as the step's error; it is nil if the task's last attempt already has the
// error.
func failStep(t *txn.Tx, j *job.Job, at record.TaskRef, e *fsmpb.Error) {
	if j.Failed && j.FailedAt != at && t.Since(meta.VersionRerun) {
		// The job is already failing (DeferJobEnd), so it must end even if a race could tolerate
		// this second failure.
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

// FailStepOrDefer calls failStep for a task whose error is already stored. If the entry's budget is
// spent, it leaves the end of the job to the next entry.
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
