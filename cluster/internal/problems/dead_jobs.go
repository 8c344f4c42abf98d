package problems

import (
	"fmt"

	"github.com/fanfold/fanfold/cluster/internal/humanize"
	"github.com/fanfold/fanfold/dag/wording"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// manyDead is the number of a workflow's dead jobs that is severe even if they died far apart.
const manyDead = 1000

// deadJobs reports each workflow that has dead jobs, for as long as it has them.
func (f *Facts) deadJobs() (all []found) {
	for _, w := range f.Dead {
		name := w.Newest.Workflow
		count := humanize.Plural(w.Jobs, "failed job")
		if f.MoreDead {
			count = "at least " + count
		}
		p := &apiv1.Problem{
			Severe: w.WorstHour >= manyFailures || w.TopLevel >= manyDead,
			Title:  "Workflow " + name + " has " + count, Job: w.Newest.ID.String(), SinceMs: w.FirstMS,
			Evidence: fmt.Sprintf("The latest error, %s ago: %s",
				f.age(w.Newest.FinishedMS), wording.Message(w.Newest.ErrorType, w.Newest.Message)),
			Advice:  "Retry or discard them by error, before their retention ends.",
			Command: f.command("dead", "groups", "--workflow", name),
		}
		if w.Children > 0 {
			p.Advice = "Retry a child job through its top-level job. If its parent has handled the failure, leave it."
		} else if w.OneError && !f.MoreDead { // or one retry would also repeat jobs that failed for another reason
			p.Advice = "Fix the cause and retry them before their retention ends, or discard them."
			p.Command = f.command("dead", "retry", "--workflow", name)
			if f.needsReview[name] {
				p.Advice = "A retry may repeat effects. Read the warnings of its dry run, then retry or discard them."
				p.Command = f.command("job", "retry", p.Job, "--dry-run")
				if f.HasBulk {
					p.Command = f.command("bulk", "retry", "--workflow", name, "--dry-run")
				}
			}
		}
		all = append(all, found{p, name})
	}
	return all
}
