package dashboard

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/subtle"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/fanfold/fanfold/cluster/statusview"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
)

// maxFormBytes limits the body of a form.
const maxFormBytes = 1 << 20 // a task's input may have 256 KiB, and form encoding can triple it

// actionReason is the reason recorded for changes made in the dashboard.
const actionReason = "manually, from the dashboard"

// An action is what a button does. It has either run or edit.
type action struct {
	request proto.Message // its API call, whose policy says who is offered the action; nil for all
	run     runner
	list    string // the page to go to, if the action deletes the subject of its own

	edit          editor
	title, button string // of the form; a title that ends in NAME is about the subject that its link names
}

// A runner handles a form without fields of its own, or one of a page with a preview. The form has a
// name and a namespace. It returns the page to redirect to, or "" for the page that has the form.
type runner func(d *dashboard, ctx context.Context, form url.Values) (to string, err error)

type handler = apiv1connect.FanfoldHandler

// on builds an action from one API call, the same that the command line makes. subject is the path of
// the request's field for the form's name. The namespace goes beside that.
func on[Q proto.Message, R any](f func(handler, context.Context, Q) (R, error), subject string, request Q) action {
	return action{request: request, run: func(d *dashboard, ctx context.Context, form url.Values) (string, error) {
		q := proto.CloneOf(request)
		m := q.ProtoReflect()
		parent, name, isNested := strings.Cut(subject, ".")
		if isNested {
			m = m.Mutable(m.Descriptor().Fields().ByTextName(parent)).Message()
		}
		fields := m.Descriptor().Fields()
		m.Set(fields.ByTextName(cmp.Or(name, subject)), protoreflect.ValueOfString(form.Get("name")))
		if namespace := fields.ByName("namespace"); namespace != nil {
			m.Set(namespace, protoreflect.ValueOfString(form.Get("namespace")))
		}
		_, err := f(d.api, ctx, q)
		return "", err
	}}
}

func (a action) then(list string) action { a.list = list; return a }

func by(request proto.Message, f func(context.Context, handler, url.Values) (string, error)) action {
	return action{request: request, run: func(d *dashboard, ctx context.Context, form url.Values) (string, error) {
		return f(ctx, d.api, form)
	}}
}

func edit(request proto.Message, e editor, title, button string) action {
	return action{request: request, edit: e, title: title, button: button}
}

func onWebhook(kind, change string) action {
	return on(handler.ChangeWebhook, "name."+kind, &apiv1.ChangeWebhookRequest{Change: change})
}

// actions maps the value of a form's "do" field to its action. A cancellation or deletion is forced,
// because the user has by then accepted each of its consequences; see checkAccepted.
var actions map[string]action

