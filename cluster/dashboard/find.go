package dashboard

import (
	"context"
	"time"

	"github.com/oklog/ulid/v2"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

const (
	findPage = 500 // jobs that are asked for at a time
	findFor  = 100 * time.Millisecond
)

// found is a page of jobs.
type found struct {
	Jobs     []*apiv1.JobStatus
	Next     string // where the next page begins; "": there is none
	Searched uint64 // jobs
}

// Back is when the oldest jobs were made that a search came to, if it did not come to the end; 0: it came there.
func (f found) Back() int64 {
	id, err := ulid.ParseStrict(f.Next)
	if err != nil {
		return 0
	}
	return int64(id.Time())
}

// find lists the first jobs after a place ("": the newest).
func (d *dashboard) find(ctx context.Context, f filter, after string, most int, patience time.Duration) (found, error) {
	times, err := f.times()
	if err != nil {
		return found{}, err
	}
	q := &apiv1.ListJobsRequest{
		Namespace: f.Namespace, State: f.State, Workflow: f.Workflow, Text: f.Text, PartOf: f.Part, PageToken: after, Consistency: stale,
		Queue: f.Queue, Task: f.Task, Partition: f.Partition, Time: times, WithErrors: f.Errors, WithInput: most <= rowsMax,
	}
	var all found
	for end := time.Now().Add(patience); ; {
		q.PageSize = uint32(min(most-len(all.Jobs), findPage))
		res, err := call(ctx, d.api.ListJobs, q)
		if err != nil {
			return all, err
		}
		all.Jobs = append(all.Jobs, res.GetJobs()...)
		all.Searched += res.GetSearched()
		all.Next = res.GetNextPageToken()
		if q.PageToken = all.Next; all.Next == "" || len(all.Jobs) == most || time.Now().After(end) {
			return all, nil
		}
	}
}
