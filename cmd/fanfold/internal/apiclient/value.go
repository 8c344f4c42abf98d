package apiclient

import (
	"cmp"
	"context"
	"fmt"

	"github.com/fanfold/fanfold/cmd/fanfold/internal/exit"
	"github.com/fanfold/fanfold/dag"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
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
			req := &apiv1.PutChunkRequest{Blob: id, Index: index, Data: chunk}
			_, err := api.PutChunk(wire.WithHeader(ctx, wire.NamespaceHeader, namespace), req)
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
