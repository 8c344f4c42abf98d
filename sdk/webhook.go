package sdk

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"net/http"
	"time"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
	"github.com/fanfold/fanfold/sdk/webhook"
)

// WebhookSourceStatus is a webhook source's settings and counters.
type WebhookSourceStatus = apiv1.WebhookSourceStatus

// WebhookEndpointStatus is a webhook endpoint's settings and counters.
type WebhookEndpointStatus = apiv1.WebhookEndpointStatus

// Webhooks lists the webhook sources and endpoints of the client's namespace, by name.
func (c *Client) Webhooks(ctx context.Context) (sources []*WebhookSourceStatus, endpoints []*WebhookEndpointStatus, err error) {
	res, err := c.unary(ctx, readCall, rpc.ListWebhooks, &apiv1.ListWebhooksRequest{Namespace: c.cfg.Namespace})
	if err != nil {
		return nil, nil, fmt.Errorf("sdk: webhooks: %w", err)
	}
	return res.GetSources(), res.GetEndpoints(), nil
}

func (c *Client) hasEndpoint(ctx context.Context, name string) (bool, error) {
	_, endpoints, err := c.Webhooks(ctx)
	for _, p := range endpoints {
		if p.Name == name {
			return true, err
		}
	}
	return false, err
}

func (c *Client) changeWebhook(ctx context.Context, n *apiv1.WebhookName, change, name string) error {
	var done error
	if change == "delete" {
		done = ErrNotFound
	}
	q := &apiv1.ChangeWebhookRequest{Name: n, Change: change}
	return c.mutate(ctx, change+" webhook "+name, sending(rpc.ChangeWebhook, q), done)
}

func (c *Client) sourceName(name string) *apiv1.WebhookName {
	return &apiv1.WebhookName{Namespace: c.cfg.Namespace, Kind: &apiv1.WebhookName_Source{Source: name}}
}

func (c *Client) endpointName(name string) *apiv1.WebhookName {
	return &apiv1.WebhookName{Namespace: c.cfg.Namespace, Kind: &apiv1.WebhookName_Endpoint{Endpoint: name}}
}

func (c *Client) setWebhook(ctx context.Context, q *apiv1.SetWebhookRequest) (res *apiv1.SetWebhookResponse, err error) {
	return c.unary(ctx, writeCall, rpc.SetWebhook, q)
}

// Signature schemes of inbound webhooks.
const (
	WebhookStandard = webhook.Standard // Standard Webhooks (standardwebhooks.com)
	WebhookGitHub   = webhook.GitHub
	WebhookStripe   = webhook.Stripe
)

// WebhookEvent is an inbound webhook message, as the input of the job that it starts.
type WebhookEvent[T any] struct {
	ID         string `json:"id"`                        // the sender's ID; deduplicated for 7 days
	Source     string `json:"source"`                    // name of the source
	Event      string `json:"event"`                     // the message's type; "" = it has none
	ReceivedMS int64  `json:"received_ms"`               // when a node received it, unix ms
	Payload    T      `json:"payload" fanfold:"foreign"` // the body
}

// WebhookSource configures an inbound webhook. Senders POST to http://NODE/hooks/NAMESPACE/NAME.
type WebhookSource struct {
	// Name identifies the source in the client's namespace. Required.
	Name string
	// Scheme is the sender's signature scheme. Default WebhookStandard.
	Scheme string
	// Secrets are one or two secrets that the sender may sign with; for WebhookStandard, "whsec_"
	// followed by base64. The cluster stores them and never returns them. Required for a new
	// source; if empty, an existing source keeps its secrets.
	Secrets []string
	// Rotate makes the one given secret the primary one, and keeps the old primary as the second.
	Rotate bool
	// Tolerance is the allowed skew of the sender's timestamp. Default 5 min, maximum 24 h. GitHub
	// sends no timestamp.
	Tolerance time.Duration
	// MaxBytes is the maximum body size. Default 1 MiB, at most 25 MiB.
	MaxBytes int
	// Events lists the event types that start jobs. Others are acknowledged and dropped. Default:
	// all except GitHub's ping.
	Events []string
	// Options apply to each job. Options for a single job (JobID, JobKey, StartAt, StartBy and
	// WithSignal) are rejected.
	Options []SubmitOption
}

