package dashboard

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

const eventsMax = 100 // the last ones

// event is something that has happened to a job.
type event struct {
	At   int64
	What string
	Step string // "": the job as a whole
	Who  string // worker, or person
}

// events tells the story of a job: its tasks by their attempts, and what people did. Items of maps have a page of their own.
func (d *dashboard) events(ctx context.Context, j *apiv1.JobStatus, rows []bar) []event {
	all := []event{{At: j.GetCreatedMs(), What: "created", Who: j.GetSchedule()}}
	for _, r := range rows {
		if r.Step.GetKind() != "task" {
			if r.Began != 0 {
				all = append(all, event{r.Began, "first item started", r.Name, ""})
			}
			continue
		}
		for _, a := range r.attempts {
			all = append(all, event{a.GetBeganMs(), fmt.Sprintf("attempt %d started", a.GetNumber()), r.Name, a.GetWorker()})
			if a.GetEndedMs() != 0 {
				what := "finished: " + a.GetState()
				if a.GetErrorMessage() != "" {
					what += ", " + a.GetErrorMessage()
				}
				all = append(all, event{a.GetEndedMs(), what, r.Name, a.GetWorker()})
			}
		}
	}
	done, err := call(ctx, d.api.ListAudit, &apiv1.ListAuditRequest{Namespace: j.GetNamespace(), Text: j.GetId(), SinceMs: j.GetCreatedMs(), PageSize: rowsMax, Consistency: stale})
	if err == nil { // else who looks may not see what others do
		for _, deed := range done.GetDeeds() {
			all = append(all, event{deed.GetAtMs(), deed.GetCall(), "", cmp.Or(deed.GetWho(), deed.GetCertificate(), deed.GetFrom())})
		}
	}
	if j.GetFinishedMs() != 0 {
		all = append(all, event{At: j.GetFinishedMs(), What: "finished: " + j.GetState()})
	}
	slices.SortStableFunc(all, func(a, b event) int { return cmp.Compare(a.At, b.At) })
	return all[max(0, len(all)-eventsMax):]
}
