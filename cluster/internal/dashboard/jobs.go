package dashboard

import (
	"cmp"
	"context"
	"net/url"
	"slices"
	"time"

	"connectrpc.com/connect"
	"github.com/oklog/ulid/v2"
	"google.golang.org/protobuf/proto"

	"github.com/fanfold/fanfold/cluster/internal/humanize"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// jobStates are the tabs of the jobs page. The rareStates appear only when they have jobs.
var (
	jobStates = []string{
		"RUNNING", "PENDING", "THROTTLED", "STARTED", "RETRY", "SCHEDULED", "WAITING", "PAUSED", "COMPENSATING",
		"SUCCESS", "FAILURE", "CANCELED",
	}
	rareStates = []string{"RUNNING", "PAUSED", "COMPENSATING"}
)

// countsView is a row of links to the jobs of a filter, by state.
type countsView struct {
	Tabs               []tab
	Counted            bool // see filter.countable
	Partial            bool
	OnlySuccessPartial bool // no other jobs are missing
	Groups             []*apiv1.JobCounts
	total              *apiv1.JobCounts
}

// AtLeast reports whether a tab's count may be too low.
func (v *countsView) AtLeast(t tab) bool {
	hasSuccessful := t.Title == "All" || t.Title == humanize.State("SUCCESS") || t.Title == humanize.State("COMPENSATING")
	return v.Partial && (hasSuccessful || v.lacksUnfinished())
}

// Failed returns the tab of failed jobs.
func (v *countsView) Failed() tab {
	return v.Tabs[slices.IndexFunc(v.Tabs, func(t tab) bool { return t.Title == humanize.State("FAILURE") })]
}

// lacksUnfinished reports whether even the counts of unfinished jobs may be too low.
func (v *countsView) lacksUnfinished() bool { return v.Partial && !v.OnlySuccessPartial }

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
			GroupBy: by, Consistency: stale, UnsuccessfulFirst: true,
		})
		if err != nil {
			return nil, err
		}
		v.total, v.Groups, v.Partial = res.GetTotal(), res.GetGroups(), res.GetPartial()
		v.OnlySuccessPartial = res.GetOnlySuccessPartial()
	}
	v.Tabs = []tab{{Title: "All", Href: f.Address("jobs", "state", ""), Count: v.total.GetJobs(), Here: f.State == ""}}
	for _, s := range jobStates {
		t := tab{
			Title: humanize.State(s), Href: f.Address("jobs", "state", s), Count: v.total.GetStates()[s],
			Here: f.State == s,
		}
		// RUNNING is the sum of several tabs.
		if t.Here || !slices.Contains(rareStates, s) || (s != "RUNNING" && (t.Count > 0 || !v.Counted)) {
			v.Tabs = append(v.Tabs, t)
		}
	}
	return v, nil
}

type jobsView struct {
	filter
	jobList
	Box      searchBox
	Rows     []jobRow
	Search   *unfinishedSearch // nil for a text search, which has its own summary
	Counts   *countsView
	Bulks    []string // actions that apply to all jobs of the filter
	Selected []string // actions that apply to some job on this page
}

func (d *dashboard) jobs(ctx context.Context, q url.Values, state *pageState) (any, error) {
	began := time.Now()
	v := &jobsView{filter: filterOf(q)}
	v.Box = boxOf(v.filter)
	var err error
	if v.Box.ReadsInputs {
		v.jobList, err = d.searchInputs(ctx, v.filter, q.Get("after"))
	} else {
		v.jobList, err = d.find(ctx, v.filter, q.Get("after"), maxRows, listTimeout)
	}
	if v.Query != "" && connect.CodeOf(err) == connect.CodeInvalidArgument {
		v.Box.Problem = errorText(err) // an error page would lose what the user has typed
	} else if err != nil {
		return nil, err
	}
	if v.Counts, err = d.counts(ctx, v.filter, ""); err != nil {
		return nil, err
	}
	if v.Text == "" || v.ByAttribute() {
		v.Search = v.unfinished(v.filter)
	}
	v.Rows = d.jobRows(ctx, v.Jobs)
	for _, do := range bulkOrder {
		if len(v.Jobs) > 0 && !v.HasWords() && bulks[do].offeredFor(v.filter) {
			v.Bulks = append(v.Bulks, do)
		}
		if do != "rewind" && slices.ContainsFunc(v.Jobs, bulks[do].appliesTo) {
			v.Selected = append(v.Selected, do)
		}
	}
	state.recordCost(time.Since(began))
	return v, nil
}

// InsteadAddress returns this page with Box.Instead as its search.
func (v *jobsView) InsteadAddress() string {
	f := v.filter
	f.Query = v.Box.Instead
	f.Text = v.Box.OlderText
	return f.Address("jobs")
}

