package sdk

import (
	"context"
	"fmt"
	"net/http"
	"time"

	"connectrpc.com/connect"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
	"github.com/fanfold/fanfold/sdk/webhook"
)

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
	err = c.retry(ctx, writeCall, func(ctx context.Context, api apiv1connect.FanfoldClient) error {
		r, err := api.ChangeWebhook(ctx, connect.NewRequest(&apiv1.ChangeWebhookRequest{Name: c.endpointName(name), Change: "test"}))
		if err == nil {
			id = r.Msg.Delivery
		}
		return err
	})
	if err != nil {
		return "", fmt.Errorf("sdk: test webhook %s: %w", name, err)
	}
	return id, nil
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
