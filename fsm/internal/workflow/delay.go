package workflow

import (
	"cmp"
	"fmt"
	"time"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

// A step whose dependencies are done may have to wait for a duration, or until a date on the wall
// clock. Meanwhile it is SCHEDULED and uses only a timer.

// Delay starts the delay of a step, if it has one that has not passed. It returns true if the step
// now waits or has failed because its date is invalid, and false if the caller should activate it.
func Delay(t *txn.Tx, j *job.Job, i uint32) bool {
	sp := &j.Plan.Steps[i]
	due, byWall := t.Now+sp.Opts.DelayMS, sp.Step.Until != nil
	if byWall {
		t.FlushGroups(j)
		t.Spend(txn.KeyCost)
		at, err := sp.Step.Moment(t.SourceFor(j, t))
		if err == nil && at > t.Wall+dag.MaxDurationMS {
			err = fmt.Errorf("%s is in more than ten years", time.UnixMilli(at).UTC().Format(time.RFC3339))
		}
		if err != nil {
			failStep(t, j, j.Ref(i), &fsmpb.Error{Type: "fanfold.BadDate", Message: "step " + sp.Step.Name + " waits until a date: " + err.Error()})
			return true
		}
		due = at
	}
	if (byWall && due <= t.Wall) || (!byWall && sp.Opts.DelayMS == 0) {
		return false
	}
	s, ref := &j.Steps[i], j.Ref(i)
	if !byWall && t.Since(meta.VersionRerun) {
		// A delay starts once. After a retry the step waits for what is left of it.
		due = cmp.Or(s.DelayDue, due)
		s.DelayDue = due
		if due <= t.Now {
			return false
		}
	}
	// A step that waited for the job's start time is SCHEDULED already.
	if s.State != record.TaskScheduled {
		s.SetState(ref, record.TaskScheduled)
	}
	s.Due = due
	s.Place = job.Place{}
	j.Touch(i)
	if byWall {
		t.SetWallTimer(due, record.TimerStepDelay, ref)
	} else {
		t.SetTimer(due, record.TimerStepDelay, ref)
	}
	t.Spend(txn.StepCost)
	return true
}

// delayAtStart is Delay for a step that is ready when its job starts. Below VersionRerun, a retried
// job waits for dates but not for durations.
func delayAtStart(t *txn.Tx, j *job.Job, i uint32) bool {
	if t.Since(meta.VersionRerun) {
		// Skipping an earlier step may have started this step's delay already.
		return (j.Delayed(i) && t.Get(j.DelayKey(i)) != nil) || Delay(t, j, i)
	}
	return (isFirstRound(t, j) || j.Plan.Steps[i].Step.Until != nil) && Delay(t, j, i)
}

// DropDelay removes the timer of a step's delay, if it has one.
func DropDelay(t *txn.Tx, j *job.Job, i uint32) {
	if !j.Delayed(i) {
		return
	}
	if key := j.DelayKey(i); t.Get(key) != nil {
		t.DropTimer(txn.ParseTimer(key))
	}
}

// FireDelay activates a step whose delay has passed.
//
// Below VersionRerun, a retry could leave behind the timer of a step that had already started. From
// that version on, such a timer is ignored. Below it, the timer is ignored only where activating
// the step again would panic, which used to stop the node; all other old entries must keep their
// effect.
func FireDelay(t *txn.Tx, ref record.TaskRef) {
	j := t.Job(ref.Job)
	if j == nil || int(ref.Step) >= len(j.Steps) {
		return
	}
	state, waits := j.Steps[ref.Step].State, j.Plan.Steps[ref.Step].Step.Waits()
	switch {
	case t.Since(meta.VersionRerun) && !j.Delayed(ref.Step):
	case !waits && !record.LegalMove(state, record.TaskPending):
	case waits && j.State != record.JobPaused && state != record.TaskScheduled && state != record.TaskBlocked:
	default:
		Activate(t, j, ref.Step)
	}
}
