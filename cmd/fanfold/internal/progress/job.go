package progress

import (
	"fmt"
	"strings"

	"github.com/fanfold/fanfold/sdk/api/v1"
)

// OfJob returns one bar for each step of a job, labeled with prefix and the step's name.
func OfJob(prefix string, job *apiv1.JobStatus) []Bar {
	var bars []Bar
	for _, step := range job.GetSteps() {
		bar := Bar{
			Label: prefix + step.GetName(), State: step.GetState(), Done: step.GetSucceeded(), Total: step.GetTotal(),
		}
		var notes []string
		if running := step.GetProgress().GetStep(); running != nil {
			notes = append(notes, running.GetName())
		}
		if p := step.GetProgress(); p.GetDone()+p.GetTotal() > 0 || p.GetNote() != "" {
			notes = append(notes, strings.TrimSpace(fmt.Sprintf("%d/%d %s", p.GetDone(), p.GetTotal(), p.GetNote())))
		}
		if step.GetRetrying() > 0 {
			notes = append(notes, fmt.Sprintf("%d waiting to retry", step.GetRetrying()))
		}
		if step.GetDead() > 0 {
			notes = append(notes, fmt.Sprintf("%d dead", step.GetDead()))
		}
		bar.Note = strings.Join(notes, ", ")
		bars = append(bars, bar)
	}
	return bars
}
