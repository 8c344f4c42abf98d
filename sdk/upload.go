package sdk

import (
	"context"
	"fmt"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
	"github.com/fanfold/fanfold/sdk/api/wire"
	"github.com/fanfold/fanfold/sdk/internal/worker"
)

// value returns a document in its API form: inline, or uploaded as a blob if it is large.
func (c *Client) value(ctx context.Context, doc []byte) (*apiv1.Value, error) {
	if len(doc) <= wire.MaxInline {
		return &apiv1.Value{Inline: doc}, nil
	}
	if err := worker.CheckSize(doc); err != nil {
		return nil, err
	}
	id, sum, err := wire.Upload(doc, func(id []byte, index uint32, chunk []byte) error {
		put := &apiv1.PutChunkRequest{Blob: id, Index: index, Data: chunk}
		return c.retry(ctx, uploadCall, func(ctx context.Context, api apiv1connect.FanfoldClient) error {
			return c.putChunk(ctx, api, put)
		})
	})
	if err != nil {
		return nil, fmt.Errorf("upload: %w", err)
	}
	return &apiv1.Value{Blob: &apiv1.Blob{Id: id, Size: uint64(len(doc)), Sha256: sum}}, nil
}

func (c *Client) putChunk(ctx context.Context, api apiv1connect.FanfoldClient, put *apiv1.PutChunkRequest) error {
	return c.router.PastBodyLimit(len(put.Data), func() error {
		_, err := api.PutChunk(wire.WithHeader(ctx, wire.NamespaceHeader, c.cfg.Namespace), put)
		return err
	})
}
