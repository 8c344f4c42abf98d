package dashboard

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"connectrpc.com/connect"
	"github.com/oklog/ulid/v2"
	"google.golang.org/protobuf/proto"

	"github.com/fanfold/fanfold/cluster/internal/bulk"
	"github.com/fanfold/fanfold/cluster/internal/humanize"
	"github.com/fanfold/fanfold/cluster/statusview"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// bulkCountTimeout limits the search for the jobs of a filter. It must end before the page does.
const bulkCountTimeout = pageTimeout - time.Second

// maxListedRejections limits the list on the confirmation page.
const maxListedRejections = 20

var errPageExpired = notFound("the page has expired: go back and reload it")

// bulkAction is an action on many jobs, with a description of its effect and the states to which it
// applies.
type bulkAction struct {
	Button, Becomes string
	States          []string
	action          string     // of the bulk operation on a filter
	each            string     // for selected jobs, which therefore needs no finished upgrade
	answers         url.Values // the user's, for each job of a retry or a rewind
}

// bulkOf returns the named action with the answers in a query or form.
func bulkOf(name string, q url.Values) (b bulkAction, ok bool) {
	b, ok = bulks[name]
	b.answers = maps.Clone(q)
	maps.DeleteFunc(b.answers, func(field string, _ []string) bool { return !strings.HasPrefix(field, answerPrefix) })
	return b, ok
}

func (b bulkAction) appliesTo(j *apiv1.JobStatus) bool {
	return slices.Contains(b.States, j.GetState()) || slices.Contains(b.States, j.GetActivity().GetState())
}

// offeredFor reports whether the action may apply to the jobs of a filter, which must not be empty.
func (b bulkAction) offeredFor(f filter) bool {
	return slices.Contains(b.States, f.State) || (f.State == "" && f.Narrowed())
}

var (
	running   = []string{"RUNNING", "PENDING", "THROTTLED", "STARTED", "RETRY", "SCHEDULED", "WAITING"}
	bulkOrder = []string{"now", "start", "pause", "resume", "cancel", "retry", "rewind", "delete"}
	bulks     = map[string]bulkAction{
		"now": {
			Button: "Retry now", Becomes: "retried without waiting for the rest of the backoff.",
			States: []string{"RETRY"}, action: "RETRY_NOW", each: "job.now",
		},
		"start": {
			Button: "Start now", Becomes: "started now, however far off the start time is.",
			States: []string{"SCHEDULED"}, action: "START", each: "job.start",
		},
		"pause": {
			Button: "Pause", Becomes: "paused. Running tasks finish, and no new tasks start.",
			States: running, action: "PAUSE", each: "job.pause",
		},
		"resume": {
			Button: "Resume", Becomes: "resumed.",
			States: []string{"PAUSED"}, action: "RESUME", each: "job.resume",
		},
		"cancel": {
			Button:  "Cancel",
			Becomes: "canceled. Once a job is canceled, none of its tasks starts. This cannot be undone.",
			States:  append(slices.Clip(running), "PAUSED"), action: "CANCEL", each: "job.cancel",
		},
		"retry": {
			Button: "Retry", Becomes: "retried from the failed steps.",
			States: []string{"FAILURE", "CANCELED"}, action: "RETRY", each: "job.retry",
		},
		"rewind": {
			Button: "Rewind", Becomes: "run again from that journal entry.",
			States: []string{"RETRY", "FAILURE", "CANCELED"}, action: "REWIND", each: "job.retry",
		},
		"delete": {
			Button: "Delete", Becomes: "deleted, with all inputs, results and logs. This cannot be undone.",
			States: []string{"SUCCESS", "FAILURE", "CANCELED"}, action: "DELETE", each: "job.delete",
		},
	}
)

