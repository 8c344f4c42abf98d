package schedules

import (
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/kernel"
)

// The missed runs of fire-all are all due at once, so the overlap policy would drop all but one.
// Instead they take turns as the schedule's waiting run, and the tick timer stands still meanwhile.

// catchUpRecheckMS is when that timer fires again if no job's end has moved it.
const catchUpRecheckMS = 60_000

// catchUpWaits reports whether the next run must stay undecided until the waiting run has its job.
func (t Tx) catchUpWaits(s *schedule, a *agenda) bool {
	if a.waiting == 0 || s.overlap == fsmpb.Overlap_OVERLAP_ALLOW || !t.Since(kernel.VersionQueueRules) {
		return false
	}
	return a.waiting <= a.until || s.missed == fsmpb.Missed_MISSED_FIRE_ALL && s.newest(t.clock(s)) > a.next
}

// continueCatchUp resumes the tick timer after the waiting run at has got its job.
func (t Tx) continueCatchUp(s *schedule, a *agenda, at int64) {
	if a.next == 0 || !t.Since(kernel.VersionQueueRules) {
		return
	}
	if at == a.until && s.newest(t.clock(s)) == a.next {
		a.until = a.next // it fell due during the catch-up; catchUp extends this itself for several
	}
	t.arm(s, a)
}
