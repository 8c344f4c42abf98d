package problems

import (
	"fmt"
	"time"

	"github.com/fanfold/fanfold/cluster/internal/humanize"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

const (
	// minInterruptions is how many shutdowns in a row must cut a task off before it is a problem.
	minInterruptions = 3
	// interruptionMatters is how long that problem is current. Deploys can be far apart.
	interruptionMatters = time.Hour
)

// interruptedTasks reports the tasks that keep outlasting the grace period of their workers. That
// counts neither as an attempt nor as a crash, so nothing else would ever end it.
func (f *Facts) interruptedTasks() (all []found) {
	seen := map[string]bool{}
	for _, w := range f.Lost {
		t := w.Interrupted
		if w.Interruptions < minInterruptions || seen[t.Task] {
			continue
		}
		seen[t.Task] = true
		p := &apiv1.Problem{
			Title: "Shutdowns keep interrupting task " + t.Task, Task: t.Task, Worker: w.Name, Job: t.Job, Step: t.Step, SinceMs: w.WallMS,
			Evidence: fmt.Sprintf("It was cut off %d times in a row in job %s, most recently %s ago, when worker %s ended after a grace period of %s.",
				w.Interruptions, t.Job, f.age(w.WallMS), w.Name, humanize.Millis(w.GraceMS)),
			Advice: "Raise the grace period (stop_grace_period, terminationGracePeriodSeconds or TimeoutStopSec) above the worker's drain timeout, " +
				"and let the task save checkpoints and stop when it is told to.",
			Command: f.command("job", "attempts", t.Job),
		}
		if t.Item {
			p.Shard = &t.Shard
		}
		if f.lasts(w.WallMS, interruptionMatters) {
			p.Advice, p.EndedMs = "", w.WallMS
		}
		all = append(all, found{p, t.Task})
	}
	return all
}
