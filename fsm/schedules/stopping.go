package schedules

import (
	"slices"

	"github.com/fanfold/fanfold/fsm/kernel"
	"github.com/fanfold/fanfold/fsm/record"
)

// A job that was canceled or timed out keeps running until its workers release their leases, and
// the overlap policy treats it as running until then. A waiting run has to poll for that, because a
// lease does not refer to its schedule.

// stopRecheckMS is the interval of that polling.
const stopRecheckMS = 50

// noteStopping records a job that has ended and needs no more compensation, but that a worker is
// still running.
func (t Tx) noteStopping(a *progress, j *kernel.Job) {
	if j.State == record.JobSuccess || !t.Since(kernel.VersionQueueRules) {
		return
	}
	a.stopping = append(a.stopping, t.DrainingJobs(j.ID)...)
	a.stopping = a.stopping[max(0, len(a.stopping)-cancelMax):]
}

// busy reports whether a job of the schedule is unfinished, being compensated or still stopping.
func (t Tx) busy(a *progress) bool {
	for len(a.stopping) > 0 && !t.Draining(a.stopping[0]) {
		a.stopping, a.dirty = slices.Delete(a.stopping, 0, 1), true
	}
	return a.running > 0 || len(a.stopping) > 0
}

// wait makes the run at time at the schedule's waiting run.
func (t Tx) wait(a *progress, at int64) {
	a.waiting = at
	a.addRecent(tick{tick: at, at: t.Now, outcome: TickWaiting})
	t.releaseWaiting(a) // if the jobs have ended and are only stopping, nothing else would wake it
}
