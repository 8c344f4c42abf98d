package dashboard

import (
	"bytes"
	"cmp"
	"context"
	"net/url"

	"github.com/fanfold/fanfold/cluster/statusview"
	"github.com/fanfold/fanfold/dag"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/webhook"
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
	v.Of = statusview.FindEndpoint(known, v.Endpoint)
	return v, err
}

func (d *dashboard) delivery(ctx context.Context, q url.Values, _ *pageState) (any, error) {
	res, err := call(ctx, d.api.ListDeliveries, &apiv1.ListDeliveriesRequest{Namespace: q.Get("namespace"), Id: q.Get("id"), Consistency: stale})
	if len(res.GetDeliveries()) == 0 {
		return nil, cmp.Or(err, notFound("no such delivery"))
	}
	return res.GetDeliveries()[0], nil
}

// setSource creates or changes a webhook source.
func setSource(ctx context.Context, f *form) (saver, error) {
	s, name := &apiv1.WebhookSource{Scheme: "standard"}, &apiv1.WebhookName_Source{Source: f.name}
	q := &apiv1.SetWebhookRequest{Name: &apiv1.WebhookName{Namespace: f.namespace, Kind: name}}
	if q.CreateOnly = f.name == ""; q.CreateOnly {
		f.Notes = []string{"Senders post to /hooks/NAMESPACE/NAME on any node."}
		bind(f, "name", "Name", &name.Source, line("")).Required = true
		bindTask(ctx, f, &s.Graph, "", "")
	} else {
		res, err := call(ctx, f.api.ListWebhooks, &apiv1.ListWebhooksRequest{Namespace: f.namespace, Source: f.name})
		if len(res.GetSources()) != 1 || res.Sources[0].GetRevision() == "" { // a leader of 0.9 omits the graph
			return nil, cmp.Or(err, notFound("there is no such source, or the leader is not upgraded yet"))
		}
		s = res.Sources[0].GetSource()
		q.ExpectedRevision = f.edits(res.Sources[0].GetRevision())
		bindRouting(ctx, f, s)
	}
	q.Source = s
	var secret string
	bind(f, "scheme", "Signature scheme", &s.Scheme, oneOf("standard", "github", "stripe"))
	in := bind(f, "secret", "Secret", &secret, textOf("password", map[bool]string{false: "unchanged"}[q.CreateOnly]))
	if in.Required = q.CreateOnly; secret != "" {
		q.Secrets = []string{secret}
	}
	bind(f, "events", "Event types (comma-separated)", &s.Events, names)
	return saving(f.api.SetWebhook, q), nil
}

// bindRouting adds the fields for what a source does with a message. It offers a task only if the
// form can build the same graph again.
func bindRouting(ctx context.Context, f *form, s *apiv1.WebhookSource) {
	if s.Signal != "" {
		bind(f, "signal", "Signal", &s.Signal, line("")).Required = true
		bind(f, "about", "JSON pointer to its subject", &s.About, line("")).Required = true
	}
	if g, err := dag.Decode(s.Graph); err == nil {
		first := g.Step(0)
		if plain, _ := oneTask(first.Task, first.Options.Queue); bytes.Equal(plain, s.Graph) {
			bindTask(ctx, f, &s.Graph, first.Task, first.Options.Queue)
		} else {
			f.Notes = []string{"Its messages start the workflow " + g.Name + ", which the command line can replace."}
		}
	}
}

// setEndpoint creates or changes an endpoint. It shows a new secret before that takes effect, and
// sends the same one for a second click, which would otherwise evict the secret that receivers use.
func setEndpoint(ctx context.Context, f *form) (saver, error) {
	name := &apiv1.WebhookName_Endpoint{Endpoint: f.name}
	q := &apiv1.SetWebhookRequest{
		Name: &apiv1.WebhookName{Namespace: f.namespace, Kind: name}, Endpoint: new(apiv1.WebhookEndpoint),
	}
	if q.CreateOnly = f.name == ""; q.CreateOnly {
		bind(f, "name", "Name", &name.Endpoint, line("")).Required = true
	} else {
		known, err := call(ctx, f.api.ListWebhooks, &apiv1.ListWebhooksRequest{Namespace: f.namespace})
		old := statusview.FindEndpoint(known, f.name)
		if old == nil {
			return nil, cmp.Or(err, notFound("there is no such endpoint"))
		}
		q.Endpoint = old.GetEndpoint()
		q.ExpectedRevision = f.edits(old.GetRevision())
		bind(f, "rotate", "Rotate the secret; the previous one stays valid", &q.Rotate, checkbox)
	}
	bind(f, "url", "URL", &q.Endpoint.Url, line("https://")).Required = true
	bind(f, "events", "Events: job.success, job.failure, job.canceled, task.dead", &q.Endpoint.Events, names)
	bind(f, "workflows", "Workflows (comma-separated)", &q.Endpoint.Workflows, names)
	if q.CreateOnly || q.Rotate {
		_, secret := webhook.NewSecret()
		f.Secret = f.once("generated", secret)
		q.Secrets = []string{f.Secret}
	}
	return saving(f.api.SetWebhook, q), nil
}
