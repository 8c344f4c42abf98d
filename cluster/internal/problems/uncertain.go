package problems

import (
	"fmt"

	"github.com/fanfold/fanfold/cluster/internal/humanize"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// uncertainEffects reports each workflow whose failed or canceled jobs list tasks as not
// compensated. It names the oldest job, whose list retention deletes first. It is never severe,
// because a correct program may return a clear rejection as a plain error.
func (f *Facts) uncertainEffects() (all []found) {
	counts := map[string]uint64{}
	for _, j := range f.uncertain {
		counts[j.Workflow]++
	}
	for _, oldest := range f.uncertain {
		n, isFirst := counts[oldest.Workflow]
		if !isFirst {
			continue
		}
		delete(counts, oldest.Workflow)
		jobs := humanize.Plural(n, "failed or canceled job")
		if f.moreUncertain {
			jobs = "at least " + jobs
		}
		p := &apiv1.Problem{
			Title:   "Workflow " + oldest.Workflow + " may have left effects that were not compensated",
			Job:     oldest.ID.String(),
			SinceMs: oldest.FinishedMS,
			Evidence: fmt.Sprintf("This affects %s. The oldest ended %s ago, and lists %s.",
				jobs, f.age(oldest.FinishedMS), oldest.Message),
			Advice: "Look up the listed keys in the other system before retention deletes the job, and then " +
				"purge it to see the next. The step option UndoUncertain compensates such tasks.",
			Command: f.command("job", "show", oldest.ID.String()),
		}
		all = append(all, found{p, oldest.Workflow})
	}
	return all
}
