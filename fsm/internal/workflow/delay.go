package workflow

import (
	"cmp"
	"fmt"
	"time"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/txn"
	"github.com/fanfold/fanfold/fsm/record"
)

// A step of which all dependencies are done may have to wait for a time: so long, or until a date, by the wall clock. It is SCHEDULED, and
// holds nothing but a timer.

// Delay has a step wait if its options say so, and reports whether it does, or has failed.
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
	if byWall && due <= t.Wall || !byWall && sp.Opts.DelayMS == 0 {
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
	if s.State != record.TaskScheduled { // as all steps of a job are that had to wait for its start time
		s.SetState(ref, record.TaskScheduled)
	}
	s.Due = due
	j.Touch(i)
	if byWall {
		t.SetWallTimer(due, record.DutyStep, ref)
	} else {
		t.SetTimer(due, record.DutyStep, ref)
	}
	t.Spend(txn.StepCost)
	return true
}

// delayAtStart is delay for a step that starts with its job. Below VersionRerun a retry waits only
// for dates.
func delayAtStart(t *txn.Tx, j *job.Job, i uint32) bool {
	if t.Since(meta.VersionRerun) {
		// A step that was skipped a moment ago may have started this one's delay already.
		return j.Delayed(i) && t.Get(j.DelayKey(i)) != nil || Delay(t, j, i)
	}
	return (isFirstRound(t, j) || j.Plan.Steps[i].Step.Until != nil) && Delay(t, j, i)
}

// DropDelay removes the timer of a step that is not to begin any more.
func DropDelay(t *txn.Tx, j *job.Job, i uint32) {
	if !j.Delayed(i) {
		return
	}
	if key := j.DelayKey(i); t.Get(key) != nil {
		t.DropTimer(txn.ParseTimer(key))
	}
}

// FireDelay starts a step whose delay is over.
//
// Below VersionRerun a retry could leave the timer of a step that had already started. Such a timer
// does nothing. In an old log that holds only where the step could not be started again, which
// stopped the node; the other cases have to keep their effect.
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