type bulkView struct {
	filter
	Do, Button, Becomes string
	ID                  string // of the operation, so that a form that is sent twice starts only one
	statusview.Preview

	Selection bool     // the action is for the selected rows, not the whole filter
	IDs       []string // the selected jobs to which the action applies

	Matching string // the filter in words
	From     string // the journal entry of a rewind
	Partial  bool   // the count has timed out
	Rate     int    // jobs per second

	Descendants      bool
	OfferDescendants bool
	TopLevel         bool

	Questions      []question // of the rejected jobs that are listed
	Query, Answers url.Values
}

// bulk shows the confirmation for an action on selected rows or on a whole filter, with the number
// of jobs affected.
func (d *dashboard) bulk(ctx context.Context, q url.Values, _ *pageState) (any, error) {
	b, ok := bulkOf(q.Get("do"), q)
	if !ok || len(q["job"]) > maxRows {
		return nil, notFound("unknown action")
	}
	v := &bulkView{
		filter: filterOf(q), Do: q.Get("do"), Button: b.Button, Becomes: b.Becomes, ID: ulid.Make().String(),
		Selection: q.Has("selected"), From: q.Get("from"), Rate: defaultBulkRate,
		Descendants: q.Get("descendants") != "", TopLevel: q.Get("top_level") != "", Query: q, Answers: b.answers,
	}
	defer d.askAbout(ctx, v)
	if rate, err := strconv.Atoi(q.Get("rate")); err == nil && rate > 0 { // a link may propose a gentler one
		v.Rate = min(rate, defaultBulkRate)
	}
	if v.Selection {
		return v, d.selected(ctx, b, v, q["job"])
	}
	op, err := b.operation(q)
	if err != nil {
		return nil, err
	}
	v.Matching = describeFilter(op.GetFilter())
	if v.Do == "rewind" && v.From == "" { // the page asks for the entry first
		return v, nil
	}
	return v, d.countBulk(ctx, v, op)
}

var jobID = regexp.MustCompile(`\b[0-9A-Z]{26}\b`)

// askAbout gives a bulk retry the questions that the Retry pages of its rejected jobs have.
func (d *dashboard) askAbout(ctx context.Context, v *bulkView) {
	var asked []*apiv1.Question
	for _, rejection := range firstOf(v.Rejections, maxListedRejections).Rows {
		if v.Do == "retry" || v.Do == "rewind" {
			plan, _ := call(ctx, d.api.PreviewRerun, &apiv1.PreviewRerunRequest{
				Id: jobID.FindString(rejection), Namespace: v.Namespace, RetryFrom: v.From,
				Answers: answersOf(v.Answers),
			})
			asked = append(asked, plan.GetQuestions()...)
		}
	}
	v.Questions = questionsOf(asked, nil)
	for _, q := range v.Questions {
		v.Query.Del(q.Field()) // it was not enough, and the page asks again
	}
}

// describeFilter returns a filter in words, with its state named as on all pages.
func describeFilter(q *apiv1.ListJobsRequest) string {
	if q.GetState() != "" {
		q = proto.CloneOf(q)
		q.State = humanize.State(q.State)
	}
	return bulk.Describe(q)
}

// operation returns the bulk operation for the filter in a query or form. It has force, so that its
// preview shows all consequences for the user to accept.
func (b bulkAction) operation(q url.Values) (*apiv1.BulkOperation, error) {
	f := filterOf(q)
	if f.HasWords() {
		return nil, notFound("words are too inexact for an action on all matching jobs: " +
			"search for a field, as in input.email=ann@example.com")
	}
	if !b.offeredFor(f) {
		return nil, notFound(fmt.Sprintf("first filter the jobs by one of these states: %v", b.States))
	}
	request, err := f.request()
	return &apiv1.BulkOperation{
		Action: b.action, Filter: request, From: q.Get("from"), Descendants: q.Get("descendants") != "",
		TopLevel: q.Get("top_level") != "", Force: true, Answers: answersOf(b.answers),
	}, err
}

