package dashboard

import (
	"context"
	"net/url"
	"time"

	"github.com/fanfold/fanfold/cluster/internal/dashboard/chart"
	"github.com/fanfold/fanfold/cluster/statusview"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// ranges are the spans of time that charts can show.
var ranges = []struct {
	name, title string
	span        time.Duration
}{{"10m", "10 min", 10 * time.Minute}, {"1h", "Hour", time.Hour}, {"1d", "Day", 24 * time.Hour}, {"30d", "30 days", 30 * 24 * time.Hour}}

// maxMarksListed is how many of the newest events are spelled out below the charts.
const maxMarksListed = 6

// tab is one of a row of links.
type tab struct {
	Title, Href string
	Count       uint64
	Here        bool
}

type historyView struct {
	*chart.Set
	Ranges     []tab
	Totals     []*apiv1.HistoryTotal
	recordedMS int64  // see statusview.RecordedMS
	jobs       filter // selects the jobs that the charts cover
}

// history reads the charts of a page whose address has the query q.
func (d *dashboard) history(ctx context.Context, q url.Values, request *apiv1.GetHistoryRequest) (*historyView, error) {
	request.Namespace = q.Get("namespace")
	for _, r := range ranges {
		if r.name == q.Get("range") {
			request.RangeMs = r.span.Milliseconds()
		}
	}
	res, err := call(ctx, d.api.GetHistory, request)
	if err != nil {
		return nil, err
	}
	v := &historyView{
		Set: chart.New(res), Totals: res.GetTotals(),
		jobs: filter{Namespace: request.GetNamespace(), Queue: request.GetQueue(), Task: request.GetTask(), Time: "ACTIVE"},
	}
	v.recordedMS = statusview.RecordedMS(res, time.Now())
	for _, r := range ranges {
		href := address("", "namespace", q.Get("namespace"), "name", q.Get("name"), "range", r.name)
		v.Ranges = append(v.Ranges, tab{Title: r.title, Href: href, Here: r.span.Milliseconds() == v.StepMS*int64(v.Points)})
	}
	return v, nil
}

// Jobs returns the URL that lists the jobs behind the chart's point that starts at atMS. If atMS is
// 0, the URL has no time range, and the chart's script adds one.
func (v *historyView) Jobs(c chart.Chart, atMS int64) string {
	f := v.jobs
	f.Errors = c.Errors
	if atMS != 0 {
		f.Since, f.Until = time.UnixMilli(atMS).UTC().Format(timeField), time.UnixMilli(atMS+v.StepMS).UTC().Format(timeField)
	}
	return f.Address("jobs")
}

// Listed returns the marks to spell out.
func (v *historyView) Listed() []chart.Mark { return v.Marks[max(0, len(v.Marks)-maxMarksListed):] }

// totalOf returns the totals of a queue or a task over the last ten minutes.
func totalOf(all []*apiv1.HistoryTotal, queue, task string) *apiv1.HistoryTotal {
	for _, t := range all {
		if t.GetQueue() == queue && t.GetTask() == task {
			return t
		}
	}
	return &apiv1.HistoryTotal{Total: &apiv1.HistoryPoint{}}
}
