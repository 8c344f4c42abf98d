package dashboard

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/subtle"
	"net/http"
	"net/url"

	"connectrpc.com/connect"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
)

// formMax bounds what a button sends.
const formMax = 1 << 20 // an input of a task has 256 KiB, and forms write three bytes for a quote

// why is told with each change that has a reason.
const why = "manually, from the dashboard"

// action is what a button does, and the page to go to after it; "": the one that the button is on. The form has a name (a job's id, a
// queue, a schedule, a group of dead jobs) and its namespace.
type action func(ctx context.Context, api apiv1connect.FanfoldHandler, form url.Values) (to string, err error)

// on makes an action of a call of the API: each is one that the command line makes too.
func on[Q, R any](f func(apiv1connect.FanfoldHandler, context.Context, *connect.Request[Q]) (*connect.Response[R], error), q func(ns, name string) *Q) action {
	return func(ctx context.Context, api apiv1connect.FanfoldHandler, form url.Values) (string, error) {
		_, err := f(api, ctx, connect.NewRequest(q(form.Get("namespace"), form.Get("name"))))
		return "", err
	}
}

// withoutAPI makes an action of a method of the dashboard, which has its own API.
func withoutAPI(f func(context.Context, url.Values) (string, error)) action {
	return func(ctx context.Context, _ apiv1connect.FanfoldHandler, form url.Values) (string, error) {
		return f(ctx, form)
	}
}

