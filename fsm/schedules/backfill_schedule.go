package schedules

import (
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/kernel"
)

// Limits of one BackfillSchedule command.
const (
	backfillTicks = 1000
	backfillSteps = 50_000 // total steps of the jobs that it creates
)

// BackfillSchedule creates the jobs of past runs, oldest first, for Client.BackfillSchedule. It
// ignores the schedule's pause and overlap policy. A run's job ID is deterministic (TickJob), so a
// run whose job exists is skipped.
//
// It stops after 1,000 runs or 50,000 steps, when the entry's budget is spent, or before a run
// whose job is rejected. Answer.NextMS is then the time at which to continue.
//
// Refusals: NOT_FOUND, INVALID, and those of SubmitJob if the job of the first run is rejected.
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
	a, ans := t.progress(s.id), kernel.Answer{}
	steps := 0
	from, to := s.fromWall(t.Clock(), c.FromMs), s.fromWall(t.Clock(), c.ToMs)
	for at := s.after(from - 1); at != 0 && at < to; at = s.after(at) {
		if n := ans.Made + ans.Present; n == backfillTicks || steps >= backfillSteps || n > 0 && t.Spent() {
			ans.NextMS = s.toWall(t.Clock(), at)
			break
		}
		made := t.submitRun(s, a, at, TickJob(s.namespace, s.name, at), TickBackfilled)
		switch {
		case made.Refusal != nil && ans.Made+ans.Present == 0:
			return made
		case made.Refusal != nil:
			ans.NextMS = s.toWall(t.Clock(), at)
			return ans
		case made.Existing:
			ans.Present++
		default:
			ans.Made++
			t.markBackfill(a, made.Job)
			steps += len(t.Job(made.Job).Steps)
		}
	}
	return ans
}