// SetWebhookSource creates or updates an inbound webhook that starts a job of u for every message.
func SetWebhookSource[T, Out any](ctx context.Context, c *Client, s WebhookSource, u Submittable[WebhookEvent[T], Out]) error {
	return c.setUnitSource(ctx, &s, u.definition(), "", "")
}

// SetRawWebhookSource is the untyped form of [SetWebhookSource]. The graph's input is a
// [WebhookEvent].
func (c *Client) SetRawWebhookSource(ctx context.Context, s WebhookSource, graph []byte) error {
	return c.setJobSource(ctx, s, graph, new(apiv1.WebhookSource))
}

// SetSignalSource is [Signal.SetWebhookSource] with signal-with-start. If no job of u has the
// message's subject as its [Unique] key, it starts one with the message's body as input.
func SetSignalSource[T, Out any](ctx context.Context, c *Client, source WebhookSource, s *Signal[T], about string, u Submittable[T, Out]) error {
	return c.setUnitSource(ctx, &source, u.definition(), s.name, about)
}

// setUnitSource sets a source that starts jobs of u, and that signals them if signal is not empty.
func (c *Client) setUnitSource(ctx context.Context, s *WebhookSource, u definition, signal, about string) error {
	graph, err := u.encodedGraph()
	if err != nil {
		return err
	}
	s.Options = append(u.submitDefaults(), s.Options...)
	return c.setJobSource(ctx, *s, graph, &apiv1.WebhookSource{Signal: signal, About: about})
}

// setJobSource sets a source that starts jobs of graph. It adds the job's settings to the given API
// message.
func (c *Client) setJobSource(ctx context.Context, s WebhookSource, graph []byte, what *apiv1.WebhookSource) error {
	var o submitSettings
	for _, option := range s.Options {
		option.submitOption(&o)
	}
	if o.singleJobOnly() {
		o.fail("%w: JobID, JobKey, StartAt, StartBy and WithSignal apply only to a single job", ErrInvalid)
	}
	if len(o.errs) > 0 {
		return fmt.Errorf("sdk: webhook source %s: %w", s.Name, errors.Join(o.errs...))
	}
	graph, err := o.overridden(graph)
	if err != nil {
		return fmt.Errorf("sdk: webhook source %s: %w", s.Name, err)
	}
	what.Graph = graph
	what.Options = o.job.Options
	what.RetainMs = o.job.RetainMs
	return c.setSource(ctx, s, what)
}

// SetWebhookSource creates or updates an inbound webhook whose messages become this signal instead
// of jobs. about is a JSON pointer to the subject in a message, such as /data/order; the job that
// waits for the signal [About] that subject receives it. The signal's value is the body, of at most
// 256 KiB, and its idempotency key is the message's ID.
func (s *Signal[T]) SetWebhookSource(ctx context.Context, c *Client, source WebhookSource, about string) error {
	return c.setSignalSource(ctx, &source, s.name, about)
}

func (c *Client) setSignalSource(ctx context.Context, source *WebhookSource, signal, about string) error {
	if len(source.Options) > 0 {
		return fmt.Errorf("sdk: webhook source %s: %w: Options apply to jobs, but this source sends signals", source.Name, ErrInvalid)
	}
	return c.setSource(ctx, *source, &apiv1.WebhookSource{Signal: signal, About: about})
}

// setSource creates or updates a source. The given API message says whether it starts jobs or sends
// signals, and setSource fills in the rest from s.
func (c *Client) setSource(ctx context.Context, s WebhookSource, what *apiv1.WebhookSource) error {
	if s.MaxBytes < 0 || s.MaxBytes > 1<<30 {
		return fmt.Errorf("sdk: webhook source %s: %w: MaxBytes is %d", s.Name, ErrInvalid, s.MaxBytes)
	}
	what.Scheme = cmp.Or(s.Scheme, WebhookStandard)
	what.ToleranceMs = milliseconds(s.Tolerance)
	what.MaxBytes = uint32(s.MaxBytes)
	what.Events = s.Events
	if _, err := c.setWebhook(ctx, &apiv1.SetWebhookRequest{Name: c.sourceName(s.Name), Secrets: s.Secrets, Rotate: s.Rotate, Source: what}); err != nil {
		return fmt.Errorf("sdk: webhook source %s: %w", s.Name, err)
	}
	return nil
}

