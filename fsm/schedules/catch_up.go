package schedules

import (
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/kernel"
)

// With the policy FIRE_ALL, all missed runs are due at once, so the overlap policy would drop all
// but one. Instead they become the schedule's waiting run one after another, and the run timer is
// suspended in the meantime.

// catchUpRecheckMS is the delay after which a suspended run timer fires, unless the end of a job
// resumes it earlier.
const catchUpRecheckMS = 60_000

// catchUpWaits reports whether the next run must wait until the waiting run has started.
func (t Tx) catchUpWaits(s *schedule, a *progress) bool {
	if a.waiting == 0 || s.overlap == fsmpb.Overlap_OVERLAP_ALLOW || !t.Since(kernel.VersionQueueRules) {
		return false
	}
	return a.waiting <= a.catchUpUntil || s.missed == fsmpb.Missed_MISSED_FIRE_ALL && s.newest(t.clock(s)) > a.next
}

// continueCatchUp resumes the run timer after the waiting run, scheduled for time at, has started.
func (t Tx) continueCatchUp(s *schedule, a *progress, at int64) {
	if a.next == 0 || !t.Since(kernel.VersionQueueRules) {
		return
	}
	if at == a.catchUpUntil && s.newest(t.clock(s)) == a.next {
		a.catchUpUntil = a.next // one more run fell due during the catch-up; catchUp handles several
	}
	t.arm(s, a)
}
