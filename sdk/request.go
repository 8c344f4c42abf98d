package sdk

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"time"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
	"github.com/fanfold/fanfold/sdk/internal/conn"
	"github.com/fanfold/fanfold/sdk/internal/jsontype"
	"github.com/fanfold/fanfold/sdk/internal/replay"
	"github.com/fanfold/fanfold/sdk/internal/worker"
)

// Request is a [Signal] with a reply (request-response; Temporal calls it an update). A workflow
// waits for its Signal like any other, and a task answers it with [Request.Reply] or
// [Request.Reject]. Callers use [Request.Call].
type Request[In, Out any] struct {
	*Signal[In]
}

// NewRequest declares a request. It panics if the name is invalid.
func NewRequest[In, Out any](name string) *Request[In, Out] {
	mustBeValidName("request", name)
	return &Request[In, Out]{NewSignal[In](name)}
}

// ErrNoReply means that a job has consumed a request, and then finished or continued as new without
// replying. The request may have had an effect.
var ErrNoReply = errors.New("no reply")

// RejectedError is the error of a request that the job has rejected. errors.Is and errors.As also
// find the declared error that the task gave to [Request.Reject]; see [DeclareError].
type RejectedError struct {
	Job     string // the job that consumed the request
	Type    string // code of a declared error, or else Go type of the error
	Message string
	Details any // the fields of a declared error type, as decoded JSON
}

func (e *RejectedError) Error() string { return "rejected by job " + e.Job + ": " + e.Message }

// Unwrap returns the error that is declared with the code in Type.
func (e *RejectedError) Unwrap() []error { return recognize(e.Type, e.Details) }

// Callee is the address of a request: a [Recipient] such as [ToJob], or [OrStart].
type Callee interface {
	// sendRequest sends the request that q describes, and returns its ID. The value is not encoded yet.
	sendRequest(ctx context.Context, c *Client, q *apiv1.SendSignalRequest) (id string, err error)
}

func (to Recipient) sendRequest(ctx context.Context, c *Client, q *apiv1.SendSignalRequest) (id string, err error) {
	to(q)
	if q.Value, err = c.seal(q.Value); err != nil {
		return "", err
	}
	err = c.retry(ctx, writeCall, func(ctx context.Context, api apiv1connect.FanfoldClient) error {
		res, err := api.SendSignal(ctx, q)
		if err == nil {
			id = res.GetRequest()
			c.retain(res.GetId(), true, q.Value)
		}
		return err
	})
	return id, err
}

// OrStart addresses a request to the job that holds a submission's [Unique] key, and creates that
// job if there is none. It is [WithSignal] for requests, and follows the same rules.
//
//	total, err := Add.Call(ctx, client, sdk.OrStart(Counter, 0, sdk.Unique(sdk.UniqueConfig{Key: "visits"})), 5)
func OrStart[In, Out any](u Submittable[In, Out], in In, opts ...SubmitOption) Callee {
	return &starter{u.Name(), u.definition(), in, opts}
}

type starter struct {
	name string
	unit definition
	in   any
	opts []SubmitOption
}

func (s *starter) sendRequest(ctx context.Context, c *Client, q *apiv1.SendSignalRequest) (id string, err error) {
	var sent *submission
	attach := submitFunc(func(set *submitSettings) {
		if set.job.Signal != nil {
			set.fail("OrStart: %w: a submission carries one signal or request: remove WithSignal", ErrInvalid)
		}
		set.job.Signal = &apiv1.JobSignal{Name: q.Name, Value: q.Value, Key: q.Key, By: q.By, Request: q.Request}
		set.job.Signal.Sum = q.Sum
		sent = &set.sent
	})
	if _, err := submit(ctx, c, s.unit, s.in, append(slices.Clip(s.opts), attach)); err != nil {
		return "", err
	}
	return sent.result.GetRequest(), nil
}

// Call sends the request and waits for its reply, for as long as ctx allows. It survives failovers:
// the job consumes the request once, and the reply belongs to this request.
//
// The error is a [*RejectedError] if the job has rejected the request or cannot decode it. It
// matches [ErrConflict] if the job finished without consuming it, or [ErrNoReply] if it did so
// without replying. If ctx ends first, the error matches [ErrOutcomeUnknown], and the request stays
// with the job. With [SignalKey], a later call gets the outcome of the same request, until 24 hours
// after it.
//
// A task keeps its slot while it waits. A compensation lends it, so that the recipient can run.
func (r *Request[In, Out]) Call(ctx context.Context, c *Client, to Callee, in In, opts ...SignalOption) (Out, error) {
	var out Out
	err := c.callRequest(ctx, r.name, to, (*In)(nil), in, opts, &out)
	return out, err
}