func (d *dashboard) countBulk(ctx context.Context, v *bulkView, op *apiv1.BulkOperation) error {
	p, err := statusview.PreviewOperation(d.previewCall(ctx), v.Namespace, op)
	v.Preview = *p
	v.Rejections = firstOf(p.Rejections, maxListedRejections).Rows
	v.OfferDescendants = v.Do == "delete" && p.LeavesChildren() && !v.Descendants
	if v.Partial = errors.Is(err, errCountTimeout); v.Partial {
		return nil
	}
	return err
}

func (d *dashboard) selected(ctx context.Context, b bulkAction, v *bulkView, ids []string) error {
	for _, id := range ids {
		j, err := d.getJob(ctx, id, v.Namespace)
		switch {
		case err != nil && connect.CodeOf(err) != connect.CodeNotFound:
			return err
		case err == nil && d.applies(ctx, b, j):
			v.IDs = append(v.IDs, id)
		}
	}
	v.Preview = *d.previewJobs(ctx, b, v.Namespace, v.IDs...)
	v.Jobs = uint64(len(v.IDs)) - v.Rejected
	v.Skipped = uint64(len(ids) - len(v.IDs))
	return nil
}

// applyBulk applies an action to the jobs that were selected, or starts the bulk operation whose
// jobs the confirmation page has counted.
func (d *dashboard) applyBulk(ctx context.Context, form url.Values) (string, error) {
	f := filterOf(form)
	ids := form["job"]
	b, ok := bulkOf(form.Get("act"), form)
	if !ok || len(ids) > maxRows || (len(ids) > 0 && b.action == "REWIND") {
		return "", notFound("unknown action")
	}
	if len(ids) > 0 {
		if err := checkConfirmed(d.previewJobs(ctx, b, f.Namespace, ids...), form); err != nil {
			return "", err
		}
		to := f.Address("jobs")
		if asked, err := url.Parse(form.Get("back")); err == nil && asked.Query().Has("back") && b.action != "DELETE" {
			to = d.back(asked.Query().Get("back")) // the page whose button has led to the confirmation
		}
		return to, d.each(ctx, b, f.Namespace, ids)
	}
	op, err := b.operation(form)
	if err != nil {
		return "", err
	}
	if op.Cutoff, err = strconv.ParseInt(form.Get("cutoff"), 10, 64); err != nil {
		return "", errPageExpired
	}
	rate, err := strconv.ParseUint(form.Get("rate"), 10, 32)
	if err != nil {
		return "", notFound("the rate must be a number of jobs per second")
	}
	p, err := statusview.PreviewOperation(d.previewCall(ctx), f.Namespace, op)
	if err != nil && !errors.Is(err, errCountTimeout) {
		return "", err
	}
	if err := checkConfirmed(p, form); err != nil {
		return "", err
	}
	// If the preview has nothing of the kind, nobody has accepted what may come up while it runs.
	op.Force = p.NeedsForce()
	expected, _ := strconv.ParseUint(form.Get("expected"), 10, 64) // absent if the count was partial
	_, err = call(ctx, d.api.StartBulk, &apiv1.StartBulkRequest{
		Id: form.Get("name"), Namespace: f.Namespace, Operation: op, Jobs: uint32(rate), PeriodMs: 1000,
		Reason: actionReason + ", in bulk operation " + form.Get("name"), Expected: expected,
	})
	if connect.CodeOf(err) == connect.CodePermissionDenied && b.action != "REWIND" && !op.Descendants && !op.TopLevel {
		return f.Address("jobs"), d.applyDirectly(ctx, b, form, rate, expected)
	}
	return address("bulks", "namespace", f.Namespace), err
}

// bulkOperations lists the bulk operations, newest first.
func (d *dashboard) bulkOperations(ctx context.Context, q url.Values, _ *pageState) (any, error) {
	res, err := call(ctx, d.api.ListBulks, &apiv1.ListBulksRequest{Namespace: q.Get("namespace"), Consistency: stale})
	slices.Reverse(res.GetBulks())
	for _, b := range res.GetBulks() {
		if filter := b.GetRequest().GetOperation().GetFilter(); filter != nil {
			b.Filter = describeFilter(filter)
		}
	}
	return res, err
}
