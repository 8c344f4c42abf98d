package sdk

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
	"github.com/fanfold/fanfold/sdk/api/wire"
	"github.com/fanfold/fanfold/sdk/internal/conn"
	"github.com/fanfold/fanfold/sdk/internal/lagtimeout"
)

const (
	// firstStallTimeout restarts a stream that delivers nothing, before untilStalled would end the
	// call. Keep-alive messages show a stall sooner, but a proxy may strip the header that offers
	// them.
	firstStallTimeout = defaultTimeout - 5*time.Second
	// maxErrorResponse exceeds the size of a response that has only a node's error.
	maxErrorResponse = 4 << 10
)

// read streams a stored value into w. A broken stream is restarted, and the bytes already written
// are skipped.
func (c *Client) read(ctx context.Context, what *apiv1.ReadValueRequest, w io.Writer) error {
	what.Namespace = c.cfg.Namespace
	deadline, _ := ctx.Deadline()
	ctx, progress, stop := untilStalled(ctx)
	defer stop()
	d := download{
		client: c, what: what, out: wire.Download{To: w}, began: time.Now(), deadline: deadline,
		progress: progress, stallTimeout: firstStallTimeout,
	}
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
	client       *Client
	what         *apiv1.ReadValueRequest
	out          wire.Download
	began        time.Time
	deadline     time.Time     // the caller's, or zero
	stallTimeout time.Duration // doubles with each stall: the link may always pause
	progress     func()
	// arrived counts the bytes of the current response, and size those of the value in it.
	arrived, size int
	longest       int   // of the earlier responses
	hasAdvanced   bool  // the last response that had a part of the value was the longest so far
	failed        error // ends the call without a retry
}

// try reads the value from one stream.
func (d *download) try(ctx context.Context, api apiv1connect.FanfoldClient) error {
	d.arrived, d.size = 0, 0
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil) // ends the stream on an early return
	watch := func() func(int) { return d.watch(cancel) }
	err := d.copy(conn.Downloading(ctx, watch), api)
	if d.isReceivingValue() {
		d.hasAdvanced = d.arrived > d.longest
		d.longest = max(d.longest, d.arrived)
		if d.hasAdvanced {
			d.progress() // a stall has used up the time for the restart
		}
	}
	if stall := context.Cause(ctx); err != nil && errors.Is(stall, wire.ErrSilent) {
		d.stallTimeout *= 2
		d.client.noteRetriedTransfer(downloadCall.transfer, d.began, stall)
		return stall
	}
	return err
}

func (d *download) copy(ctx context.Context, api apiv1connect.FanfoldClient) error {
	stream, err := api.ReadValue(ctx, d.what)
	if err != nil {
		return err
	}
	defer stream.Close()
	d.out.Restart()
	for stream.Receive() {
		d.size += len(stream.Msg().Data)
		if _, d.failed = d.out.Write(stream.Msg().Data); d.failed != nil {
			return nil
		}
	}
	if d.what.Partial && d.out.Written > 0 { // cannot resume: results may have been inserted since
		if d.failed = stream.Err(); d.failed != nil && context.Cause(ctx) == context.DeadlineExceeded {
			d.failed = context.DeadlineExceeded // the stream reports a stall as a cancellation
		}
		return nil
	}
	if stream.Err() == nil && d.size < d.out.Written {
		d.failed = errors.New("the value has become shorter during its download: read it again")
	}
	return stream.Err()
}

// watch is a conn.ReadWatcher. A restart repeats the whole download, so before a deadline, a stream
// that has taken long is given as long again to recover.
func (d *download) watch(abort context.CancelCauseFunc) (done func(bytes int)) {
	after := d.stallTimeout
	tooLate := false // for a restart to have a better chance than this stream
	if !d.deadline.IsZero() {
		after = max(after, time.Since(d.began).Round(time.Second))
		tooLate = time.Until(d.deadline) < 2*after
	}
	if d.what.Partial || tooLate {
		return d.noteArrival
	}
	stop := lagtimeout.AfterFunc(after, func() {
		abort(fmt.Errorf("%w: no data has arrived for %v", wire.ErrSilent, after))
	})
	return func(bytes int) {
		stop()
		d.noteArrival(bytes)
	}
}

// noteArrival counts repeated bytes as progress too, unless the stream keeps breaking at the
// same place.
func (d *download) noteArrival(bytes int) {
	d.arrived += bytes
	if bytes > 0 && d.isReceivingValue() && (d.hasAdvanced || d.arrived > d.longest) {
		d.progress()
	}
}

func (d *download) isReceivingValue() bool { return d.size > 0 || d.arrived > maxErrorResponse }
