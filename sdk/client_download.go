package sdk

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"connectrpc.com/connect"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
	"github.com/fanfold/fanfold/sdk/api/wire"
	"github.com/fanfold/fanfold/sdk/internal/timeout"
)

// read streams a stored value into w. Values are immutable, so a broken stream is restarted and the
// bytes already written are skipped.
func (c *Client) read(ctx context.Context, what *apiv1.ReadValueRequest, w io.Writer) error {
	what.Namespace = c.cfg.Namespace
	d := download{client: c, what: what, out: wire.Download{To: w}, resumedAt: -1}
	if _, has := ctx.Deadline(); has && !what.Partial {
		d.stallTimeout = defaultTimeout
	}
	ctx, progress, stop := untilStalled(ctx)
	defer stop()
	d.progress = progress
	err := c.retry(ctx, downloadCall, d.try)
	if d.failed != nil {
		return d.failed
	}
	return err
}

// untilStalled is the default timeout of a download, which restarts with each call of progress. A
// limit on the whole value would make a slow link start over forever. A caller's deadline replaces
// it.
func untilStalled(ctx context.Context) (_ context.Context, progress, stop func()) {
	if _, has := ctx.Deadline(); has {
		return ctx, func() {}, func() {}
	}
	ctx, cancel := context.WithCancelCause(ctx)
	timer := time.AfterFunc(defaultTimeout, func() { cancel(context.DeadlineExceeded) })
	return ctx, func() { timer.Reset(defaultTimeout) }, func() { timer.Stop(); cancel(nil) }
}

// download is the state of one read, across its streams.
type download struct {
	client    *Client
	what      *apiv1.ReadValueRequest
	out       wire.Download
	progress  func()
	resumedAt int   // the bytes that were written when the current stream began
	failed    error // ends the call without a retry
	// stallTimeout ends a stream that delivers nothing, so that it is restarted before a distant
	// deadline. Keep-alive messages show a stall sooner, but a proxy may strip the header that
	// offers them. It is 0 if untilStalled applies, or if the value cannot be resumed.
	stallTimeout time.Duration
}

// try reads the value from one stream.
func (d *download) try(ctx context.Context, api apiv1connect.FanfoldClient) error {
	began := time.Now()
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil) // ends the stream on an early return
	err := d.copy(ctx, api, cancel)
	if stall := context.Cause(ctx); err != nil && errors.Is(stall, wire.ErrSilent) {
		d.stallTimeout *= 2 // so that a message on a very slow link arrives in the end
		d.client.noteRetriedTransfer(downloadCall.transfer, began, stall)
		return stall
	}
	return err
}

func (d *download) copy(ctx context.Context, api apiv1connect.FanfoldClient, abort context.CancelCauseFunc) error {
	stopTimer := d.startTimer(abort)
	defer func() { stopTimer() }()
	stream, err := api.ReadValue(ctx, connect.NewRequest(d.what))
	if err != nil {
		return err
	}
	defer stream.Close()
	d.out.Restart()
	// Repeated bytes count as progress, unless the stream keeps breaking at the same place.
	hasAdvanced := d.out.Written > d.resumedAt
	d.resumedAt = d.out.Written
	for stream.Receive() {
		stopTimer() // a slow writer is no stall
		if _, d.failed = d.out.Write(stream.Msg().Data); d.failed != nil {
			return nil
		}
		if hasAdvanced || d.out.Written > d.resumedAt {
			d.progress()
		}
		stopTimer = d.startTimer(abort)
	}
	if d.what.Partial && d.out.Written > 0 { // cannot resume: results may have been inserted since
		if d.failed = stream.Err(); d.failed != nil && context.Cause(ctx) == context.DeadlineExceeded {
			d.failed = context.DeadlineExceeded // the stream reports a stall as a cancellation
		}
		return nil
	}
	return stream.Err()
}

// startTimer limits one wait for the next message to stallTimeout.
func (d *download) startTimer(abort context.CancelCauseFunc) (stop func() bool) {
	after := d.stallTimeout
	if after == 0 {
		return func() bool { return false }
	}
	return timeout.AfterFunc(after, func() {
		abort(fmt.Errorf("%w: no data has arrived for %v", wire.ErrSilent, after))
	})
}
