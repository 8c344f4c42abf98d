package sdk

import (
	"context"
	"fmt"
	"time"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
	"github.com/fanfold/fanfold/sdk/api/wire"
)

// chunkTimeout is how long one chunk of a result is retried before the upload starts over. The
// cluster keeps the earlier chunks for an hour.
const chunkTimeout = 30 * time.Minute

// value returns a document in its API form: inline, or uploaded as a blob if it is large.
func (c *Client) value(ctx context.Context, doc []byte) (*apiv1.Value, error) {
	return c.valueWhile(ctx, doc, nil)
}

// valueWhile is like value. With wanted, it uploads a task's result, and keeps retrying a chunk
// while that returns true. To start over instead would leave the earlier chunks on disks that may
// be nearly full.
func (c *Client) valueWhile(ctx context.Context, doc []byte, wanted func() bool) (*apiv1.Value, error) {
	result := wanted != nil
	switch {
	case len(doc) <= wire.MaxInline:
		return &apiv1.Value{Inline: doc}, nil
	case len(doc) > wire.MaxValue:
		return nil, fmt.Errorf("%w: the value has %d bytes, the limit is %d; pass a reference to it",
			ErrTooLarge, len(doc), wire.MaxValue)
	}
	began := time.Now()
	id, sum, err := wire.Upload(doc, func(id []byte, index uint32, chunk []byte) error {
		// On a slow link no chunk times out, but the rest would hold a canceled task's slot.
		if result && time.Since(began) > defaultTimeout && c.router.IsUplinkSlow() && !wanted() {
			return context.DeadlineExceeded
		}
		put := &apiv1.PutChunkRequest{Blob: id, Index: index, Data: chunk, Result: result}
		if result {
			return c.putResultChunk(ctx, put, wanted)
		}
		return c.retry(ctx, uploadCall, func(ctx context.Context, api apiv1connect.FanfoldClient) error {
			return c.putChunk(ctx, api, put)
		})
	})
	if err != nil {
		return nil, fmt.Errorf("upload: %w", err)
	}
	return &apiv1.Value{Blob: &apiv1.Blob{Id: id, Size: uint64(len(doc)), Sha256: sum}}, nil
}

// putResultChunk asks wanted after each defaultTimeout. It does so between tries, because on a slow
// link one try can take longer than that.
func (c *Client) putResultChunk(ctx context.Context, put *apiv1.PutChunkRequest, wanted func() bool) error {
	ctx, giveUp := context.WithCancelCause(ctx)
	defer giveUp(nil)
	call := uploadCall
	call.endless = true
	call.resultBytes = len(put.Data)
	began := time.Now()
	asked := began
	return c.retry(ctx, call, func(ctx context.Context, api apiv1connect.FanfoldClient) error {
		if time.Since(asked) >= defaultTimeout {
			asked = time.Now()
			if !wanted() || time.Since(began) > chunkTimeout {
				giveUp(context.DeadlineExceeded)
				return ctx.Err()
			}
		}
		return c.putChunk(ctx, api, put)
	})
}

func (c *Client) putChunk(ctx context.Context, api apiv1connect.FanfoldClient, put *apiv1.PutChunkRequest) error {
	return c.router.PastBodyLimit(len(put.Data), func() error {
		_, err := api.PutChunk(wire.WithHeader(ctx, wire.NamespaceHeader, c.cfg.Namespace), put)
		return err
	})
}
