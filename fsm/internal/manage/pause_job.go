package manage

import (
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/lease"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
	"github.com/fanfold/fanfold/fsm/internal/txn"
	"github.com/fanfold/fanfold/fsm/internal/workflow"
	"github.com/fanfold/fanfold/fsm/record"
)

// PauseJob pauses a job, now or before a step of it, or lets it go on. Proposed for Client.Pause, Hold and Resume.
//
// Refusals: NOT_FOUND (the job, or the step), CONFLICT (it has ended, or the step has begun), INVALID.
// Again: answers the job's state and changes nothing. To resume a job that is not paused takes back before which steps it was to be.
func PauseJob(t *txn.Tx, c *fsmpb.PauseJob) txn.Answer {
	j, r := findJob(t, c.Job, meta.VersionSteer, "pausing a job needs")
	switch {
	case r != nil:
		return txn.Answer{Refusal: r}
	case j.State.Ended():
		return txn.Reject(refusal.CodeConflict, "job %s has ended as %s: there is nothing to pause or resume", j.ID, j.State)
	case c.Resume && c.Before != "":
		return txn.Reject(refusal.CodeInvalid, "a job can only be resumed as a whole: omit the step")
	}
	switch {
	case c.Resume && j.State == record.JobPaused:
		resume(t, j)
	case c.Resume:
		workflow.DropPauseState(t, j)
	case c.Before != "":
		if r := pauseBefore(t, j, c); r != nil {
			return txn.Answer{Refusal: r}
		}
	case j.State != record.JobPaused:
		workflow.Pause(t, j, c.Reason, "")
	}
	t.MarkChanged(j)
	return txn.Answer{Job: j.ID, State: j.State}
}

func pauseBefore(t *txn.Tx, j *job.Job, c *fsmpb.PauseJob) *refusal.Refusal {
	i, r := findStep(j, c.Before)
	if r != nil {
		return r
	}
	switch s := &j.Steps[i]; s.State {
	case record.TaskBlocked, record.TaskScheduled:
		h := j.HaltOf(t)
		if h == nil {
			h = new(job.PauseState)
		}
		h.Before = workflow.InsertStep(h.Before, i)
		if j.State != record.JobPaused {
			h.Reason = refusal.Truncate(c.Reason, 1024)
		}
		workflow.SetPauseState(t, j, h)
		return nil
	case record.TaskPending:
		if s.Fence == (record.Fence{}) && groupIsNew(t, j, i) {
			if j.State != record.JobPaused {
				workflow.Pause(t, j, c.Reason, c.Before)
			}
			return nil
		}
	}
	return refusal.New(refusal.CodeConflict, "step %s of job %s has already started: `fanfold job pause` stops the job before its next steps", c.Before, j.ID)
}

// resume puts them back, in the places that they had.
func resume(t *txn.Tx, j *job.Job) {
	h := j.HaltOf(t)
	j.State, j.Dirty = record.JobRunning, true
	if j.DeadlineMS < 0 {
		j.DeadlineMS = workflow.ClockStart(t, j) - j.DeadlineMS
		t.SetTimer(j.DeadlineMS, record.DutyJobLimit, record.TaskRef{Job: j.ID})
	}
	if len(h.Before) > 0 {
		workflow.SetPauseState(t, j, &job.PauseState{Before: h.Before, Reason: h.Reason})
	} else {
		workflow.DropPauseState(t, j)
	}
	lease.EnqueueJob(t, j)
	if j.Left == 0 { // it was about to start itself anew
		t.DeferToNextEntry(j)
	}
	for _, i := range h.Late {
		if s := &j.Steps[i]; s.State == record.TaskWaiting && s.Due == 0 {
			s.Due = t.Now
			j.Touch(i)
			t.SetTimer(s.Due, record.DutyLate, j.Ref(i))
		}
	}
	if j.Plan.Graph.Parental() && t.Since(meta.VersionFamily) { // children may have ended meanwhile
		for i := range j.Steps {
			if j.Steps[i].State == record.TaskWaiting && j.Plan.Steps[i].Step.Child() {
				workflow.AdvanceChildren(t, j.Ref(uint32(i)))
			}
		}
	}
	for _, i := range h.Begin {
		if s := j.Steps[i].State; !j.State.Ended() && (s == record.TaskBlocked || s == record.TaskScheduled) {
			if t.Since(meta.VersionFamily) && j.LostRace(i) { // it has lost a race meanwhile
				workflow.SkipIfNotNeeded(t, j, i)
				continue
			}
			workflow.Activate(t, j, i)
		}
	}
}
