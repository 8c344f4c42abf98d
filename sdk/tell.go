package sdk

import (
	"context"
	"fmt"
	"iter"
	"maps"
	"time"

	"connectrpc.com/connect"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
)

// Attributes sets a job's search attributes, for JobFilter.Where and `fanfold job list --where`. A
// job may have 32 attributes and 4 KiB of them in total. A [Codec] does not encode them.
func Attributes(all map[string]string) SubmitOption {
	all = maps.Clone(all)
	return submitFunc(func(s *submitSettings) { s.options().Attributes = all })
}

// SetAttributes merges search attributes into those of the running task's job. An empty value
// removes an attribute. Searches see the change when the call returns. It panics outside a task.
func SetAttributes(ctx context.Context, all map[string]string) error {
	a := attemptOf(ctx, "SetAttributes")
	if err := a.tellJob(ctx, &apiv1.TellJobRequest{Attributes: all}); err != nil {
		return fmt.Errorf("sdk: set attributes: %w", err)
	}
	return nil
}

// View is queryable state that a job publishes, such as the status of an order. Publishers and
// readers share only its name, and may be different applications.
type View[T any] struct{ name string }

// NewView declares a view: queryable state of a job. It panics on an invalid name.
func NewView[T any](name string) *View[T] {
	mustBeValidName("view", name)
	return &View[T]{name: name}
}

// Publish replaces the view's value in the running task's job. The value is kept with the job
// whatever the task's outcome. It may have 64 KiB of JSON, and a job may have 16 views. Publish
// panics outside a task.
func (w *View[T]) Publish(ctx context.Context, v T) error {
	return publish(ctx, w.name, v)
}

func publish(ctx context.Context, view string, v any) error {
	a := attemptOf(ctx, "Publish")
	doc, err := a.encode(v)
	if err == nil {
		err = a.tellJob(ctx, &apiv1.TellJobRequest{Show: view, Value: doc})
	}
	if err != nil {
		return fmt.Errorf("sdk: publish view %s: %w", view, err)
	}
	return nil
}

func (a *attempt) tellJob(ctx context.Context, q *apiv1.TellJobRequest) error {
	s := a.session
	s.mu.Lock()
	q.Session = s.id
	s.mu.Unlock()
	q.Fence = &apiv1.Fence{Index: a.fence.index, Pos: a.fence.pos}
	q.Job, q.Step, q.Shard = a.msg.Job, a.msg.Task.GetStep(), a.msg.Task.GetShard()
	return s.worker.client.retry(ctx, writeCall, func(ctx context.Context, api apiv1connect.FanfoldClient) error {
		_, err := api.TellJob(ctx, connect.NewRequest(q))
		return err
	})
}

// Seen is a published value of a view.
type Seen[T any] struct {
	Value T
	At    time.Time // when it was published; zero: never, and Value is zero too
}

// Read returns the view's current value in a job.
func (w *View[T]) Read(ctx context.Context, c *Client, id string) (seen Seen[T], err error) {
	seen.At, err = c.readView(ctx, w.name, id, &seen.Value)
	return seen, err
}

// readView decodes a view's value into into, and returns when it was published.
func (c *Client) readView(ctx context.Context, view, id string, into any) (at time.Time, err error) {
	var all []*apiv1.Shown
	err = c.retry(ctx, readCall, func(ctx context.Context, api apiv1connect.FanfoldClient) error {
		res, err := api.ListShown(ctx, connect.NewRequest(&apiv1.ListShownRequest{Id: id, Namespace: c.cfg.Namespace, Name: view}))
		if err == nil {
			all = res.Msg.Shown
		}
		return err
	})
	for _, s := range all {
		var doc []byte
		if doc, err = c.unseal(s.Value); err == nil {
			err = decode(doc, into)
		}
		at = time.UnixMilli(s.AtMs)
	}
	if err != nil {
		return at, fmt.Errorf("sdk: view %s of job %s: %w", view, id, err)
	}
	return at, nil
}

// Follow yields the view's current value and then each new one, until the job finishes or an error
// occurs. It may skip values that were replaced quickly.
//
//	for seen, err := range OrderStatus.Follow(ctx, client, id) {
func (w *View[T]) Follow(ctx context.Context, c *Client, id string) iter.Seq2[Seen[T], error] {
	return func(yield func(Seen[T], error) bool) {
		var last time.Time
		for _, err := range c.Watch(ctx, id) {
			var seen Seen[T]
			if err == nil {
				seen, err = w.Read(ctx, c, id)
			}
			if err == nil && seen.At.Equal(last) || err == nil && seen.At.IsZero() {
				continue
			}
			last = seen.At
			if !yield(seen, err) || err != nil {
				return
			}
		}
	}
}
