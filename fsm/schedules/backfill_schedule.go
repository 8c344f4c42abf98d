package schedules

import (
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/kernel"
)

const (
	backfillTicks = 1000
	backfillSteps = 50_000 // of the jobs that are made
)

// BackfillSchedule makes the jobs of past ticks, oldest first, whatever the pause and the overlap policy
// say. The job of a tick has the id that it always has: one that is there, because the tick was fired or
// backfilled before, is left alone. Proposed for Client.BackfillSchedule.
//
// It stops after 1,000 ticks, 50,000 steps of jobs, or when the entry's budget is used up; Answer.NextMS says where to go on. It stops, too,
// before a tick whose job is refused.
//
// Refusals: NOT_FOUND, INVALID, and what SubmitJob refuses, if it is the job of the first tick.
func (t Tx) BackfillSchedule(c *fsmpb.BackfillSchedule) kernel.Answer {
	s := t.schedule(c.Namespace, c.Name)
	switch {
	case s == nil:
		return unknownSchedule(c.Namespace, c.Name)
	case c.FromMs <= 0 || c.ToMs <= c.FromMs:
		return kernel.No(kernel.CodeInvalid, "a backfill needs a start and a later end, in Unix milliseconds")
	case c.ToMs > t.Wall:
		return kernel.No(kernel.CodeInvalid, "a backfill cannot end in the future: the time now is %d", t.Wall)
	}
	a, ans := t.agenda(s.id), kernel.Answer{}
	steps := 0
	from, to := s.unlabel(t.Clock(), c.FromMs), s.unlabel(t.Clock(), c.ToMs)
	for at := s.after(from - 1); at != 0 && at < to; at = s.after(at) {
		if n := ans.Made + ans.Present; n == backfillTicks || steps >= backfillSteps || n > 0 && t.Spent() {
			ans.NextMS = s.label(t.Clock(), at)
			break
		}
		made := t.makeJob(s, a, at, TickJob(s.namespace, s.name, at), TickBackfilled)
		switch {
		case made.Refusal != nil && ans.Made+ans.Present == 0:
			return made
		case made.Refusal != nil:
			ans.NextMS = s.label(t.Clock(), at)
			return ans
		case made.Existing:
			ans.Present++
		default:
			ans.Made++
			t.spareBackfill(a, made.Job)
			steps += len(t.Job(made.Job).Steps)
		}
	}
	return ans
}
