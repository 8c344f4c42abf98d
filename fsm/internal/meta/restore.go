package meta

// A restored cluster must not act before its operator has looked at it: it may be a drill, and its
// timers are as overdue as the backup is old. So a restore stores a pause in the state.
//
// The pause has no version gate, and so fits a backup of any version. No log entry can begin it, and
// no earlier release has stored it, so every old entry does what it did.
//
// The clocks keep running, and the pause counts as downtime. Stopping them would not stop the timers
// that are already due, and would backdate what the operator does meanwhile.

// RestorePhase says how far a restored cluster has returned to normal. The values are stored.
type RestorePhase uint8

const (
	NotRestored RestorePhase = iota
	// RestorePaused fires no timer and dispatches no task, until the command ResumeCluster.
	RestorePaused
	// RestoreResumed is like RestorePaused, until an entry advances the clock. A node that was resumed
	// while it was stopped, or that waits for the end of an upgrade, would otherwise use up the hold.
	RestoreResumed
	// RestoreCatchingUp fires the overdue timers, and still dispatches nothing. A job that has timed
	// out, or whose parent was canceled during the pause, must not run while its timer waits in line.
	RestoreCatchingUp
	// RestoreHolding is normal operation, except that retention keeps the restored jobs.
	RestoreHolding
)

// restoreHoldMS is how long retention waits after a restored cluster has resumed.
const restoreHoldMS = 24 * 60 * 60 * 1000

// Restore is the part of State that a restore sets.
type Restore struct {
	Phase RestorePhase
	// SinceMS is the elapsed time of the backup's last entry, and from RestoreCatchingUp on, that at
	// which the cluster resumed.
	SinceMS int64
}

// StopsTimers reports whether no timer may fire.
func (r Restore) StopsTimers() bool { return r.Phase == RestorePaused || r.Phase == RestoreResumed }

// DispatchStopped reports whether no task may be dispatched, for lack of disk space or after a restore.
func (s *State) DispatchStopped() bool {
	return s.DiskPaused() || s.Restore.StopsTimers() || s.Restore.Phase == RestoreCatchingUp
}

// AdvanceRestore ends the phases that end with time. beforeMS is NowMS as of the previous entry.
func (s *State) AdvanceRestore(beforeMS int64) {
	switch r := &s.Restore; {
	case r.Phase == RestoreResumed && s.NowMS > beforeMS:
		*r = Restore{Phase: RestoreCatchingUp, SinceMS: s.NowMS}
	case r.Phase == RestoreHolding && s.NowMS >= r.SinceMS+restoreHoldMS:
		*r = Restore{}
	}
}

// HeldUntil returns until when retention must keep a job or batch that ended at the given time, or
// 0. What ends after the cluster has resumed is not held, or a busy cluster would fill its disks.
func (s *State) HeldUntil(endedMS int64) int64 {
	r := s.Restore
	resumed := r.Phase == RestoreCatchingUp || r.Phase == RestoreHolding
	until := r.SinceMS + restoreHoldMS
	if !resumed || endedMS > r.SinceMS || until <= s.NowMS || s.DiskPaused() {
		return 0
	}
	return until
}
