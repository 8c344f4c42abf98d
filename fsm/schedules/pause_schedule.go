package schedules

import (
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/kernel"
)

// PauseSchedule pauses or resumes a schedule, for Client.PauseSchedule and Client.ResumeSchedule.
// Runs that fall within the pause do not count as missed, and a run that is waiting for a running
// job is skipped. Pausing again replaces the note, and resuming a schedule that is not paused
// changes nothing.
//
// Refusals: NOT_FOUND.
func (t Tx) PauseSchedule(c *fsmpb.PauseSchedule) kernel.Answer {
	s := t.schedule(c.Namespace, c.Name)
	if s == nil {
		return unknownSchedule(c.Namespace, c.Name)
	}
	a := t.progress(s.id)
	switch {
	case !c.Resume:
		a.paused, a.note, a.next, a.catchUpUntil, a.dirty = true, kernel.Truncate(c.Note, noteMax), 0, 0, true
		t.disarm(a)
		t.dropWaiting(a)
	case a.paused:
		a.paused, a.note = false, ""
		t.restart(s, a)
	}
	return kernel.Answer{}
}
