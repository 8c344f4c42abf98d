package schedules

import (
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/kernel"
	"github.com/fanfold/fanfold/fsm/record"
)

// TriggerSchedule makes a job of a schedule at once. It asks neither for the times nor for a pause nor for
// the overlap policy: a person wants it. The job counts as one of the schedule's, so that a tick under SKIP
// is left out while it runs. Proposed for Client.TriggerSchedule.
//
// Refusals: NOT_FOUND, INVALID, CONFLICT (the id is another job's), and what SubmitJob refuses.
// Again: the same job id answers Existing and changes nothing.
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
	at := s.unlabel(t.Clock(), c.TickMs)
	if at == 0 {
		at = t.clock(s)
	}
	return t.makeJob(s, t.agenda(s.id), at, id, TickTriggered)
}