// PauseWebhookSource makes a source tell its senders to retry later.
func (c *Client) PauseWebhookSource(ctx context.Context, name string) error {
	return c.changeWebhook(ctx, c.sourceName(name), "pause", name)
}

// ResumeWebhookSource makes a paused source accept messages again.
func (c *Client) ResumeWebhookSource(ctx context.Context, name string) error {
	return c.changeWebhook(ctx, c.sourceName(name), "resume", name)
}

// DeleteWebhookSource deletes a source. Its running jobs continue.
func (c *Client) DeleteWebhookSource(ctx context.Context, name string) error {
	return c.changeWebhook(ctx, c.sourceName(name), "delete", name)
}

// WebhookEndpoint configures an outbound webhook: a URL that receives job events.
type WebhookEndpoint struct {
	// Name identifies the endpoint in the client's namespace. Required.
	Name string
	// URL is the http or https URL to POST to. Required. It must resolve to a public address,
	// unless the nodes allow others with --webhook-allow.
	URL string
	// Secrets are one or two signing secrets, each "whsec_" followed by base64. The cluster stores
	// them and never returns them. If empty, a new endpoint gets a generated secret and an existing
	// one keeps its secrets.
	Secrets []string
	// Rotate makes the given or a generated secret the primary one, and keeps the old primary as
	// the second. Deliveries are signed with both.
	Rotate bool
	// Events selects from job.success, job.failure, job.canceled and task.dead. Default: all.
	Events []string
	// Workflows limits events to these workflows or standalone tasks. Default: all.
	Workflows []string
	// Parallel is the number of concurrent deliveries. Default 4, maximum 64.
	Parallel int
	// Timeout limits one attempt, from 100 ms to 60 s. Default 15 s.
	Timeout time.Duration
}

// SetWebhookEndpoint creates or updates an outbound webhook. If it generates a signing secret, it
// returns it; the secret cannot be retrieved later.
func (c *Client) SetWebhookEndpoint(ctx context.Context, p WebhookEndpoint) (secret string, err error) {
	fail := func(err error) (string, error) { return "", fmt.Errorf("sdk: webhook endpoint %s: %w", p.Name, err) }
	if p.Parallel < 0 || p.Parallel > 1<<20 {
		return fail(fmt.Errorf("%w: Parallel is %d", ErrInvalid, p.Parallel))
	}
	secrets := p.Secrets
	if len(secrets) == 0 {
		made := p.Rotate
		if !made {
			has, err := c.hasEndpoint(ctx, p.Name)
			if err != nil {
				return fail(err)
			}
			made = !has
		}
		if made { // in the client, because a secret from the node could be lost with its response
			_, secret = webhook.NewSecret()
			secrets = []string{secret}
		}
	}
	_, err = c.setWebhook(ctx, &apiv1.SetWebhookRequest{
		Name: c.endpointName(p.Name), Secrets: secrets, Rotate: p.Rotate,
		Endpoint: &apiv1.WebhookEndpoint{
			Url: p.URL, Events: p.Events, Workflows: p.Workflows, Parallel: uint32(p.Parallel), TimeoutMs: milliseconds(p.Timeout),
		},
	})
	if err != nil {
		return fail(err)
	}
	return secret, nil
}

// PauseWebhookEndpoint suspends an endpoint's deliveries. Up to 100,000 are queued meanwhile.
func (c *Client) PauseWebhookEndpoint(ctx context.Context, name string) error {
	return c.changeWebhook(ctx, c.endpointName(name), "pause", name)
}

// ResumeWebhookEndpoint resumes deliveries to an endpoint that was paused, or disabled by a 410
// response.
func (c *Client) ResumeWebhookEndpoint(ctx context.Context, name string) error {
	return c.changeWebhook(ctx, c.endpointName(name), "resume", name)
}

