package dashboard

import (
	"context"
	"net/url"
	"slices"
	"time"

	"github.com/oklog/ulid/v2"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// jobStates are the tabs of the jobs page. Rare ones appear only when they have jobs.
var jobStates = []struct {
	state, title string
	rare         bool
}{
	{"RUNNING", "Running", true}, {"PENDING", "Pending", false}, {"THROTTLED", "Throttled", false}, {"STARTED", "Started", false}, {"RETRY", "Retry", false},
	{"SCHEDULED", "Scheduled", false}, {"WAITING", "Waiting", false}, {"PAUSED", "Paused", true}, {"COMPENSATING", "Compensating", true},
	{"SUCCESS", "Succeeded", false}, {"FAILURE", "Failed", false}, {"CANCELED", "Canceled", false},
}

// countsView is a row of links to the jobs of a filter, by state.
type countsView struct {
	Tabs    []tab
	Counted bool // see filter.countable
	Partial bool
	Groups  []*apiv1.JobCounts
	total   *apiv1.JobCounts
}

// counts counts the jobs of a filter by state, and in groups unless by is "".
func (d *dashboard) counts(ctx context.Context, f filter, by string) (*countsView, error) {
	v := &countsView{Counted: f.countable()}
	if v.Counted {
		times, err := f.times()
		if err != nil {
			return nil, err
		}
		res, err := call(ctx, d.api.CountJobs, &apiv1.CountJobsRequest{
			Namespace: f.Namespace, Workflow: f.Workflow, Queue: f.Queue, Task: f.Task, Partition: f.Partition, Time: times, WithErrors: f.Errors,
			GroupBy: by, Consistency: stale,
		})
		if err != nil {
			return nil, err
		}
		v.total, v.Groups, v.Partial = res.GetTotal(), res.GetGroups(), res.GetPartial()
	}
	v.Tabs = []tab{{Title: "All", Href: f.Address("jobs", "state", ""), Count: v.total.GetJobs(), Here: f.State == ""}}
	for _, s := range jobStates {
		t := tab{Title: s.title, Href: f.Address("jobs", "state", s.state), Count: v.total.GetStates()[s.state], Here: f.State == s.state}
		// RUNNING is the sum of several tabs.
		if t.Here || !s.rare || s.state != "RUNNING" && (t.Count > 0 || !v.Counted) {
			v.Tabs = append(v.Tabs, t)
		}
	}
	return v, nil
}

type jobsView struct {
	filter
	jobList
	Counts   *countsView
	Bulks    []string // actions that apply to all jobs of the filter
	Selected []string // actions that apply to some job on this page
}

func (d *dashboard) jobs(ctx context.Context, q url.Values, state *pageState) (any, error) {
	began := time.Now()
	v := &jobsView{filter: filterOf(q)}
	var err error
	if v.jobList, err = d.find(ctx, v.filter, q.Get("after"), maxRows, listTimeout); err != nil {
		return nil, err
	}
	if v.Counts, err = d.counts(ctx, v.filter, ""); err != nil {
		return nil, err
	}
	for _, do := range bulkOrder {
		if len(v.Jobs) > 0 && bulks[do].offeredFor(v.filter) {
			v.Bulks = append(v.Bulks, do)
		}
		if bulks[do].each != nil && slices.ContainsFunc(v.Jobs, bulks[do].appliesTo) {
			v.Selected = append(v.Selected, do)
		}
	}
	state.recordCost(time.Since(began))
	return v, nil
}

// lastError is the error that ended a job, or else that of a failed attempt.
func lastError(j *apiv1.JobStatus) string {
	if text := j.GetError().GetMessage(); text != "" {
		return text
	}
	if text := j.GetActivity().GetLastError(); text != "" {
		return text
	}
	for _, s := range j.GetSteps() {
		if text := s.GetError().GetMessage(); text != "" {
			return text
		}
	}
	return ""
}

// attempt returns a job's current attempt or, for a finished job, the most attempts that any step
// took.
func attempt(j *apiv1.JobStatus) (n uint32) {
	if j.GetActivity() != nil {
		return j.GetActivity().GetAttempt()
	}
	for _, s := range j.GetSteps() {
		n = max(n, s.GetAttempts())
	}
	return n
}

type retriesView struct {
	*apiv1.ListRetriesResponse
	filter
}

func (d *dashboard) retryGroups(ctx context.Context, f filter) (*retriesView, error) {
	res, err := call(ctx, d.api.ListRetries, &apiv1.ListRetriesRequest{
		Namespace: f.Namespace, Queue: f.Queue, Task: f.Task, Consistency: stale,
	})
	return &retriesView{res, f}, err
}

func (d *dashboard) retries(ctx context.Context, q url.Values, state *pageState) (any, error) {
	defer state.timed()()
	return d.retryGroups(ctx, filterOf(q))
}

const (
	listPageSize = 500 // jobs per API call
	listTimeout  = 100 * time.Millisecond
)

// jobList is a page of jobs.
type jobList struct {
	Jobs     []*apiv1.JobStatus
	Next     string // token of the next page; "" if there is none
	Searched uint64 // number of jobs examined
}

// Back returns the creation time of the oldest job that an unfinished search reached, or 0 if the
// search is complete.
func (f jobList) Back() int64 {
	id, err := ulid.ParseStrict(f.Next)
	if err != nil {
		return 0
	}
	return int64(id.Time())
}

// find lists up to limit jobs after a page token ("" starts at the newest). It returns a partial
// list after timeout.
func (d *dashboard) find(ctx context.Context, f filter, after string, limit int, timeout time.Duration) (jobList, error) {
	q, err := f.request()
	if err != nil {
		return jobList{}, err
	}
	q.PageToken = after
	q.Consistency = stale
	q.WithInput = limit <= maxRows
	var all jobList
	for end := time.Now().Add(timeout); ; {
		q.PageSize = uint32(min(limit-len(all.Jobs), listPageSize))
		res, err := call(ctx, d.api.ListJobs, q)
		if err != nil {
			return all, err
		}
		all.Jobs = append(all.Jobs, res.GetJobs()...)
		all.Searched += res.GetSearched()
		all.Next = res.GetNextPageToken()
		q.PageToken = all.Next
		if all.Next == "" || len(all.Jobs) == limit || time.Now().After(end) {
			return all, nil
		}
	}
}

func (d *dashboard) versions(ctx context.Context, q url.Values, state *pageState) (any, error) {
	began := time.Now()
	res, err := call(ctx, d.api.ListVersions, &apiv1.ListVersionsRequest{Namespace: q.Get("namespace"), Workflow: q.Get("workflow"), Consistency: stale})
	state.recordCost(time.Since(began))
	return res, err
}