func init() { // the bulk actions refer to the table
	actions = map[string]action{
		"task.run":        edit(&apiv1.SubmitJobsRequest{}, startJob, "Start a job", "Start"),
		"job.again":       edit(&apiv1.SubmitJobsRequest{}, runAgain, "New run of job NAME", "Start"),
		"workflow.delete": on(handler.DeleteWorkflow, "name", &apiv1.DeleteWorkflowRequest{}).then("workflows"),

		"job.cancel":  on(handler.CancelJob, "id", &apiv1.CancelJobRequest{Reason: actionReason, Force: true}),
		"job.delete":  on(handler.PurgeJob, "id", &apiv1.PurgeJobRequest{Force: true}).then("jobs"),
		"job.now":     on(handler.RetryNow, "id", &apiv1.RetryNowRequest{}),
		"job.start":   on(handler.StartJob, "id", &apiv1.StartJobRequest{}),
		"job.pause":   on(handler.PauseJob, "id", &apiv1.PauseJobRequest{Reason: actionReason}),
		"job.resume":  on(handler.ResumeJob, "id", &apiv1.ResumeJobRequest{}),
		"job.retry":   by(&apiv1.RetryJobRequest{}, retryJob),
		"job.fork":    by(&apiv1.ForkJobRequest{}, forkJob),
		"job.hold":    edit(&apiv1.PauseJobRequest{}, holdJob, "Breakpoint in job NAME", "Set breakpoint"),
		"job.bind":    edit(&apiv1.BindJobRequest{}, bindJob, "Version of job NAME", "Pin"),
		"job.change":  edit(&apiv1.ChangeInputRequest{}, changeInput, "Input of job NAME", "Change"),
		"job.move":    edit(&apiv1.StartJobRequest{}, moveJob, "Start time of job NAME", "Reschedule"),
		"job.signal":  edit(&apiv1.SendSignalRequest{}, sendSignal, "Signal to job NAME", "Send"),
		"link.create": edit(&apiv1.CreateLinkRequest{}, createLink, "Approval link for job NAME", "Create"),
		"map.set":     edit(&apiv1.SetMapRequest{}, setMap, "Map of job NAME", "Change"),
		"jobs.roll":   edit(&apiv1.RollJobsRequest{}, rollJobs, "Move the jobs of NAME", "Move"),
		"jobs.all":    {request: &apiv1.CancelJobRequest{}, run: (*dashboard).applyBulk}, // the least that one needs
		"dead.stop":   on(handler.StopRedrive, "id", &apiv1.StopRedriveRequest{}),

		"queue.pause":   on(handler.PauseQueue, "name.queue", &apiv1.PauseQueueRequest{}),
		"queue.resume":  on(handler.ResumeQueue, "name.queue", &apiv1.ResumeQueueRequest{}),
		"queue.drain":   on(handler.DrainQueue, "name.queue", &apiv1.DrainQueueRequest{}),
		"queue.undrain": on(handler.UndrainQueue, "name.queue", &apiv1.UndrainQueueRequest{}),
		"queue.purge": cancelListed(on(handler.PurgeQueue, "name.queue", &apiv1.PurgeQueueRequest{}),
			"Clear queue NAME", "Clear queue", statusview.Lister.PreviewPurge),
		"queue.delete": on(handler.DeleteQueue, "name.queue", &apiv1.DeleteQueueRequest{}).then("queues"),
		"queue.set":    edit(&apiv1.SetQueueRequest{}, setQueue, "Settings of queue NAME", "Set"),
		"limit.create": edit(&apiv1.SetLimitRequest{}, createLimit, "New limit", "Create"),
		"limit.set":    edit(&apiv1.SetLimitRequest{}, setLimit, "Limit on NAME", "Change"),
		"limit.pause":  edit(&apiv1.SetLimitRequest{}, pauseTask, "Pause a task", "Pause"),
		"limit.delete": by(&apiv1.DeleteLimitRequest{}, deleteLimit),

		"schedule.create":   edit(&apiv1.SetScheduleRequest{}, createSchedule, "New schedule", "Create"),
		"schedule.set":      edit(&apiv1.SetScheduleRequest{}, setSchedule, "Schedule NAME", "Change"),
		"schedule.backfill": edit(&apiv1.BackfillScheduleRequest{}, backfill, "Backfill schedule NAME", "Backfill"),
		"schedule.trigger":  by(&apiv1.TriggerScheduleRequest{}, triggerSchedule),
		"schedule.pause":    on(handler.PauseSchedule, "name", &apiv1.PauseScheduleRequest{Note: actionReason}),
		"schedule.resume":   on(handler.ResumeSchedule, "name", &apiv1.ResumeScheduleRequest{}),
		"schedule.delete":   on(handler.DeleteSchedule, "name", &apiv1.DeleteScheduleRequest{}).then("schedules"),

		"batch.create": edit(&apiv1.CreateBatchRequest{}, createBatch, "New batch", "Create"),
		"batch.cancel": cancelListed(on(handler.CancelBatch, "id", &apiv1.CancelBatchRequest{Reason: actionReason}),
			"Cancel batch NAME", "Cancel batch", statusview.Lister.PreviewBatch),
		"batch.close":  on(handler.CloseBatch, "id", &apiv1.CloseBatchRequest{}),
		"batch.reopen": on(handler.ReopenBatch, "id", &apiv1.ReopenBatchRequest{}),
		"batch.delete": on(handler.PurgeBatch, "id", &apiv1.PurgeBatchRequest{}).then("batches"),

		"source.create":   edit(&apiv1.SetWebhookRequest{}, setSource, "New webhook source", "Create"),
		"source.set":      edit(&apiv1.SetWebhookRequest{}, setSource, "Webhook source NAME", "Change"),
		"source.pause":    onWebhook("source", "pause"),
		"source.resume":   onWebhook("source", "resume"),
		"source.delete":   onWebhook("source", "delete"),
		"endpoint.create": edit(&apiv1.SetWebhookRequest{}, setEndpoint, "New webhook endpoint", "Create"),
		"endpoint.set":    edit(&apiv1.SetWebhookRequest{}, setEndpoint, "Webhook endpoint NAME", "Change"),
		"endpoint.pause":  onWebhook("endpoint", "pause"),
		"endpoint.resume": onWebhook("endpoint", "resume"),
		"endpoint.test":   onWebhook("endpoint", "test"),
		"endpoint.delete": onWebhook("endpoint", "delete").then("webhooks"),
		"delivery.again":  on(handler.ReplayDelivery, "id", &apiv1.ReplayDeliveryRequest{}),
		"delivery.failed": on(handler.ReplayDelivery, "endpoint", &apiv1.ReplayDeliveryRequest{}),
		"delivery.now":    on(handler.RetryDeliveriesNow, "endpoint", &apiv1.RetryDeliveriesNowRequest{}),

		"namespace.create": edit(&apiv1.SetNamespaceRequest{}, setNamespace, "New quotas", "Create"),
		"namespace.set":    edit(&apiv1.SetNamespaceRequest{}, setNamespace, "Quotas of namespace NAME", "Set"),
		"namespace.delete": on(handler.DeleteNamespace, "name", &apiv1.DeleteNamespaceRequest{}),
		"token.create":     edit(&apiv1.CreateTokenRequest{}, createToken, "New token", "Create"),
		"token.revoke":     on(handler.DeleteToken, "name", &apiv1.DeleteTokenRequest{}),
		"decoder.set":      edit(nil, setDecoder, "Decoder", "Save"),
	}
}

