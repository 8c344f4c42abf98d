package schedules

import "github.com/fanfold/fanfold/fsm/kernel"

// startNow is how far from the present a start may be that means "now", by the clock of whoever gives it.
const startNow = 60_000

// keepStart leaves the ticks of an interval where they are when its schedule is set again with a start of now. Programs do so whenever
// they begin; each time the ticks would begin anew, and one that is restarted more often than the schedule ticks would never see one.
func (t Tx) keepStart(s, old *schedule) {
	near := s.startMS > t.Wall-startNow && s.startMS < t.Wall+startNow
	if t.Since(kernel.VersionScheduleEdits) && near && old.startMS <= t.Wall && s.everyMS == old.everyMS && s.cron == old.cron {
		s.startMS = old.startMS
	}
}

// fireWaiting decides on the tick that waits for its jitter, before other times begin.
func (t Tx) fireWaiting(old *schedule, a *agenda) {
	if t.Since(kernel.VersionScheduleEdits) && !a.paused && a.next != 0 && a.next <= t.clock(old) && a.due > t.clock(old) {
		t.disarm(a)
		t.FireTick(a.id)
	}
}
