package schedules

import (
	"slices"

	"github.com/fanfold/fanfold/fsm/kernel"
	"github.com/fanfold/fanfold/fsm/record"
)

// A job that was canceled or timed out still runs until its workers have let go of it, and the
// overlap policy treats it so. A waiting run polls, because a lease does not know its schedule.

// stopRecheckMS is how often a waiting run checks whether the workers have let go.
const stopRecheckMS = 50

// noteStopping remembers a settled job that a worker still runs.
func (t Tx) noteStopping(a *agenda, j *kernel.Job) {
	if j.State == record.JobSuccess || !t.Since(kernel.VersionQueueRules) {
		return
	}
	a.stopping = append(a.stopping, t.DrainingJobs(j.ID)...)
	a.stopping = a.stopping[max(0, len(a.stopping)-cancelMax):]
}

// busy reports whether a job of the schedule is unfinished, being compensated or still stopping.
func (t Tx) busy(a *agenda) bool {
	for len(a.stopping) > 0 && !t.Draining(a.stopping[0]) {
		a.stopping, a.dirty = slices.Delete(a.stopping, 0, 1), true
	}
	return a.running > 0 || len(a.stopping) > 0
}

// wait makes a run the one that waits for the schedule's jobs.
func (t Tx) wait(a *agenda, at int64) {
	a.waiting = at
	a.remember(tick{tick: at, at: t.Now, outcome: TickWaiting})
	t.releaseWaiting(a) // no job's end will, if they are only stopping
}
