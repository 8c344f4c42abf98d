package wire

import (
	"context"

	"connectrpc.com/connect"
)

// VisitedHostHeader carries the host in the browser's address bar, if the application that serves the
// dashboard cannot pass it in Host. It applies only after the node has checked Host, and a page
// of another site cannot set it, because nodes grant no CORS preflight.
const VisitedHostHeader = "Fanfold-Visited-Host"

// WithHeader returns a context for one call, which then sends a request header.
func WithHeader(ctx context.Context, name, value string) context.Context {
	ctx, call := connect.NewClientContext(ctx)
	call.RequestHeader().Set(name, value)
	return ctx
}
