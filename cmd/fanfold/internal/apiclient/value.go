package apiclient

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"

	"connectrpc.com/connect"

	"github.com/fanfold/fanfold/cmd/fanfold/internal/exit"
	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
	"github.com/fanfold/fanfold/sdk/api/wire"
)

const (
	// inlineLimit and chunkSize are fixed by the API: a larger value is uploaded as a blob, in
	// chunks.
	inlineLimit = 256 << 10
	chunkSize   = 256 << 10
	// valueLimit is the maximum size of a value.
	valueLimit = 64 << 20
)

// Upload prepares a JSON document for a request. A small one is returned inline, and a larger one
// is uploaded as a blob, which the cluster deletes after an hour unless a job refers to it.
// onProgress receives the number of bytes sent so far.
func (c *Client) Upload(ctx context.Context, namespace string, document []byte, onProgress func(sent int)) (*apiv1.Value, error) {
	if len(document) > valueLimit {
		return nil, exit.With(exit.Usage, "store the data elsewhere and submit a reference to it",
			fmt.Errorf("the input is %d bytes; the maximum is %d (64 MiB)", len(document), valueLimit))
	}
	if len(document) <= inlineLimit {
		return &apiv1.Value{Inline: document}, nil
	}
	namespace = cmp.Or(namespace, "default")
	if !dag.ValidName(namespace) {
		namespace = "" // it may be invalid in a header; the submission reports the error
	}
	id := make([]byte, 16)
	_, _ = rand.Read(id) // never fails
	sums := sha256.New()
	for index := 0; index*chunkSize < len(document); index++ {
		chunk := document[index*chunkSize : min((index+1)*chunkSize, len(document))]
		sum := sha256.Sum256(chunk)
		sums.Write(sum[:])
		err := c.unary(ctx, 0, func(ctx context.Context, api apiv1connect.FanfoldClient) error {
			req := connect.NewRequest(&apiv1.PutChunkRequest{Blob: id, Index: uint32(index), Data: chunk})
			req.Header().Set(wire.NamespaceHeader, namespace)
			_, err := api.PutChunk(ctx, req)
			return err
		})
		if err != nil {
			return nil, err
		}
		onProgress(index*chunkSize + len(chunk))
	}
	return &apiv1.Value{Blob: &apiv1.Blob{Id: id, Size: uint64(len(document)), Sha256: sums.Sum(nil)}}, nil
}

// ReadValue writes a stored JSON document to w. If the stream breaks, it is reopened and the bytes
// already written are skipped, which is safe because stored values are immutable.
func (c *Client) ReadValue(ctx context.Context, w io.Writer, request *apiv1.ReadValueRequest) error {
	written, skip := 0, 0
	return Stream(ctx, c,
		func(api apiv1connect.FanfoldClient) (*connect.ServerStreamForClient[apiv1.ReadValueResponse], error) {
			skip = written
			return api.ReadValue(ctx, connect.NewRequest(request))
		},
		func(message *apiv1.ReadValueResponse) error {
			data := message.GetData()
			if request.GetPartial() && skip > 0 {
				return errors.New("the connection was interrupted, and the partial results may have changed: run the command again")
			}
			passed := min(skip, len(data))
			skip -= passed
			n, err := io.Copy(w, bytes.NewReader(data[passed:]))
			written += int(n)
			return err
		})
}
