package manage

import (
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/lease"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
	"github.com/fanfold/fanfold/fsm/internal/txn"
	"github.com/fanfold/fanfold/fsm/internal/workflow"
)

// PauseJob pauses a job, now or before one of its steps, or resumes it. Resuming a job that is not
// paused cancels its requests to pause before steps. It implements Pause, PauseBefore and Resume of
// sdk.Client.
//
// Refusals: NOT_FOUND (the job or the step), CONFLICT (the job has ended, or the step has started),
// INVALID.
//
// If repeated: it returns the job's state. Pausing a paused job changes nothing.
func PauseJob(t *txn.Tx, c *fsmpb.PauseJob) txn.Answer {
	j, r := findJob(t, c.Job, meta.VersionManageJobs, "pausing a job needs")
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

// RefuseBreakpoint rejects the bulk resume of a job that has paused at a breakpoint. No bulk operation
// sets one, so somebody else wants to look at the job first. The operation stores the text.
func RefuseBreakpoint(r job.Reader, j *job.Job) *refusal.Refusal {
	if j.State != record.JobPaused {
		return nil
	}
	at := j.HaltOf(r).At
	if at == "" {
		return nil
	}
	return refusal.New(refusal.CodeConflict,
		"job %s has paused at a breakpoint before step %s: resume it by its ID, or add --force", j.ID, at)
}

// pauseBefore arranges for a job to pause before the step c.Before starts. If that step is already
// queued but has never been leased, the job pauses at once.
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

// resume resumes a paused job. Its tasks return to their positions in their lanes, its timeout
// continues, and the wait timeouts and steps that the pause has postponed take effect.
func resume(t *txn.Tx, j *job.Job) {
	h := j.HaltOf(t)
	j.State, j.Dirty = record.JobRunning, true
	if j.DeadlineMS < 0 {
		j.DeadlineMS = workflow.TimeoutStart(t, j) - j.DeadlineMS
		t.SetTimer(j.DeadlineMS, record.TimerJobTimeout, record.TaskRef{Job: j.ID})
	}
	if len(h.Before) > 0 {
		workflow.SetPauseState(t, j, &job.PauseState{Before: h.Before, Reason: h.Reason})
	} else {
		workflow.DropPauseState(t, j)
	}
	lease.EnqueueJob(t, j)
	if j.Left == 0 { // the job was about to continue as new
		t.DeferToNextEntry(j)
	}
	for _, i := range h.TimedOutWaits {
		if s := &j.Steps[i]; s.State == record.TaskWaiting && s.Due == 0 {
			s.Due = t.Now
			j.Touch(i)
			t.SetTimer(s.Due, record.TimerSignalTimeout, j.Ref(i))
		}
	}
	if j.Plan.Graph.Parental() && t.Since(meta.VersionFamily) { // children may have ended meanwhile
		for i := range j.Steps {
			if s := j.Plan.Steps[i].Step; j.Steps[i].State == record.TaskWaiting && (s.Child() || s.Function()) {
				workflow.AdvanceChildren(t, j.Ref(uint32(i)))
			}
		}
	}
	for _, i := range h.DeferredChildren {
		if s := j.Steps[i].State; !j.State.Ended() && (s == record.TaskBlocked || s == record.TaskScheduled) {
			if t.Since(meta.VersionFamily) && j.LostRace(i) { // it has lost a race meanwhile
				workflow.SkipIfNotNeeded(t, j, i)
				continue
			}
			workflow.Activate(t, j, i)
		}
	}
}
