package durable

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"reflect"
	"strings"
	"time"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/internal/replay"
)

// Sending is a step that calls the application's client with an idempotency key. So tokens, quotas and
// interceptors apply as they do to any sender.

// Send sends a signal to another job, once. With [sdk.OrStart] it is signal-with-start. The error
// matches [sdk.ErrNotFound] or [sdk.ErrConflict] if no job can take it; others are retried like those
// of a [Step]. The step's name is "send" and that of the signal. It uses [sdk.ClientOf].
//
// It waits at a quota or a full inbox, without a slot.
//
// That wait has a backoff of up to about 30 seconds. It uses up attempts only if the recipient with
// the full inbox is itself waiting for the sender, or if a request has already waited for its
// timeout. All waiting senders together can exceed a quota by at most 100,000 jobs and 256 MiB.
func Send[T any](ctx context.Context, signal *sdk.Signal[T], to sdk.Callee, v T) error {
	_, err := message{step: "send " + signal.Name(), signal: signal.Name(), to: to, typ: reflect.TypeFor[T](), value: v}.send(ctx)
	return err
}

// Request sends a request like [Send], and waits for its reply without a slot. The errors are those of
// [sdk.Request.Call]. A timeout of 0 means none. When it expires, the error matches [ErrTimeout], and
// the request stays with its recipient.
func Request[In, Out any](ctx context.Context, r *sdk.Request[In, Out], to sdk.Callee, in In, timeout time.Duration) (Out, error) {
	sdkInternals.CheckUnit("durable.Request", timeout)
	var out Out
	m := message{step: "request " + r.Name(), signal: r.Name(), request: true, to: to, typ: reflect.TypeFor[In](), value: in}
	m.timeout = timeout
	err := m.call(ctx, &out)
	return out, err
}

// StartDetached submits an independent job, once, and returns its ID. The function does not wait for
// it, cancel it or compensate it. It takes all options of a submission, such as [sdk.RunIn], and is a
// step like [Send], whose name is "start" and that of u.
func StartDetached[In, Out any](ctx context.Context, u sdk.Submittable[In, Out], in In, opts ...sdk.SubmitOption) (id string, err error) {
	return message{step: "start " + u.Name(), to: sdk.OrStart(u, in, opts...), typ: reflect.TypeFor[In](), value: in}.send(ctx)
}

// message is a signal, a request, or without a signal's name a submission.
type message struct {
	step, signal string
	request      bool
	to           sdk.Callee
	typ          reflect.Type
	value        any
	timeout      time.Duration // of a request
}

func (m message) send(ctx context.Context) (id string, err error) {
	x := executionOf(ctx, m.step)
	input, err := sdkInternals.EncodeInput(ctx, m.typ, m.value)
	address, start, startErr := sdkInternals.Address(ctx, m.to, m.signal)
	if err := errors.Join(err, startErr); err != nil {
		x.Fail(&replay.MisuseError{Text: fmt.Sprintf("%s: %v", m.step, err)})
	}
	to := digest(address)
	d := delivery{m, x, to, input, start}
	run := func(ctx context.Context) ([]byte, error) {
		r, err := d.run(ctx)
		if err != nil {
			return nil, err
		}
		return sdkInternals.EncodeValue(ctx, "result", reflect.TypeFor[receipt](), r)
	}
	var sent receipt
	e := x.Step(ctx, m.step, replay.StepOptions{Differs: d.differs}, run, decoder(ctx, "result", &sent))
	if e.Err == nil {
		x.CheckSent(e, string(sent.To) == string(to), sent.Value, input)
		if start != nil {
			x.CheckSent(e, true, sent.Start, start)
		}
		return sent.ID, nil
	}
	if code, refused := strings.CutPrefix(e.Err.Type, replay.RefusedPrefix); refused {
		return "", fmt.Errorf("%s: %w", m.step, sdkInternals.Refusal(code, e.Err.Message))
	}
	return "", stepError(m.step, e)
}

func (m message) call(ctx context.Context, out any) error {
	x := executionOf(ctx, "Request")
	id, err := m.send(ctx)
	if err != nil {
		return err
	}
	request, _ := hex.DecodeString(id) // the cluster has encoded it
	e := x.Reply("reply to "+m.signal, request, m.timeout, decoder(ctx, "reply", out))
	switch kind := replyErrors[e.Err.GetType()]; {
	case e.Err == nil:
		return nil
	case kind != nil:
		return fmt.Errorf("%s: %w: %s", m.step, kind, e.Err.Message)
	}
	return fmt.Errorf("%s: %w", m.step, &sdk.RejectedError{Job: e.Job, Type: e.Err.Type, Message: e.Err.Message, Details: detailsOf(e.Err)})
}

// replyErrors has the recorded outcomes of a request that are neither a reply nor a rejection.
var replyErrors = map[string]error{
	"fanfold.SignalTimeout":  ErrTimeout,
	"fanfold.NoReply":        sdk.ErrNoReply,
	"fanfold.RequestDropped": sdk.ErrConflict,
	"fanfold.ReplyExpired":   sdk.ErrOutcomeUnknown,
	replay.ErrorBadSignal:    sdk.ErrTypeMismatch,
}
