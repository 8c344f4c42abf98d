package sdk

import (
	"context"
	"fmt"
	"reflect"

	"connectrpc.com/connect"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
	"github.com/fanfold/fanfold/sdk/internal/jsontype"
)

// ForkOption is an option of [Client.Fork].
type ForkOption func(*Client, *apiv1.ForkJobRequest) error

// WithInput replaces the input of the original job in the fork.
func WithInput(v any) ForkOption {
	return func(c *Client, q *apiv1.ForkJobRequest) error {
		doc, err := c.document(reflect.TypeOf(v), v)
		q.Input = &apiv1.Value{Inline: doc}
		return err
	}
}

// WithStepResult makes the fork use v as the result of an earlier step.
func WithStepResult(step string, v any) ForkOption {
	return func(c *Client, q *apiv1.ForkJobRequest) error {
		doc, err := c.document(reflect.TypeOf(v), v)
		if q.Results == nil {
			q.Results = map[string][]byte{}
		}
		q.Results[step] = doc
		return err
	}
}

// document encodes v, whose static type is t, as JSON and applies the client's codec.
func (c *Client) document(t reflect.Type, v any) ([]byte, error) {
	doc, err := jsontype.Marshal(t, v)
	if err != nil {
		return nil, err
	}
	return c.seal(doc)
}

// Fork starts a new job from a step of an existing one, in any state, and returns the new job's id.
//
// The fork runs the step from, every step after it, and every step that a retry would run again. It
// reuses the results of the other steps, and does not compensate those if it fails. If from is "",
// every step runs.
func (c *Client) Fork(ctx context.Context, id, from string, opts ...ForkOption) (newID string, err error) {
	q := &apiv1.ForkJobRequest{Id: id, Namespace: c.cfg.Namespace, From: from, NewId: NewJobID()}
	for _, o := range opts {
		if err := o(c, q); err != nil {
			return "", fmt.Errorf("sdk: fork job %s: %w: %w", id, ErrInvalid, err)
		}
	}
	err = c.mutate(ctx, "fork job "+id, func(ctx context.Context, api apiv1connect.FanfoldClient) error {
		_, err := api.ForkJob(ctx, connect.NewRequest(q))
		return err
	}, nil)
	return q.NewId, err
}

// ChangeInput replaces the input of an unfinished job. Steps that start later get the new input;
// branches that were already decided stay decided.
//
// It returns [ErrConflict] if a step that reads the input is running, has processed a part of it as
// a list, or may need it for compensation.
func (c *Client) ChangeInput(ctx context.Context, id string, v any) error {
	return c.changeInput(ctx, id, "", v)
}

// ChangeTaskInput replaces the input of one task that is queued, blocked or awaiting a retry.
func (c *Client) ChangeTaskInput(ctx context.Context, id, step string, v any) error {
	return c.changeInput(ctx, id, step, v)
}

func (c *Client) changeInput(ctx context.Context, id, step string, v any) error {
	doc, err := c.document(reflect.TypeOf(v), v)
	if err != nil {
		return fmt.Errorf("sdk: change the input of job %s: %w: %w", id, ErrInvalid, err)
	}
	value, err := c.value(ctx, doc, false)
	if err != nil {
		return fmt.Errorf("sdk: change the input of job %s: %w", id, err)
	}
	return c.mutate(ctx, "change the input of job "+id, func(ctx context.Context, api apiv1connect.FanfoldClient) error {
		_, err := api.ChangeInput(ctx, connect.NewRequest(&apiv1.ChangeInputRequest{Id: id, Namespace: c.cfg.Namespace, Step: step, Input: value}))
		return err
	}, nil)
}
