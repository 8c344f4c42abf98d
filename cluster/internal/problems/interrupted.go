package problems

import (
	"fmt"
	"slices"

	"github.com/fanfold/fanfold/cluster/internal/humanize"
	"github.com/fanfold/fanfold/fsm"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// A task is a problem after minRestarts restarts in a row, and a severe one after severeRestarts.
// One rolling deploy can move it to a worker that is replaced next, but rarely that often.
const (
	minRestarts    = 3
	severeRestarts = 5
)

// interruptedTasks reports the tasks that keep outlasting the shutdown of their workers. That
// counts neither as an attempt nor as a crash, so nothing else would ever end it.
func (f *Facts) interruptedTasks() (all []found) {
	for _, r := range f.Census {
		t := r.MostRestarted
		if t.Times < minRestarts {
			continue
		}
		p := about(&apiv1.Problem{
			Severe: t.Times >= severeRestarts, Title: "Shutdowns keep interrupting task " + r.Task,
			Queue: r.Queue, Task: r.Task, SinceMs: t.FirstMS,
			Evidence: fmt.Sprintf("It has lost its work %d times in a row, most recently %s ago. It is %s.",
				t.Times, f.age(t.LastMS), describe(t.Subject)),
			Advice: "Let it finish before the next deploy. Then make it save checkpoints, " +
				"or raise the worker's drain timeout.",
			Command: f.command("job", "attempts", t.Job.String()),
		}, t.Subject)
		if i := slices.IndexFunc(f.Lost, func(w fsm.LostWorker) bool { return w.Interrupted.Job == p.Job }); i >= 0 {
			p.Worker = f.Lost[i].Name
			p.Evidence += fmt.Sprintf(" Worker %s ended after a grace period of %s.",
				p.Worker, humanize.Millis(f.Lost[i].GraceMS))
			p.Advice += " The grace period (stop_grace_period, terminationGracePeriodSeconds or TimeoutStopSec) " +
				"must exceed that timeout."
		} else { // the state does not say why a worker gave the task back
			p.Advice += " If no worker has shut down, look in their logs for a failed transfer."
		}
		all = append(all, found{p, r.Task})
	}
	return all
}
