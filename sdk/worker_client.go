package sdk

import (
	"context"
	"errors"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
	"github.com/fanfold/fanfold/sdk/internal/conn"
	"github.com/fanfold/fanfold/sdk/internal/worker"
)

// workerClient implements worker.Client, which documents its methods.
type workerClient struct {
	clientInternals
	app *Client // that of the handlers
}

func (c workerClient) Router() *conn.Router { return c.router }

func (c workerClient) Stability() *conn.Stability { return &c.stability }

func (c workerClient) Unreachable() error { return c.reach.err() }

func (c workerClient) IsTransferWarningDue() bool { return c.transferWarnings.isDue() }

func (c workerClient) Seal(doc []byte) ([]byte, error) { return c.seal(doc) }

func (c workerClient) SealWhole(list []byte) ([]byte, error) { return c.sealWhole(list) }

func (c workerClient) Retain(job string, sealed []byte) { c.retain(job, true, sealed) }

func (c workerClient) UntilClosed(ctx context.Context) (context.Context, context.CancelFunc) {
	return c.untilClosed(ctx)
}

func (c workerClient) HoldConnections() (release func()) {
	releaseOwn := c.connections.Hold()
	releaseApp := c.app.connections.Hold()
	return func() {
		releaseOwn()
		releaseApp()
	}
}

func (c workerClient) Pick(ctx context.Context) (string, apiv1connect.FanfoldClient) {
	return c.pick(ctx)
}

func (c workerClient) Classify(base string, err error) worker.Verdict {
	v := c.classify(base, err)
	return worker.Verdict{Err: v.err, Final: v.final, AtOnce: v.atOnce, After: v.after}
}

func (c workerClient) Pause(ctx context.Context, failures int, v worker.Verdict) {
	pause := backoff{n: failures}
	pause.wait(ctx, verdict{atOnce: v.AtOnce, after: v.After})
}

func (c workerClient) CallForTask(ctx context.Context, call worker.Call) error {
	err := c.retry(ctx, taskCall, call)
	if errors.Is(err, ErrTooLarge) { // another attempt would repeat its effects, and meet the same limit
		return Permanent(err)
	}
	return err
}

func (c workerClient) HasCodec() bool { return c.cfg.Codec != nil }

func (c workerClient) HasView(ctx context.Context, job, view string) (has, denied bool) {
	at, err := c.readView(ctx, view, job, new(any))
	return !at.IsZero(), isDenied(err)
}

func (c workerClient) Value(ctx context.Context, doc []byte) (*apiv1.Value, error) {
	return c.value(ctx, doc)
}

// workerErrors implements worker.Errors.
type workerErrors struct{}

func (workerErrors) Describe(err error) *apiv1.Failure { return describe(err) }

func (workerErrors) Permanent(err error) error { return Permanent(err) }

func (workerErrors) Panicked(value any, stack []byte) error {
	return &PanicError{Value: value, Stack: stack}
}

func (workerErrors) Rejection(code, message string) error {
	return &APIError{Code: code, Message: message, kind: kinds[code]}
}

func (workerErrors) RejectionCode(err error) (code string, ok bool) {
	if rejected, ok := errors.AsType[*APIError](err); ok {
		return rejected.Code, true
	}
	return "", false
}
