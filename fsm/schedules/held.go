package schedules

import (
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/kernel"
	"github.com/fanfold/fanfold/fsm/record"
	"github.com/fanfold/fanfold/fsm/view"
)

// A job of a schedule that has not ended holds back the ticks after it, unless the overlap policy says otherwise. A job
// that fails again and again has not ended either: its next attempt may be days away. So everybody who looks is told.

// HoldingJob is the oldest job that holds back the ticks of a schedule.
type HoldingJob struct {
	Job     record.JobID
	SinceMS int64            // when the job was made
	State   record.TaskState // of the task that says most about it
	Text    string           // what it waits for, a sentence
	UntilMS int64            // when that ends by itself, unix ms; 0 = not known
}

// runningJob is the oldest job of a schedule that has not ended, zero when there is none.
func (t Tx) runningJob(id ScheduleID) (job record.JobID) {
	prefix := keyRunning(id, record.JobID{})[:17]
	t.Head(prefix, 1, func(k, _ []byte) { _, job = parseRunning(k) })
	return job
}

// whoHeld names the job that a tick was left out for.
func (t Tx) whoHeld(a *agenda) string {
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

// holding finds the job that the next tick would not start beside; nil: there is none.
func (v View) holding(s *schedule, a *agenda) *HoldingJob {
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