// May reports whether the user's role allows an action.
func (f *frame) May(do string) bool {
	request := actions[do].request
	return request == nil || f.permits == nil || f.permits(request)
}

// Allowed returns the bulk actions that the user's role allows.
func (f *frame) Allowed(all []string) []string {
	return slices.DeleteFunc(slices.Clone(all), func(do string) bool { return !f.May(bulks[do].each) })
}

// actionOfPage returns the action for which a page exists, or "".
func actionOfPage(page string, q url.Values) string {
	return map[string]string{
		"form": q.Get("do"), "bulk": bulks[q.Get("do")].each,
		"retry": "job.retry", "fork": "job.fork", "start": "task.run",
	}[page]
}

// do handles every form, and then redirects the browser.
func (d *dashboard) do(w http.ResponseWriter, r *http.Request) {
	r.Body = http.MaxBytesReader(w, r.Body, maxFormBytes)
	if err := r.ParseForm(); err != nil {
		d.refuse(w, r, http.StatusBadRequest, "invalid form: "+err.Error())
		return
	}
	form := r.PostForm
	if subtle.ConstantTimeCompare([]byte(form.Get("token")), []byte(csrfToken(w, r))) != 1 {
		d.refuse(w, r, http.StatusForbidden, "the page has expired, or cookies are disabled: go back and try again")
		return
	}
	act := actions[form.Get("do")]
	if act.edit != nil {
		d.submitForm(w, r)
		return
	}
	if rerunButtons[form.Get("do")] != "" && form.Has("previewed") {
		d.submitRerun(w, r)
		return
	}
	if act.run == nil || form.Get("name") == "" {
		d.refuse(w, r, http.StatusBadRequest, "unknown action")
		return
	}
	if page := d.confirmationFor(r.Context(), form); page != "" {
		redirect(w, page, http.StatusSeeOther)
		return
	}
	to, err := act.run(d, r.Context(), form)
	if err != nil {
		d.refuse(w, r, http.StatusConflict, errorText(err))
		return
	}
	if act.list != "" {
		to = address(act.list, "namespace", form.Get("namespace"))
	}
	redirect(w, cmp.Or(to, d.back(form.Get("back"))), http.StatusSeeOther)
}

// back returns text if it is the relative address of a dashboard page, and otherwise the overview,
// so that a form cannot cause an open redirect.
func (d *dashboard) back(text string) string {
	u, err := url.Parse(text)
	if err != nil || u.Scheme != "" || u.Host != "" {
		return "overview"
	}
	if _, ok := d.pages[u.Path]; !ok {
		return "overview"
	}
	return (&url.URL{Path: u.Path, RawQuery: u.Query().Encode()}).String()
}

// refuse renders the reason why an action failed.
func (d *dashboard) refuse(w http.ResponseWriter, r *http.Request, status int, why string) {
	f := &frame{Title: "Action failed", Error: why, Back: d.back(r.PostForm.Get("back")), Token: csrfToken(w, r), Namespace: r.PostForm.Get("namespace")}
	w.Header().Set("Content-Type", "text/html; charset=utf-8")
	w.WriteHeader(status)
	d.render(w, "refused", f)
}

// rejectCrossSite responds to a form that appears to come from another site.
func (d *dashboard) rejectCrossSite(w http.ResponseWriter, r *http.Request) {
	d.refuse(w, r, http.StatusForbidden, "cross-site request rejected. If the dashboard is behind a proxy, "+
		"configure the proxy to forward the Host header")
}

// csrfToken returns the request's CSRF token, and sets the cookie if there is none. The token is in
// both the cookie and the page's forms (double submit). Nodes store no tokens, because a proxy may
// send a form to a node other than the one that served the page.
func csrfToken(w http.ResponseWriter, r *http.Request) string {
	const name = "fanfold-form"
	if c, err := r.Cookie(name); err == nil && c.Value != "" {
		return c.Value
	}
	// The cookie has no path, because a proxy may add a prefix.
	c := &http.Cookie{Name: name, Value: rand.Text(), HttpOnly: true, SameSite: http.SameSiteLaxMode}
	http.SetCookie(w, c)
	r.AddCookie(c)
	return c.Value
}
