package dashboard

import (
	"cmp"
	"net/url"
	"regexp"
	"strings"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// timeField is the layout of a datetime-local input, here in UTC. Browsers leave out zero seconds.
const timeField = "2006-01-02T15:04:05"

// filter selects jobs. It is the query of the jobs page.
type filter struct {
	Namespace, State, Workflow string
	Queue, Task, Partition     string
	Query                      string // the search box; see search
	Text                       string // substring to search for, or NAME=VALUE for an attribute
	Error, Fingerprint         string // as in apiv1.ListJobsRequest
	Part                       string // ID of the parent job
	Since, Until               string // as timeField
	Time                       string // which of a job's times Since and Until apply to; see apiv1.JobTime
	Errors, Delayed, Waiting   bool
}

func filterOf(q url.Values) filter {
	typed := func(name string) string { return strings.TrimSpace(q.Get(name)) }
	return filter{
		Namespace: q.Get("namespace"), State: strings.ToUpper(q.Get("state")), Workflow: typed("workflow"),
		Queue: q.Get("queue"), Task: q.Get("task"), Partition: q.Get("partition"), Text: typed("text"), Part: typed("part"),
		Since: typed("since"), Until: typed("until"), Time: strings.ToUpper(q.Get("time")), Errors: q.Get("errors") != "",
		Error: typed("error"), Fingerprint: typed("fingerprint"), Delayed: q.Get("delayed") != "",
		Waiting: q.Get("waiting") != "", Query: typed("q"),
	}
}

// Values is the inverse of filterOf, without the empty fields.
func (f filter) Values() url.Values {
	q := url.Values{}
	for name, value := range map[string]string{
		"namespace": f.Namespace, "state": f.State, "workflow": f.Workflow, "queue": f.Queue, "task": f.Task, "partition": f.Partition,
		"text": f.Text, "part": f.Part, "since": f.Since, "until": f.Until, "time": f.Time,
		"error": f.Error, "fingerprint": f.Fingerprint, "q": f.Query,
	} {
		if value != "" {
			q.Set(name, value)
		}
	}
	for name, isSet := range map[string]bool{"errors": f.Errors, "waiting": f.Waiting, "delayed": f.Delayed} {
		if isSet {
			q.Set(name, "1")
		}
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

// attributeSearch matches a search for NAME=VALUE.
var attributeSearch = regexp.MustCompile(`^([^\s"=]+)=(.+)$`)

// ByAttribute reports whether the search is for an exact attribute. As a substring, customer=42
// would also find customer 420, and offer to delete its jobs.
func (f filter) ByAttribute() bool { return attributeSearch.MatchString(f.Text) }

// request returns the filter as the API takes it, for a list or a bulk operation.
func (f filter) request() (*apiv1.ListJobsRequest, error) {
	times, err := f.times()
	q := &apiv1.ListJobsRequest{
		Namespace: f.Namespace, State: f.State, Workflow: f.Workflow, Queue: f.Queue, Task: f.Task,
		Partition: f.Partition, Text: f.Text, PartOf: f.Part, Time: times, WithErrors: f.Errors,
		Error: f.Error, Fingerprint: f.Fingerprint, Scheduled: f.Delayed, Waiting: f.Waiting,
	}
	if pair := attributeSearch.FindStringSubmatch(f.Text); pair != nil {
		q.Text = ""
		q.Where = map[string]string{pair[1]: pair[2]}
	} else if unquoted := strings.Trim(f.Text, `"`); attributeSearch.MatchString(unquoted) {
		q.Text = unquoted
	}
	return q, cmp.Or(err, parseSearch(f.Query).addTo(q))
}

// HasWords reports whether the search box has words, which are too inexact for a bulk action.
func (f filter) HasWords() bool { return len(parseSearch(f.Query).words) > 0 }

// countable reports whether the API can count the filter's jobs without reading them.
func (f filter) countable() bool {
	searches := f.Query != "" || f.Text != ""
	return !searches && f.Part == "" && f.Error == "" && f.Fingerprint == "" && !f.Delayed && !f.Waiting
}

// times returns nil if the filter has none.
func (f filter) times() (*apiv1.JobTime, error) {
	if f.Since == "" && f.Until == "" {
		return nil, nil
	}
	var ms [2]int64
	for i, text := range []string{f.Since, f.Until} {
		if ms[i], _ = parseTime(text); text != "" && ms[i] <= 0 {
			return nil, notFound("invalid time " + text + ": use a form such as 2026-01-02T15:04:05, in UTC")
		}
	}
	return &apiv1.JobTime{SinceMs: ms[0], UntilMs: ms[1], Of: f.Time}, nil
}
