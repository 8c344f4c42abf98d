package problems

import (
	"fmt"

	"github.com/fanfold/fanfold/cluster/internal/humanize"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// heldFunctions names each durable function whose code does not fit the journals of some jobs.
func (f *Facts) heldFunctions() (all []found) {
	for _, h := range f.Held {
		if h.Namespace != f.Namespace {
			continue
		}
		all = append(all, found{&apiv1.Problem{
			Severe: true, Title: "Function " + h.Task + " has held jobs", Task: h.Task, Job: h.Job.String(), SinceMs: h.SinceMS,
			Evidence: fmt.Sprintf("Held jobs: %s. The oldest is at entry %d: %s.", humanize.Count(uint64(h.Jobs)), h.Entry, h.Reason),
			Advice: "Roll back the deploy, or deploy code that fits. The jobs then continue by themselves. " +
				"If that code will not return, the explanation of each job says whether to rewind or cancel it.",
			Command: f.command("explain", h.Job.String()),
		}, h.Task})
	}
	return all
}
