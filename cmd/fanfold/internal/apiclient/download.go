package apiclient

import (
	"context"
	"errors"
	"io"
	"time"

	"connectrpc.com/connect"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
	"github.com/fanfold/fanfold/sdk/api/wire"
)

const (
	// stallTimeout restarts a stream without messages, as behind a proxy that hides a dead node. It
	// exceeds the time for which a call waits for a busy node, and doubles with each stall.
	stallTimeout = wire.BusyMax + time.Minute
	// maxStalls and maxBreaks limit the streams in a row that stall or break without new bytes.
	// Breaks can come quickly, so they must also have lasted for stallTimeout.
	maxStalls = 2
	maxBreaks = 20
)

var errNoProgress = errors.New("the download makes no progress: check the network and any proxy, " +
	"and run the command again")

// ReadValue writes a stored JSON document to w. If the stream breaks or stalls, it is reopened and
// the bytes already written are skipped, unless the value has changed.
func (c *Client) ReadValue(ctx context.Context, w io.Writer, request *apiv1.ReadValueRequest) error {
	d := download{request: request, out: wire.Download{To: w}, timeout: stallTimeout, advanced: time.Now()}
	for {
		stalled, err := d.untilStalled(ctx, c)
		switch {
		case stalled && d.stalls < maxStalls:
			d.stalls++
			d.timeout *= 2
		case stalled:
			return errNoProgress
		case err == nil && d.received < d.out.Written:
			return errors.New("the value has become shorter during its download: read it again")
		default:
			return err
		}
	}
}

// download is the state of ReadValue, across its streams.
type download struct {
	request        *apiv1.ReadValueRequest
	out            wire.Download
	timeout        time.Duration
	received       int // in the current stream
	resumed        bool
	advanced       time.Time // when new bytes last arrived
	stalls, breaks int       // since then
}

func (d *download) untilStalled(ctx context.Context, c *Client) (stalled bool, err error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	timer := time.AfterFunc(d.timeout, func() { cancel(errNoProgress) })
	defer timer.Stop()
	open := func(api apiv1connect.FanfoldClient) (*connect.ServerStreamForClient[apiv1.ReadValueResponse], error) {
		d.out.Restart()
		d.resumed = d.out.Written > 0
		d.received = 0
		return api.ReadValue(ctx, d.request)
	}
	err = Stream(ctx, c, open, func(message *apiv1.ReadValueResponse) error {
		timer.Stop() // a slow writer is no stall
		defer timer.Reset(d.timeout)
		return d.take(message.GetData())
	})
	return err != nil && context.Cause(ctx) == errNoProgress, err
}

func (d *download) take(data []byte) error {
	if d.request.GetPartial() && d.resumed {
		return errors.New("the connection was interrupted, and the partial results may have changed: " +
			"run the command again")
	}
	if d.resumed && d.received == 0 {
		d.breaks++
	}
	d.received += len(data)
	if d.received > d.out.Written {
		d.advanced = time.Now()
		d.stalls, d.breaks = 0, 0
	}
	if d.breaks > maxBreaks && time.Since(d.advanced) > stallTimeout {
		return errNoProgress
	}
	_, err := d.out.Write(data)
	return err
}
