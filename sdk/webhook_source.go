package sdk

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/webhook"
)

// Signature schemes of inbound webhooks.
const (
	WebhookStandard = webhook.Standard // Standard Webhooks (standardwebhooks.com)
	WebhookGitHub   = webhook.GitHub
	WebhookStripe   = webhook.Stripe
)

// WebhookEvent is an inbound webhook message, as the input of the job that it starts.
type WebhookEvent[T any] struct {
	ID         string `json:"id"`          // the sender's ID; deduplicated for 7 days
	Source     string `json:"source"`      // name of the source
	Event      string `json:"event"`       // the message's type; "" = it has none
	ReceivedMS int64  `json:"received_ms"` // when a node received it, unix ms
	Payload    T      `json:"payload"`     // the body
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

// setJobSource sets a source that starts jobs of graph. It adds the job's settings to what.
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

// setSource sets a source. what says how its messages are handled.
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
