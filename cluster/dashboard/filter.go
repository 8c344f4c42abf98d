package dashboard

import (
	"net/url"
	"strings"
	"time"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// timeField is the layout of a datetime-local input, here in UTC. Browsers leave out zero seconds.
const timeField = "2006-01-02T15:04:05"

// filter selects jobs. It is the query of the jobs page.
type filter struct {
	Namespace, State, Workflow string
	Queue, Task, Partition     string
	Text                       string // substring to search for
	Part                       string // ID of the parent job
	Since, Until               string // as timeField
	Time                       string // which of a job's times Since and Until apply to; see apiv1.JobTime
	Errors                     bool
}

func filterOf(q url.Values) filter {
	typed := func(name string) string { return strings.TrimSpace(q.Get(name)) }
	return filter{
		Namespace: q.Get("namespace"), State: strings.ToUpper(q.Get("state")), Workflow: typed("workflow"),
		Queue: q.Get("queue"), Task: q.Get("task"), Partition: q.Get("partition"), Text: typed("text"), Part: typed("part"),
		Since: typed("since"), Until: typed("until"), Time: strings.ToUpper(q.Get("time")), Errors: q.Get("errors") != "",
	}
}

// Values is the inverse of filterOf, without the empty fields.
func (f filter) Values() url.Values {
	q := url.Values{}
	for name, value := range map[string]string{
		"namespace": f.Namespace, "state": f.State, "workflow": f.Workflow, "queue": f.Queue, "task": f.Task, "partition": f.Partition,
		"text": f.Text, "part": f.Part, "since": f.Since, "until": f.Until, "time": f.Time,
	} {
		if value != "" {
			q.Set(name, value)
		}
	}
	if f.Errors {
		q.Set("errors", "1")
	}
	return q
}

// Address returns a page with the filter. Pairs of name and value replace or add fields.
func (f filter) Address(page string, pairs ...string) string {
	var all []string
	for name, values := range f.Values() {
		all = append(all, name, values[0])
	}
	return address(page, append(all, pairs...)...)
}

// Narrowed reports whether the filter has more than a namespace and a state.
func (f filter) Narrowed() bool {
	return f != filter{Namespace: f.Namespace, State: f.State, Time: f.Time}
}

// times returns nil if the filter has none.
func (f filter) times() (*apiv1.JobTime, error) {
	if f.Since == "" && f.Until == "" {
		return nil, nil
	}
	var ms [2]int64
	for i, text := range []string{f.Since, f.Until} {
		if text == "" {
			continue
		}
		at, err := time.Parse(timeField, text)
		if err != nil {
			at, err = time.Parse(timeField, text+":00")
		}
		if err != nil || at.UnixMilli() <= 0 {
			return nil, notFound("invalid time " + text + ": use a form such as 2026-01-02T15:04:05, in UTC")
		}
		ms[i] = at.UnixMilli()
	}
	return &apiv1.JobTime{SinceMs: ms[0], UntilMs: ms[1], Of: f.Time}, nil
}
