package apiclient

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"connectrpc.com/connect"

	"github.com/fanfold/fanfold/cmd/fanfold/internal/exit"
	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
	"github.com/fanfold/fanfold/sdk/api/wire"
)

// Upload prepares a JSON document for a request. A small one is returned inline, and a larger one
// is uploaded as a blob, which the cluster deletes after an hour unless a job refers to it.
// onProgress receives the number of bytes sent so far.
func (c *Client) Upload(ctx context.Context, namespace string, document []byte, onProgress func(sent int)) (*apiv1.Value, error) {
	if len(document) > wire.MaxValue {
		return nil, exit.With(exit.Usage, "store the data elsewhere and submit a reference to it",
			fmt.Errorf("the input is %d bytes; the maximum is %d (64 MiB)", len(document), wire.MaxValue))
	}
	if len(document) <= wire.MaxInline {
		return &apiv1.Value{Inline: document}, nil
	}
	namespace = cmp.Or(namespace, "default")
	if !dag.ValidName(namespace) {
		namespace = "" // it may be invalid in a header; the submission reports the error
	}
	sent := 0
	id, sum, err := wire.Upload(document, func(id []byte, index uint32, chunk []byte) error {
		err := c.unary(ctx, 0, func(ctx context.Context, api apiv1connect.FanfoldClient) error {
			req := connect.NewRequest(&apiv1.PutChunkRequest{Blob: id, Index: index, Data: chunk})
			req.Header().Set(wire.NamespaceHeader, namespace)
			_, err := api.PutChunk(ctx, req)
			return err
		})
		if err == nil {
			sent += len(chunk)
			onProgress(sent)
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	return &apiv1.Value{Blob: &apiv1.Blob{Id: id, Size: uint64(len(document)), Sha256: sum}}, nil
}

// stallTimeout ends a download that gets no further, as behind a proxy that hides a dead node. It
// is added to the time that a restarted stream may need to repeat what has arrived.
const stallTimeout = wire.BusyMax + 30*time.Second

var errStalled = errors.New("the download has made no progress for over a minute: " +
	"check the network and any proxy, and run the command again")

// ReadValue writes a stored JSON document to w. If the stream breaks, it is reopened and the bytes
// already written are skipped, unless the value has changed.
func (c *Client) ReadValue(ctx context.Context, w io.Writer, request *apiv1.ReadValueRequest) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	began := time.Now()
	stall := time.AfterFunc(stallTimeout, func() { cancel(errStalled) })
	defer stall.Stop()
	download := wire.Download{To: w}
	resumed := false
	received := 0 // in the current stream
	err := Stream(ctx, c,
		func(api apiv1connect.FanfoldClient) (*connect.ServerStreamForClient[apiv1.ReadValueResponse], error) {
			download.Restart()
			resumed = download.Written > 0
			received = 0
			return api.ReadValue(ctx, connect.NewRequest(request))
		},
		func(message *apiv1.ReadValueResponse) error {
			if request.GetPartial() && resumed {
				return errors.New("the connection was interrupted, and the partial results may have changed: run the command again")
			}
			received += len(message.GetData())
			if received > download.Written {
				stall.Stop() // the writer may be a pager
				defer func() { stall.Reset(stallTimeout + time.Since(began)) }()
			}
			_, err := download.Write(message.GetData())
			return err
		})
	if err != nil && context.Cause(ctx) == errStalled {
		return errStalled
	}
	if err == nil && received < download.Written {
		return errors.New("the value has become shorter during its download: read it again")
	}
	return err
}
