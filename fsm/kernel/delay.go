package kernel

import (
	"cmp"
	"fmt"
	"time"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/record"
)

// A step of which all dependencies are done may have to wait for a time: so long, or until a date, by the wall clock. It is SCHEDULED, and
// holds nothing but a timer.

// delay has a step wait if its options say so, and reports whether it does, or has failed.
func (t *Tx) delay(j *Job, i uint32) bool {
	sp := &j.Plan.Steps[i]
	due, byWall := t.Now+sp.Opts.DelayMS, sp.Step.Until != nil
	if byWall {
		t.flushGroups(j)
		t.Spend(KeyCost)
		at, err := sp.Step.Moment(j.source(t.M, t))
		if err == nil && at > t.Wall+dag.MaxDurationMS {
			err = fmt.Errorf("%s is in more than ten years", time.UnixMilli(at).UTC().Format(time.RFC3339))
		}
		if err != nil {
			t.fail(j, j.Ref(i), &fsmpb.Error{Type: "fanfold.BadDate", Message: "step " + sp.Step.Name + " waits until a date: " + err.Error()})
			return true
		}
		due = at
	}
	if byWall && due <= t.Wall || !byWall && sp.Opts.DelayMS == 0 {
		return false
	}
	s, ref := &j.Steps[i], j.Ref(i)
	if !byWall && t.Since(VersionRerun) {
		// A delay starts once. After a retry the step waits for what is left of it.
		due = cmp.Or(s.delayDue, due)
		s.delayDue = due
		if due <= t.Now {
			return false
		}
	}
	if s.State != record.TaskScheduled { // as all steps of a job are that had to wait for its start time
		s.set(ref, record.TaskScheduled)
	}
	s.Due = due
	j.touch(i)
	if byWall {
		t.SetWallTimer(due, record.DutyStep, ref)
	} else {
		t.SetTimer(due, record.DutyStep, ref)
	}
	t.Spend(stepCost)
	return true
}

// delayAgain is delay for a step that starts with its job. Below VersionRerun a retry waits only
// for dates.
func (t *Tx) delayAgain(j *Job, i uint32) bool {
	if t.Since(VersionRerun) {
		// A step that was skipped a moment ago may have started this one's delay already.
		return j.delayed(i) && t.Get(j.delayKey(i)) != nil || t.delay(j, i)
	}
	return (t.anew(j) || j.Plan.Steps[i].Step.Until != nil) && t.delay(j, i)
}

// delayed reports whether a step of a job that has begun waits for its time.
func (j *Job) delayed(i uint32) bool {
	s, sp := &j.Steps[i], &j.Plan.Steps[i]
	return s.State == record.TaskScheduled && s.Due > 0 && (sp.Opts.DelayMS > 0 || sp.Step.Until != nil)
}

// delayKey is the timer of a step that is delayed.
func (j *Job) delayKey(i uint32) []byte {
	if j.Plan.Steps[i].Step.Until != nil {
		return record.KeyWallTimer(j.Steps[i].Due, record.DutyStep, j.Ref(i))
	}
	return record.KeyTimer(j.Steps[i].Due, record.DutyStep, j.Ref(i))
}

// dropDelay removes the timer of a step that is not to begin any more.
func (t *Tx) dropDelay(j *Job, i uint32) {
	if !j.delayed(i) {
		return
	}
	if key := j.delayKey(i); t.Get(key) != nil {
		t.dropTimer(key)
	}
}

// FireStep starts a step whose delay is over.
//
// Below VersionRerun a retry could leave the timer of a step that had already started. Such a timer
// does nothing. In an old log that holds only where the step could not be started again, which
// stopped the node; the other cases have to keep their effect.
func (t *Tx) FireStep(ref record.TaskRef) {
	j := t.Job(ref.Job)
	if j == nil || int(ref.Step) >= len(j.Steps) {
		return
	}
	state, waits := j.Steps[ref.Step].State, j.Plan.Steps[ref.Step].Step.Waits()
	switch {
	case t.Since(VersionRerun) && !j.delayed(ref.Step):
	case !waits && !record.LegalMove(state, record.TaskPending):
	case waits && j.State != record.JobPaused && state != record.TaskScheduled && state != record.TaskBlocked:
	default:
		t.activate(j, ref.Step)
	}
}