// DeleteWebhookEndpoint deletes an endpoint and its deliveries.
func (c *Client) DeleteWebhookEndpoint(ctx context.Context, name string) error {
	return c.changeWebhook(ctx, c.endpointName(name), "delete", name)
}

// TestWebhookEndpoint sends a webhook.test event and returns the delivery's ID.
func (c *Client) TestWebhookEndpoint(ctx context.Context, name string) (id string, err error) {
	q := &apiv1.ChangeWebhookRequest{Name: c.endpointName(name), Change: "test"}
	res, err := c.unary(ctx, writeCall, rpc.ChangeWebhook, q)
	if err != nil {
		return "", fmt.Errorf("sdk: test webhook %s: %w", name, err)
	}
	return res.GetDelivery(), nil
}

// VerifyWebhook verifies a delivery in a receiver. It must be signed with one of secrets, in the
// form that [Client.SetWebhookEndpoint] uses, and be at most 5 minutes old. id is the same in every
// attempt; use it to deduplicate.
func VerifyWebhook(h http.Header, body []byte, secrets ...string) (id string, err error) {
	var keys [][]byte
	for _, s := range secrets {
		key, err := webhook.ParseSecret(webhook.Standard, s)
		if err != nil {
			return "", err
		}
		keys = append(keys, key)
	}
	m, err := webhook.Verify(webhook.Standard, h, body, keys, time.Now(), 5*time.Minute)
	return m.ID, err
}

// Delivery is a pending or finished delivery of an event to a webhook endpoint.
type Delivery = apiv1.Delivery

// Deliveries yields an endpoint's deliveries, newest first: all that are PENDING, and the last
// 1,000 that are DELIVERED or FAILED. An empty state selects all.
func (c *Client) Deliveries(ctx context.Context, endpoint, state string) iter.Seq2[*Delivery, error] {
	return pages(ctx, c, "deliveries of "+endpoint,
		func(ctx context.Context, api apiv1connect.FanfoldClient, token string) ([]*Delivery, string, error) {
			res, err := api.ListDeliveries(ctx, &apiv1.ListDeliveriesRequest{
				Namespace: c.cfg.Namespace, Endpoint: endpoint, State: state, PageToken: token,
			})
			if err != nil {
				return nil, "", err
			}
			return res.Deliveries, res.NextPageToken, nil
		})
}

// Delivery returns one delivery, including its body.
func (c *Client) Delivery(ctx context.Context, id string) (*Delivery, error) {
	page, err := c.deliveryPage(ctx, &apiv1.ListDeliveriesRequest{Namespace: c.cfg.Namespace, Id: id})
	if err != nil {
		return nil, fmt.Errorf("sdk: delivery %s: %w", id, err)
	}
	return page.Deliveries[0], nil
}

func (c *Client) deliveryPage(ctx context.Context, q *apiv1.ListDeliveriesRequest) (page *apiv1.ListDeliveriesResponse, err error) {
	return c.unary(ctx, readCall, rpc.ListDeliveries, q)
}

// ReplayDelivery repeats a delivery in any state, with the same ID.
func (c *Client) ReplayDelivery(ctx context.Context, id string) error {
	_, err := c.replay(ctx, &apiv1.ReplayDeliveryRequest{Namespace: c.cfg.Namespace, Id: id})
	return err
}

// ReplayDeliveries repeats an endpoint's failed deliveries that were created at or after the given
// time, and returns their number. The zero time selects all that are retained.
func (c *Client) ReplayDeliveries(ctx context.Context, endpoint string, since time.Time) (int, error) {
	q := &apiv1.ReplayDeliveryRequest{Namespace: c.cfg.Namespace, Endpoint: endpoint}
	if !since.IsZero() {
		q.SinceMs = since.UnixMilli()
	}
	return c.replay(ctx, q)
}

func (c *Client) replay(ctx context.Context, q *apiv1.ReplayDeliveryRequest) (n int, err error) {
	res, err := c.unary(ctx, writeCall, rpc.ReplayDelivery, q)
	if err != nil {
		return 0, fmt.Errorf("sdk: replay: %w", err)
	}
	return int(res.GetReplayed()), nil
}
