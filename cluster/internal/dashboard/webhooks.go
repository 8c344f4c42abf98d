package dashboard

import (
	"context"
	"net/http"
	"net/url"
	"slices"
	"strings"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
	"github.com/fanfold/fanfold/sdk/webhook"
)

// The choices in the webhook forms.
var (
	webhookSchemes = []string{"standard", "github", "stripe"}
	webhookEvents  = []string{"job.success", "job.failure", "job.canceled", "task.dead"}
)

func (d *dashboard) webhooks(ctx context.Context, q url.Values, _ *pageState) (any, error) {
	return call(ctx, d.api.ListWebhooks, &apiv1.ListWebhooksRequest{Namespace: q.Get("namespace"), Consistency: stale})
}

type deliveriesView struct {
	Endpoint, State string
	States          []string
	Of              *apiv1.WebhookEndpointStatus // nil if the endpoint was deleted
	Deliveries      []*apiv1.Delivery
	Next            string
}

// deliveries lists the past and pending deliveries of an endpoint.
func (d *dashboard) deliveries(ctx context.Context, q url.Values, _ *pageState) (any, error) {
	v := &deliveriesView{Endpoint: q.Get("endpoint"), State: q.Get("state"), States: []string{"PENDING", "DELIVERED", "FAILED"}}
	res, err := call(ctx, d.api.ListDeliveries, &apiv1.ListDeliveriesRequest{Namespace: q.Get("namespace"), Endpoint: v.Endpoint, State: v.State,
		PageSize: maxRows, PageToken: q.Get("after"), Consistency: stale})
	if err != nil {
		return nil, err
	}
	v.Deliveries, v.Next = res.GetDeliveries(), res.GetNextPageToken()
	known, err := call(ctx, d.api.ListWebhooks, &apiv1.ListWebhooksRequest{Namespace: q.Get("namespace"), Consistency: stale})
	v.Of = endpointIn(known, v.Endpoint)
	return v, err
}

func endpointIn(known *apiv1.ListWebhooksResponse, name string) *apiv1.WebhookEndpointStatus {
	for _, e := range known.GetEndpoints() {
		if e.GetName() == name {
			return e
		}
	}
	return nil
}

func (d *dashboard) delivery(ctx context.Context, q url.Values, _ *pageState) (any, error) {
	res, err := call(ctx, d.api.ListDeliveries, &apiv1.ListDeliveriesRequest{Namespace: q.Get("namespace"), Id: q.Get("id"), Consistency: stale})
	if err != nil {
		return nil, err
	}
	if len(res.GetDeliveries()) == 0 {
		return nil, notFound("no such delivery")
	}
	return res.GetDeliveries()[0], nil
}

// setSource creates or changes a webhook source. Settings that the form lacks are kept, but the
// task must be given again, because listings omit it.
func setSource(ctx context.Context, api apiv1connect.FanfoldHandler, form url.Values) (string, error) {
	ns, name := form.Get("namespace"), strings.TrimSpace(form.Get("name"))
	known, err := call(ctx, api.ListWebhooks, &apiv1.ListWebhooksRequest{Namespace: ns})
	if err != nil {
		return "", err
	}
	s := new(apiv1.WebhookSource)
	if i := slices.IndexFunc(known.GetSources(), func(s *apiv1.WebhookSourceStatus) bool { return s.GetName() == name }); i >= 0 {
		s = known.GetSources()[i].GetSource()
	}
	if s.Graph, err = oneTask(strings.TrimSpace(form.Get("task")), form.Get("queue")); err != nil {
		return "", err
	}
	s.Scheme, s.Events = form.Get("scheme"), listField(form, "events")
	s.Signal, s.About = "", ""
	q := &apiv1.SetWebhookRequest{Name: source(ns, name), Source: s}
	if secret := strings.TrimSpace(form.Get("secret")); secret != "" {
		q.Secrets = []string{secret}
	}
	_, err = call(ctx, api.SetWebhook, q)
	return "", err
}

// setEndpoint creates or changes an endpoint. If that generates a secret, the response shows it.
func (d *dashboard) setEndpoint(w http.ResponseWriter, r *http.Request) {
	secret, err := changeEndpoint(r.Context(), d.api, r.PostForm)
	switch {
	case err != nil:
		d.refuse(w, r, http.StatusConflict, errorText(err))
	case secret == "":
		redirect(w, d.back(r.PostForm.Get("back")), http.StatusSeeOther)
	default:
		d.showSecret(w, r, "endpoint", "Endpoint "+r.PostForm.Get("name"), secret)
	}
}

func changeEndpoint(ctx context.Context, api apiv1connect.FanfoldHandler, form url.Values) (secret string, err error) {
	ns, name := form.Get("namespace"), strings.TrimSpace(form.Get("name"))
	known, err := call(ctx, api.ListWebhooks, &apiv1.ListWebhooksRequest{Namespace: ns})
	if err != nil {
		return "", err
	}
	e, rotate := new(apiv1.WebhookEndpoint), form.Get("rotate") == "true"
	existing := endpointIn(known, name)
	if existing != nil {
		e = existing.GetEndpoint()
	}
	e.Url = strings.TrimSpace(form.Get("url"))
	e.Events, e.Workflows = form["event"], listField(form, "workflows")
	q := &apiv1.SetWebhookRequest{Name: endpoint(ns, name), Endpoint: e, Rotate: existing != nil && rotate}
	if existing == nil || rotate { // generated here, because a lost API response would lose it
		_, secret = webhook.NewSecret()
		q.Secrets = []string{secret}
	}
	_, err = call(ctx, api.SetWebhook, q)
	return secret, err
}

// replayFailed retries all failed deliveries of an endpoint.
func replayFailed(ctx context.Context, api apiv1connect.FanfoldHandler, form url.Values) (string, error) {
	_, err := call(ctx, api.ReplayDelivery, &apiv1.ReplayDeliveryRequest{Namespace: form.Get("namespace"), Endpoint: form.Get("name")})
	return "", err
}