func (c *Client) callRequest(ctx context.Context, name string, to Callee, typ, in any, opts []SignalOption, out any) error {
	if x := replay.Of(ctx); x != nil {
		x.Effect("Request.Call keeps a slot that the recipient may need: use durable.Request, outside a step")
	}
	wrong := func(err error) error { return fmt.Errorf("sdk: request %s: %w", name, err) }
	doc, err := jsontype.Marshal(pointee(typ), in)
	if err != nil {
		return wrong(fmt.Errorf("%w: %w", ErrInvalid, err))
	}
	q := &apiv1.SendSignalRequest{Name: name, Namespace: c.cfg.Namespace, Value: doc, Request: true}
	for _, o := range opts {
		o(q)
	}
	if q.Key == "" {
		q.Key = "~" + rand.Text() // deduplicates retries
	}
	defer worker.LendWhileWaiting(ctx)()
	id, err := to.sendRequest(ctx, c, q)
	if err != nil {
		return wrong(err)
	}
	if doc, err = c.awaitReply(ctx, id); err != nil {
		return wrong(err)
	}
	if err := decode(doc, out); err != nil {
		return wrong(decodeError("reply", doc, pointee(out), err))
	}
	return nil
}

// replyWait is how long one poll for a reply waits at the node.
const replyWait = 15 * time.Second

// awaitReply waits for the outcome of a request that the cluster has accepted.
func (c *Client) awaitReply(ctx context.Context, id string) ([]byte, error) {
	q := &apiv1.AwaitReplyRequest{Request: id, Namespace: c.cfg.Namespace, WaitMs: replyWait.Milliseconds()}
	for {
		var res *apiv1.AwaitReplyResponse
		poll := callOptions{timeout: replyWait + conn.TryTimeout, endless: true}
		err := c.retry(ctx, poll, func(ctx context.Context, api apiv1connect.FanfoldClient) (err error) {
			res, err = api.AwaitReply(ctx, q)
			return err
		})
		if err != nil {
			if ctx.Err() != nil {
				err = context.Cause(ctx)
			}
			// Not %w for the cluster's errors: ErrNoLeader and ErrNotFound would promise that nothing was sent.
			if errors.Is(err, ErrNoLeader) || errors.Is(err, ErrNotFound) {
				err = errors.New(err.Error())
			}
			return nil, fmt.Errorf("%w: the job has the request, but no reply has arrived: %w", ErrOutcomeUnknown, err)
		}
		switch m := res; m.GetState() {
		case "PENDING":
		case "REPLIED":
			return c.unseal(m.GetValue())
		case "REJECTED":
			e := m.GetRejection()
			return nil, &RejectedError{Job: m.GetId(), Type: e.GetType(), Message: e.GetMessage(), Details: decodeDetails(e.GetDetails())}
		case "DROPPED":
			return nil, fmt.Errorf("%w: %s", ErrConflict, m.GetReason())
		default:
			return nil, fmt.Errorf("%w: %s", ErrNoReply, m.GetReason())
		}
	}
}

// Reply answers a request, in a task of the job that consumed it or of a child job. The reply is
// committed together with the task's result, so the caller never sees one from an attempt that has
// failed. The first reply to a request counts.
//
// Reply does nothing if to is a timeout or a plain signal. A task may send 1,000 replies with 256
// KiB in total ([ErrTooLarge]). Reply panics outside a task.
//
// A durable function commits up to 100 replies together. They reach their callers before the
// function runs a step, starts a call, blocks or returns.
func (r *Request[In, Out]) Reply(ctx context.Context, to Received[In], out Out) error {
	return reply(ctx, r.name, to.Request, (*Out)(nil), out)
}

func reply(ctx context.Context, name, request string, typ, out any) error {
	a := worker.AttemptOf(ctx, "Reply")
	doc, err := ownerOf(a).client.document(pointee(typ), out)
	if err != nil {
		return Permanent(fmt.Errorf("sdk: reply to %s: %w", name, err))
	}
	return a.StageReply(name, &apiv1.Reply{Request: request, Value: doc})
}

// Reject is like [Request.Reply], but the caller gets a [*RejectedError] that describes why. The
// task and its job continue. No [Codec] encodes the error.
func (r *Request[In, Out]) Reject(ctx context.Context, to Received[In], why error) error {
	return reject(ctx, r.name, to.Request, why)
}

func reject(ctx context.Context, name, request string, why error) error {
	a := worker.AttemptOf(ctx, "Reject")
	if why == nil {
		return Permanent(fmt.Errorf("sdk: reject %s: %w: the error is nil", name, ErrInvalid))
	}
	e := describe(why).Error
	return a.StageReply(name, &apiv1.Reply{Request: request, Rejection: &apiv1.TaskError{Type: e.Type, Message: e.Message, Details: e.Details}})
}
