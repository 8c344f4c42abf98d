package dashboard

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/subtle"
	"net/http"
	"net/url"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
)

// maxFormBytes limits the body of a form.
const maxFormBytes = 1 << 20 // a task's input may have 256 KiB, and form encoding can triple it

// actionReason is the reason recorded for changes made in the dashboard.
const actionReason = "manually, from the dashboard"

// action handles a submitted form. It returns the page to redirect to, or "" for the page that has
// the form. The form carries a name (of a job, queue, schedule, or bulk operation) and a
// namespace.
type action func(ctx context.Context, api apiv1connect.FanfoldHandler, form url.Values) (to string, err error)

// on builds an action from one API call, the same that the command line makes.
func on[Q, R any](f func(apiv1connect.FanfoldHandler, context.Context, *Q) (*R, error), q func(ns, name string) *Q) action {
	return func(ctx context.Context, api apiv1connect.FanfoldHandler, form url.Values) (string, error) {
		_, err := f(api, ctx, q(form.Get("namespace"), form.Get("name")))
		return "", err
	}
}

// actions maps the value of a form's "do" field to its handler. A cancellation or deletion is forced,
// because the user has by then accepted each of its consequences; see checkAccepted.
var actions = map[string]action{
	"task.run":     runTask,
	"workflow.run": runWorkflow,
	"job.cancel": on(apiv1connect.FanfoldHandler.CancelJob, func(ns, name string) *apiv1.CancelJobRequest {
		return &apiv1.CancelJobRequest{Id: name, Namespace: ns, Reason: actionReason, Force: true}
	}),
	"job.retry": retryJob,
	"job.now": on(apiv1connect.FanfoldHandler.RetryNow, func(ns, name string) *apiv1.RetryNowRequest {
		return &apiv1.RetryNowRequest{Id: name, Namespace: ns}
	}),
	"job.start": on(apiv1connect.FanfoldHandler.StartJob, func(ns, name string) *apiv1.StartJobRequest {
		return &apiv1.StartJobRequest{Id: name, Namespace: ns}
	}),
	"job.pause": on(apiv1connect.FanfoldHandler.PauseJob, func(ns, name string) *apiv1.PauseJobRequest {
		return &apiv1.PauseJobRequest{Id: name, Namespace: ns, Reason: actionReason}
	}),
	"job.resume": on(apiv1connect.FanfoldHandler.ResumeJob, func(ns, name string) *apiv1.ResumeJobRequest {
		return &apiv1.ResumeJobRequest{Id: name, Namespace: ns}
	}),
	"job.hold": func(ctx context.Context, api apiv1connect.FanfoldHandler, form url.Values) (string, error) {
		_, err := call(ctx, api.PauseJob, &apiv1.PauseJobRequest{
			Id: form.Get("name"), Namespace: form.Get("namespace"), Before: form.Get("before"), Reason: actionReason,
		})
		return "", err
	},
	"job.bind":   bindJob,
	"job.change": changeInput,
	"job.fork":   forkJob,
	"jobs.roll":  rollJobs,
	"job.delete": on(apiv1connect.FanfoldHandler.PurgeJob, func(ns, name string) *apiv1.PurgeJobRequest {
		return &apiv1.PurgeJobRequest{Id: name, Namespace: ns, Force: true}
	}),
	"job.move":   moveJob,
	"map.set":    setMap,
	"job.signal": sendSignal,
	"dead.stop": on(apiv1connect.FanfoldHandler.StopRedrive, func(ns, name string) *apiv1.StopRedriveRequest {
		return &apiv1.StopRedriveRequest{Id: name, Namespace: ns}
	}),
	"queue.pause": on(apiv1connect.FanfoldHandler.PauseQueue, func(ns, name string) *apiv1.PauseQueueRequest {
		return &apiv1.PauseQueueRequest{Name: &apiv1.QueueName{Namespace: ns, Queue: name}}
	}),
	"queue.resume": on(apiv1connect.FanfoldHandler.ResumeQueue, func(ns, name string) *apiv1.ResumeQueueRequest {
		return &apiv1.ResumeQueueRequest{Name: &apiv1.QueueName{Namespace: ns, Queue: name}}
	}),
	"queue.drain": on(apiv1connect.FanfoldHandler.DrainQueue, func(ns, name string) *apiv1.DrainQueueRequest {
		return &apiv1.DrainQueueRequest{Name: &apiv1.QueueName{Namespace: ns, Queue: name}}
	}),
	"queue.undrain": on(apiv1connect.FanfoldHandler.UndrainQueue, func(ns, name string) *apiv1.UndrainQueueRequest {
		return &apiv1.UndrainQueueRequest{Name: &apiv1.QueueName{Namespace: ns, Queue: name}}
	}),
	"queue.purge": on(apiv1connect.FanfoldHandler.PurgeQueue, func(ns, name string) *apiv1.PurgeQueueRequest {
		return &apiv1.PurgeQueueRequest{Name: &apiv1.QueueName{Namespace: ns, Queue: name}}
	}),
	"queue.delete": on(apiv1connect.FanfoldHandler.DeleteQueue, func(ns, name string) *apiv1.DeleteQueueRequest {
		return &apiv1.DeleteQueueRequest{Name: &apiv1.QueueName{Namespace: ns, Queue: name}}
	}),
	"workflow.delete": on(apiv1connect.FanfoldHandler.DeleteWorkflow,
		func(ns, name string) *apiv1.DeleteWorkflowRequest {
			return &apiv1.DeleteWorkflowRequest{Namespace: ns, Name: name}
		}),
	"queue.set":         setQueue,
	"limit.set":         setLimit,
	"limit.delete":      deleteLimit,
	"schedule.set":      setSchedule,
	"schedule.backfill": backfill,
	"schedule.delete": on(apiv1connect.FanfoldHandler.DeleteSchedule, func(ns, name string) *apiv1.DeleteScheduleRequest {
		return &apiv1.DeleteScheduleRequest{Namespace: ns, Name: name}
	}),
	"schedule.pause": on(apiv1connect.FanfoldHandler.PauseSchedule, func(ns, name string) *apiv1.PauseScheduleRequest {
		return &apiv1.PauseScheduleRequest{Namespace: ns, Name: name, Note: actionReason}
	}),
	"schedule.resume": on(apiv1connect.FanfoldHandler.ResumeSchedule, func(ns, name string) *apiv1.ResumeScheduleRequest {
		return &apiv1.ResumeScheduleRequest{Namespace: ns, Name: name}
	}),
	"schedule.trigger": on(apiv1connect.FanfoldHandler.TriggerSchedule, func(ns, name string) *apiv1.TriggerScheduleRequest {
		return &apiv1.TriggerScheduleRequest{Namespace: ns, Name: name}
	}),
	"batch.cancel": on(apiv1connect.FanfoldHandler.CancelBatch, func(ns, name string) *apiv1.CancelBatchRequest {
		return &apiv1.CancelBatchRequest{Id: name, Namespace: ns, Reason: actionReason}
	}),
	"batch.create": createBatch,
	"batch.close": on(apiv1connect.FanfoldHandler.CloseBatch, func(ns, name string) *apiv1.CloseBatchRequest {
		return &apiv1.CloseBatchRequest{Id: name, Namespace: ns}
	}),
	"batch.reopen": on(apiv1connect.FanfoldHandler.ReopenBatch, func(ns, name string) *apiv1.ReopenBatchRequest {
		return &apiv1.ReopenBatchRequest{Id: name, Namespace: ns}
	}),
	"batch.delete": on(apiv1connect.FanfoldHandler.PurgeBatch, func(ns, name string) *apiv1.PurgeBatchRequest {
		return &apiv1.PurgeBatchRequest{Id: name, Namespace: ns}
	}),
	"source.pause": on(apiv1connect.FanfoldHandler.ChangeWebhook, func(ns, name string) *apiv1.ChangeWebhookRequest {
		return &apiv1.ChangeWebhookRequest{Name: source(ns, name), Change: "pause"}
	}),
	"source.resume": on(apiv1connect.FanfoldHandler.ChangeWebhook, func(ns, name string) *apiv1.ChangeWebhookRequest {
		return &apiv1.ChangeWebhookRequest{Name: source(ns, name), Change: "resume"}
	}),
	"source.set": setSource,
	"source.delete": on(apiv1connect.FanfoldHandler.ChangeWebhook, func(ns, name string) *apiv1.ChangeWebhookRequest {
		return &apiv1.ChangeWebhookRequest{Name: source(ns, name), Change: "delete"}
	}),
	"endpoint.delete": on(apiv1connect.FanfoldHandler.ChangeWebhook, func(ns, name string) *apiv1.ChangeWebhookRequest {
		return &apiv1.ChangeWebhookRequest{Name: endpoint(ns, name), Change: "delete"}
	}),
	"delivery.again": on(apiv1connect.FanfoldHandler.ReplayDelivery, func(ns, name string) *apiv1.ReplayDeliveryRequest {
		return &apiv1.ReplayDeliveryRequest{Namespace: ns, Id: name}
	}),
	"delivery.failed": replayFailed,
	"delivery.now": on(apiv1connect.FanfoldHandler.RetryDeliveriesNow,
		func(ns, name string) *apiv1.RetryDeliveriesNowRequest {
			return &apiv1.RetryDeliveriesNowRequest{Namespace: ns, Endpoint: name}
		}),
	"endpoint.pause": on(apiv1connect.FanfoldHandler.ChangeWebhook, func(ns, name string) *apiv1.ChangeWebhookRequest {
		return &apiv1.ChangeWebhookRequest{Name: endpoint(ns, name), Change: "pause"}
	}),
	"endpoint.resume": on(apiv1connect.FanfoldHandler.ChangeWebhook, func(ns, name string) *apiv1.ChangeWebhookRequest {
		return &apiv1.ChangeWebhookRequest{Name: endpoint(ns, name), Change: "resume"}
	}),
	"endpoint.test": on(apiv1connect.FanfoldHandler.ChangeWebhook, func(ns, name string) *apiv1.ChangeWebhookRequest {
		return &apiv1.ChangeWebhookRequest{Name: endpoint(ns, name), Change: "test"}
	}),
	"namespace.set": setNamespace,
	"namespace.delete": on(apiv1connect.FanfoldHandler.DeleteNamespace, func(_, name string) *apiv1.DeleteNamespaceRequest {
		return &apiv1.DeleteNamespaceRequest{Name: name}
	}),
	"token.revoke": on(apiv1connect.FanfoldHandler.DeleteToken, func(_, name string) *apiv1.DeleteTokenRequest {
		return &apiv1.DeleteTokenRequest{Name: name}
	}),
}