type retriesView struct {
	*apiv1.ListRetriesResponse
	filter
}

func (d *dashboard) retryGroups(ctx context.Context, f filter) (*retriesView, error) {
	res, err := call(ctx, d.api.ListRetries, &apiv1.ListRetriesRequest{
		Namespace: f.Namespace, Queue: f.Queue, Task: f.Task, Consistency: stale, IgnoreAddresses: true,
	})
	return &retriesView{res, f}, err
}

const (
	listPageSize = 500 // jobs per API call
	listTimeout  = 100 * time.Millisecond
	// inputSearchTimeout leaves a page time to describe the jobs that it has found.
	inputSearchTimeout = 2500 * time.Millisecond
)

// jobList is a page of jobs.
type jobList struct {
	Jobs     []*apiv1.JobStatus
	Next     string // token of the next page; "" if there is none
	Searched uint64 // number of jobs that a search examined
	TimedOut bool   // the page is not full, but older jobs may match

	Unsearched    uint64 // jobs that are left out because their input cannot be searched
	UnsearchedJob string // one of them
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

// unfinishedSearch says how far a search got before it timed out, and where it continues.
type unfinishedSearch struct {
	BackMS int64
	Href   string
}

// unfinished returns nil unless the search has timed out.
func (f jobList) unfinished(of filter) *unfinishedSearch {
	if !f.TimedOut {
		return nil
	}
	return &unfinishedSearch{BackMS: f.Back(), Href: of.Address("jobs", "after", f.Next)}
}

// find lists up to limit jobs after a page token ("" starts at the newest). It returns a partial
// list after timeout.
func (d *dashboard) find(ctx context.Context, f filter, after string, limit int, timeout time.Duration) (jobList, error) {
	q, err := f.request()
	if err != nil {
		return jobList{}, err
	}
	q.PageToken = after
	q.AllowPartial = true
	return d.list(ctx, q, limit, timeout)
}

// searchInputs is find for a filter that reads whole inputs, which takes seconds in a large store.
// Most searches are for an ID or a key. If the text index knows older jobs with the word, the page
// shows them at once, and leaves it to the user to search further.
func (d *dashboard) searchInputs(ctx context.Context, f filter, after string) (jobList, error) {
	q, err := f.request()
	if err != nil {
		return jobList{}, err
	}
	q.PageToken = after
	q.AllowPartial = true
	found, err := d.list(ctx, q, maxRows, listTimeout)
	if err != nil || !found.TimedOut {
		return found, err
	}
	if oneWord := len(q.Words) == 1 && q.Text == "" && len(q.WhereInput) == 0; oneWord && after == "" {
		indexed := proto.CloneOf(q)
		indexed.Text = q.Words[0]
		indexed.Words = nil
		older, err := d.list(ctx, indexed, maxRows-len(found.Jobs), listTimeout)
		if err != nil || len(older.Jobs) > 0 {
			found.Jobs = append(found.Jobs, older.Jobs...)
			return found, err
		}
	}
	return d.extend(ctx, found, q, maxRows, inputSearchTimeout)
}

// list follows the pages of a request until it has limit jobs, or timeout has passed. It leaves the
// token of the next page in the request.
func (d *dashboard) list(
	ctx context.Context, q *apiv1.ListJobsRequest, limit int, timeout time.Duration,
) (jobList, error) {
	return d.extend(ctx, jobList{}, q, limit, timeout)
}

// extend is like list, but adds to the jobs that were already found.
func (d *dashboard) extend(
	ctx context.Context, all jobList, q *apiv1.ListJobsRequest, limit int, timeout time.Duration,
) (jobList, error) {
	q.Consistency = stale
	q.WithInput = limit <= maxRows
	for end := time.Now().Add(timeout); ; {
		q.PageSize = uint32(min(limit-len(all.Jobs), listPageSize))
		res, err := call(ctx, d.api.ListJobs, q)
		if err != nil {
			return all, err
		}
		all.Jobs = append(all.Jobs, res.GetJobs()...)
		all.Searched += res.GetSearched()
		all.Unsearched += res.GetUnsearched()
		all.UnsearchedJob = cmp.Or(all.UnsearchedJob, res.GetUnsearchedJob())
		all.Next = res.GetNextPageToken()
		q.PageToken = all.Next
		if all.Next == "" || len(all.Jobs) == limit || time.Now().After(end) {
			all.TimedOut = all.Next != "" && len(all.Jobs) < limit
			return all, nil
		}
	}
}

func (d *dashboard) versions(ctx context.Context, q url.Values, state *pageState) (any, error) {
	defer state.timed()()
	return call(ctx, d.api.ListVersions, &apiv1.ListVersionsRequest{Namespace: q.Get("namespace"), Workflow: q.Get("workflow"), Consistency: stale})
}
