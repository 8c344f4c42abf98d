package schedules

import (
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/kernel"
	"github.com/fanfold/fanfold/fsm/record"
)

// TriggerSchedule starts a job of a schedule immediately, for Client.TriggerSchedule. It ignores
// the schedule's times, pause and overlap policy. The job counts as one of the schedule's, so the
// overlap policy applies to later runs while it is running. Repeating the command with the same job
// ID returns Existing and changes nothing.
//
// Refusals: NOT_FOUND, INVALID, CONFLICT (the ID belongs to an unrelated job), and those of
// SubmitJob.
func (t Tx) TriggerSchedule(c *fsmpb.TriggerSchedule) kernel.Answer {
	s := t.schedule(c.Namespace, c.Name)
	if s == nil {
		return unknownSchedule(c.Namespace, c.Name)
	}
	id, ok := record.JobIDOf(c.Job)
	switch {
	case !ok:
		return kernel.No(kernel.CodeInvalid, "a job id has 16 bytes that are not all zero (a ULID)")
	case c.TickMs < 0 || c.TickMs > timeMaxMS:
		return kernel.No(kernel.CodeInvalid, "the run time must be in Unix milliseconds, up to the year 9999")
	}
	if j := t.Job(id); j != nil {
		if j.Namespace != s.namespace || j.Opts.GetSchedule() != s.name {
			return kernel.No(kernel.CodeConflict, "job %s already exists and does not belong to this schedule: choose a new id", id)
		}
		return kernel.Answer{Job: id, Existing: true, State: j.State}
	}
	at := s.fromWall(t.Clock(), c.TickMs)
	if at == 0 {
		at = t.clock(s)
	}
	return t.submitRun(s, t.progress(s.id), at, id, TickTriggered)
}