// pageAfterDelete maps the actions that delete a page's subject to the list to redirect to.
var pageAfterDelete = map[string]string{
	"job.delete": "jobs", "schedule.delete": "schedules", "batch.delete": "batches", "endpoint.delete": "webhooks",
	"queue.delete": "queues", "workflow.delete": "workflows",
}

func source(ns, name string) *apiv1.WebhookName {
	return &apiv1.WebhookName{Namespace: ns, Kind: &apiv1.WebhookName_Source{Source: name}}
}

func endpoint(ns, name string) *apiv1.WebhookName {
	return &apiv1.WebhookName{Namespace: ns, Kind: &apiv1.WebhookName_Endpoint{Endpoint: name}}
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
	switch form.Get("do") {
	case "decoder.set":
		d.setDecoder(w, r)
		return
	case "token.create":
		d.createToken(w, r)
		return
	case "endpoint.set":
		d.setEndpoint(w, r)
		return
	case "link.create":
		d.createLink(w, r)
		return
	}
	if d.rejectsInput(w, r) {
		return
	}
	if rerunButtons[form.Get("do")] != "" && form.Has("previewed") {
		d.submitRerun(w, r)
		return
	}
	act := actions[form.Get("do")]
	switch form.Get("do") {
	case "jobs.all":
		act = withoutAPI(d.applyBulk)
	case "job.again":
		act = withoutAPI(d.runAgain)
	case "job.like":
		act = withoutAPI(d.startLike)
	}
	if act == nil || form.Get("name") == "" {
		d.refuse(w, r, http.StatusBadRequest, "unknown action")
		return
	}
	if page := d.confirmationFor(r.Context(), form); page != "" {
		redirect(w, page, http.StatusSeeOther)
		return
	}
	to, err := act(r.Context(), d.api, form)
	if err != nil {
		d.refuse(w, r, http.StatusConflict, errorText(err))
		return
	}
	if list := pageAfterDelete[form.Get("do")]; list != "" {
		to = address(list, "namespace", form.Get("namespace"))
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

// refuse renders the reason why an action failed. It keeps the input of a form that submits a job
// or a signal.
func (d *dashboard) refuse(w http.ResponseWriter, r *http.Request, status int, why string) {
	f := &frame{Title: "Action failed", Error: why, Back: d.back(r.PostForm.Get("back")), Token: csrfToken(w, r), Namespace: r.PostForm.Get("namespace")}
	switch r.PostForm.Get("do") {
	case "task.run", "job.again", "job.like", "workflow.run", "job.signal", "link.create":
		f.Typed = r.PostForm
	}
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

// withoutAPI adapts a method of the dashboard, which already has the API, to an action.
func withoutAPI(f func(context.Context, url.Values) (string, error)) action {
	return func(ctx context.Context, _ apiv1connect.FanfoldHandler, form url.Values) (string, error) {
		return f(ctx, form)
	}
}