// actions by the value that the button sends.
var actions = map[string]action{
	"task.run": runTask,
	"job.cancel": on(apiv1connect.FanfoldHandler.CancelJob, func(ns, name string) *apiv1.CancelJobRequest {
		return &apiv1.CancelJobRequest{Id: name, Namespace: ns, Reason: why}
	}),
	"job.retry": on(apiv1connect.FanfoldHandler.RetryJob, func(ns, name string) *apiv1.RetryJobRequest {
		return &apiv1.RetryJobRequest{Id: name, Namespace: ns}
	}),
	"job.now": on(apiv1connect.FanfoldHandler.RetryNow, func(ns, name string) *apiv1.RetryNowRequest {
		return &apiv1.RetryNowRequest{Id: name, Namespace: ns}
	}),
	"job.start": on(apiv1connect.FanfoldHandler.StartJob, func(ns, name string) *apiv1.StartJobRequest {
		return &apiv1.StartJobRequest{Id: name, Namespace: ns}
	}),
	"job.pause": on(apiv1connect.FanfoldHandler.PauseJob, func(ns, name string) *apiv1.PauseJobRequest {
		return &apiv1.PauseJobRequest{Id: name, Namespace: ns, Reason: why}
	}),
	"job.resume": on(apiv1connect.FanfoldHandler.ResumeJob, func(ns, name string) *apiv1.ResumeJobRequest {
		return &apiv1.ResumeJobRequest{Id: name, Namespace: ns}
	}),
	"job.hold": func(ctx context.Context, api apiv1connect.FanfoldHandler, form url.Values) (string, error) {
		_, err := call(ctx, api.PauseJob, &apiv1.PauseJobRequest{Id: form.Get("name"), Namespace: form.Get("namespace"), Before: form.Get("before"), Reason: why})
		return "", err
	},
	"job.bind":   bindJob,
	"job.change": changeInput,
	"job.fork":   forkJob,
	"jobs.roll":  rollJobs,
	"job.delete": on(apiv1connect.FanfoldHandler.PurgeJob, func(ns, name string) *apiv1.PurgeJobRequest {
		return &apiv1.PurgeJobRequest{Id: name, Namespace: ns}
	}),
	"job.move":   moveJob,
	"map.set":    setMap,
	"job.signal": sendSignal,
	"dead.stop": on(apiv1connect.FanfoldHandler.StopRedrive, func(ns, name string) *apiv1.StopRedriveRequest {
		return &apiv1.StopRedriveRequest{Id: name, Namespace: ns}
	}),
	"dead.retry": on(apiv1connect.FanfoldHandler.StartRedrive, func(ns, name string) *apiv1.StartRedriveRequest {
		return &apiv1.StartRedriveRequest{Namespace: ns, Filter: &apiv1.DeadFilter{Fingerprint: name}, Reason: why}
	}),
	"dead.discard": on(apiv1connect.FanfoldHandler.StartRedrive, func(ns, name string) *apiv1.StartRedriveRequest {
		return &apiv1.StartRedriveRequest{Namespace: ns, Filter: &apiv1.DeadFilter{Fingerprint: name}, Reason: why, Discard: true}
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
	"queue.set":         setQueue,
	"limit.set":         setLimit,
	"limit.delete":      deleteLimit,
	"schedule.set":      setSchedule,
	"schedule.backfill": backfill,
	"schedule.delete": on(apiv1connect.FanfoldHandler.DeleteSchedule, func(ns, name string) *apiv1.DeleteScheduleRequest {
		return &apiv1.DeleteScheduleRequest{Namespace: ns, Name: name}
	}),
	"schedule.pause": on(apiv1connect.FanfoldHandler.PauseSchedule, func(ns, name string) *apiv1.PauseScheduleRequest {
		return &apiv1.PauseScheduleRequest{Namespace: ns, Name: name, Note: why}
	}),
	"schedule.resume": on(apiv1connect.FanfoldHandler.ResumeSchedule, func(ns, name string) *apiv1.ResumeScheduleRequest {
		return &apiv1.ResumeScheduleRequest{Namespace: ns, Name: name}
	}),
	"schedule.trigger": on(apiv1connect.FanfoldHandler.TriggerSchedule, func(ns, name string) *apiv1.TriggerScheduleRequest {
		return &apiv1.TriggerScheduleRequest{Namespace: ns, Name: name}
	}),
	"batch.cancel": on(apiv1connect.FanfoldHandler.CancelBatch, func(ns, name string) *apiv1.CancelBatchRequest {
		return &apiv1.CancelBatchRequest{Id: name, Namespace: ns, Reason: why}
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
	"delivery.failed": deliverFailed,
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

// gone are the actions after which there is no such page any more, with the list to go to.
var gone = map[string]string{"job.delete": "jobs", "schedule.delete": "schedules", "batch.delete": "batches", "endpoint.delete": "webhooks"}

func source(ns, name string) *apiv1.WebhookName {
	return &apiv1.WebhookName{Namespace: ns, Kind: &apiv1.WebhookName_Source{Source: name}}
}

func endpoint(ns, name string) *apiv1.WebhookName {
	return &apiv1.WebhookName{Namespace: ns, Kind: &apiv1.WebhookName_Endpoint{Endpoint: name}}
}

// sendSignal gives a job what it waits for.
func sendSignal(ctx context.Context, api apiv1connect.FanfoldHandler, form url.Values) (string, error) {
	value, err := document(form)
	if err != nil {
		return "", err
	}
	_, err = call(ctx, api.SendSignal, &apiv1.SendSignalRequest{Namespace: form.Get("namespace"), Id: form.Get("name"), Name: form.Get("signal"), Value: value, By: why})
	return "", err
}

// runTask submits a job of one task.
func runTask(ctx context.Context, api apiv1connect.FanfoldHandler, form url.Values) (string, error) {
	graph, err := oneTask(form.Get("name"), form.Get("queue"))
	if err != nil {
		return "", err
	}
	input, err := document(form)
	if err != nil {
		return "", err
	}
	return newJob(ctx, api, form.Get("namespace"), graph, input)
}

// do is where every form goes. After it the browser is sent back to the page.
func (d *dashboard) do(w http.ResponseWriter, r *http.Request) {
	r.Body = http.MaxBytesReader(w, r.Body, formMax)
	if err := r.ParseForm(); err != nil {
		d.refuse(w, r, http.StatusBadRequest, "invalid form: "+err.Error())
		return
	}
	form := r.PostForm
	if subtle.ConstantTimeCompare([]byte(form.Get("token")), []byte(tokenOf(w, r))) != 1 {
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
	act := actions[form.Get("do")]
	switch form.Get("do") {
	case "jobs.all":
		act = withoutAPI(d.all)
	case "retries.now":
		act = withoutAPI(d.retryGroup)
	case "job.again":
		act = d.again
	}
	if act == nil || form.Get("name") == "" {
		d.refuse(w, r, http.StatusBadRequest, "unknown action")
		return
	}
	to, err := act(r.Context(), d.api, form)
	if err != nil {
		d.refuse(w, r, http.StatusConflict, told(err))
		return
	}
	if list := gone[form.Get("do")]; list != "" {
		to = address(list, "namespace", form.Get("namespace"))
	}
	goTo(w, cmp.Or(to, d.back(form.Get("back"))), http.StatusSeeOther)
}

// back is a page of this folder, whatever a form says.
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

// refuse says why nothing was done. What was typed stays.
func (d *dashboard) refuse(w http.ResponseWriter, r *http.Request, status int, why string) {
	f := &frame{Title: "Action failed", Error: why, Back: d.back(r.PostForm.Get("back")), Token: tokenOf(w, r), Namespace: r.PostForm.Get("namespace")}
	if do := r.PostForm.Get("do"); do == "task.run" || do == "job.again" {
		f.Typed = r.PostForm
	}
	w.Header().Set("Content-Type", "text/html; charset=utf-8")
	w.WriteHeader(status)
	d.render(w, "refused", f)
}

// elsewhere answers a form that seems to come from another website.
func (d *dashboard) elsewhere(w http.ResponseWriter, r *http.Request) {
	d.refuse(w, r, http.StatusForbidden, "cross-site request rejected. If the dashboard is behind a proxy, "+
		"configure the proxy to forward the Host header")
}

// tokenOf is in a page's forms and in a cookie, so that another website cannot send one. A node keeps none of them: behind a proxy a form
// may come to another node than its page did.
func tokenOf(w http.ResponseWriter, r *http.Request) string {
	const name = "fanfold-form"
	if c, err := r.Cookie(name); err == nil && c.Value != "" {
		return c.Value
	}
	c := &http.Cookie{Name: name, Value: rand.Text(), HttpOnly: true, SameSite: http.SameSiteLaxMode} // without a path: a proxy may have one before it
	http.SetCookie(w, c)
	r.AddCookie(c)
	return c.Value
}
