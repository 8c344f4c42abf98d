package schedules

import "github.com/fanfold/fanfold/fsm/kernel"

// nowToleranceMS is how far a start time may be from the present and still be taken to mean "now".
// It allows for the caller's clock skew.
const nowToleranceMS = 60_000

// keepStart preserves the phase of an interval schedule that is set again with a start time of
// "now". Applications do that on every startup. Without this, an application that restarts more
// often than the interval would never get a run.
func (t Tx) keepStart(s, old *schedule) {
	near := s.startMS > t.Wall-nowToleranceMS && s.startMS < t.Wall+nowToleranceMS
	if t.Since(kernel.VersionScheduleEdits) && near && old.startMS <= t.Wall && s.everyMS == old.everyMS && s.cron == old.cron {
		s.startMS = old.startMS
	}
}

// fireJittered fires a run whose time has come but that is still delayed by jitter, before the
// schedule's times are changed.
func (t Tx) fireJittered(old *schedule, a *progress) {
	if t.Since(kernel.VersionScheduleEdits) && !a.paused && a.next != 0 && a.next <= t.clock(old) && a.due > t.clock(old) {
		t.disarm(a)
		t.FireTick(a.id)
	}
}
