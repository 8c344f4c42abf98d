package api

import (
	"context"
	"io"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// backend is the API as package httpapi needs it.
type backend struct{ *server }

// CopyValue is ReadValue into a writer.
func (b backend) CopyValue(ctx context.Context, q *apiv1.ReadValueRequest, w io.Writer) error {
	if err := b.may(ctx, q); err != nil {
		return b.fail(err)
	}
	return b.fail(b.readValue(ctx, q, false, w))
}
