package wire

import (
	"context"

	"connectrpc.com/connect"
)

// WithHeader returns a context for one call, which then sends a request header.
func WithHeader(ctx context.Context, name, value string) context.Context {
	ctx, call := connect.NewClientContext(ctx)
	call.RequestHeader().Set(name, value)
	return ctx
}
