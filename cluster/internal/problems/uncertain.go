package problems

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/fanfold/fanfold/cluster/internal/humanize"
	"github.com/fanfold/fanfold/fsm"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// maxUncertainNamed limits the jobs that the evidence of a problem names.
const maxUncertainNamed = 10

// uncertainEffects reports each workflow whose failed or canceled jobs list tasks as not
// compensated. It is never severe, because a correct program may return a clear rejection as a plain
// error.
func (f *Facts) uncertainEffects() (all []found) {
	byWorkflow := map[string][]fsm.DeadView{}
	for _, j := range f.uncertain {
		byWorkflow[j.Workflow] = append(byWorkflow[j.Workflow], j)
	}
	for _, name := range slices.Sorted(maps.Keys(byWorkflow)) {
		all = append(all, found{f.uncertainWorkflow(byWorkflow[name]), name})
	}
	if f.moreUncertain {
		all = append(all, found{&apiv1.Problem{
			Title:    "More jobs may have left effects that were not compensated",
			Evidence: "There are too many to examine. The newer ones, also of other workflows, are not counted.",
			Command:  f.command("dead", "groups"),
		}, "others"})
	}
	return all
}

// uncertainWorkflow names the oldest jobs of a workflow.
func (f *Facts) uncertainWorkflow(jobs []fsm.DeadView) *apiv1.Problem {
	oldest := jobs[0]
	evidence := fmt.Sprintf("This affects %s. The oldest ended %s ago, and lists %s.",
		humanize.Plural(uint64(len(jobs)), "failed or canceled job"), f.age(oldest.FinishedMS), oldest.Message)
	var next []string
	for _, j := range jobs[1:min(len(jobs), maxUncertainNamed)] {
		next = append(next, j.ID.String())
	}
	if len(next) > 0 {
		evidence += " Next: " + strings.Join(next, ", ") + "."
	}
	return &apiv1.Problem{
		Title:    "Workflow " + oldest.Workflow + " may have left effects that were not compensated",
		Job:      oldest.ID.String(),
		SinceMs:  oldest.FinishedMS,
		Evidence: evidence,
		Advice: "Look up the listed keys in the other system, and settle their effects. Then purge the job, " +
			"which retention keeps until then.",
		Command: f.command("job", "show", oldest.ID.String()),
	}
}
