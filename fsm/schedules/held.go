package schedules

import (
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/kernel"
	"github.com/fanfold/fanfold/fsm/record"
	"github.com/fanfold/fanfold/fsm/view"
)

// HoldingJob is the oldest unfinished job that blocks a schedule's runs under its overlap policy.
// It is shown to users because the cause is easy to miss: a job that keeps failing is unfinished
// too, and its next attempt may be days away.
type HoldingJob struct {
	Job     record.JobID
	SinceMS int64            // when the job was created
	State   record.TaskState // state of the task that best explains the delay
	Text    string           // a sentence that says what the job waits for
	UntilMS int64            // when that wait ends, in Unix ms; 0 if unknown
}

// runningJob returns the oldest job that a schedule counts as running, or the zero ID.
func (t Tx) runningJob(id ScheduleID) (job record.JobID) {
	prefix := keyRunning(id, record.JobID{})[:17]
	t.Head(prefix, 1, func(k, _ []byte) { _, job = parseRunning(k) })
	return job
}

// skipReason describes the job that caused a run to be skipped.
func (t Tx) skipReason(a *progress) string {
	if a.running == 0 && len(a.stopping) > 0 {
		return "a worker was still running job " + a.stopping[0].String()
	}
	if !t.Since(kernel.VersionScheduleBlocker) || a.running == 0 {
		return ""
	}
	id := t.runningJob(a.id)
	if t.Since(kernel.VersionSettled) && t.Job(id).State.Ended() {
		return "job " + id.String() + " was being compensated"
	}
	return "job " + id.String() + " had not ended"
}

// blockingJob returns the job that would block the schedule's next run, or nil.
func (v View) blockingJob(s *schedule, a *progress) *HoldingJob {
	if a.running == 0 || s.overlap == fsmpb.Overlap_OVERLAP_ALLOW || s.overlap == fsmpb.Overlap_OVERLAP_CANCEL_OLD {
		return nil
	}
	h := new(HoldingJob)
	prefix := keyRunning(a.id, record.JobID{})[:17]
	v.Disk.Scan(prefix, record.PrefixEnd(prefix), func(k, _ []byte) bool {
		_, h.Job = parseRunning(k)
		return false
	})
	j := kernel.ReadJob(v.Disk, h.Job)
	if j == nil {
		return nil
	}
	h.SinceMS = v.State.Shown(j.CreatedMS)
	if j.State.Ended() {
		h.State, h.Text = record.TaskWaiting, "it has ended and is being compensated"
	} else if e, err := view.Of(v.View).Explain(h.Job, "", nil); err == nil {
		h.State, h.Text, h.UntilMS = e.State, e.Reasons[0].Text, e.Reasons[0].UntilMS
	}
	return h
}
