package api

import (
	"context"
	"net/http"

	"connectrpc.com/connect"

	"github.com/fanfold/fanfold/cluster/internal/api/authz"
)

type headerKey struct{}

// withHeader gives a call from within this process the request header that a client would send.
func withHeader(ctx context.Context, name, value string) context.Context {
	header := http.Header{}
	header.Set(name, value)
	return context.WithValue(ctx, headerKey{}, header)
}

// requestHeader returns the header of the call that ctx serves. The dashboard and the plain HTTP
// API call handlers directly, usually without a header, so it may be nil.
func requestHeader(ctx context.Context) http.Header {
	if header, ok := ctx.Value(headerKey{}).(http.Header); ok {
		return header
	}
	if call, ok := connect.CallInfoForHandlerContext(ctx); ok {
		return call.RequestHeader()
	}
	return nil
}

// isForwarded reports whether another node has forwarded the call that ctx serves.
func isForwarded(ctx context.Context) bool {
	return requestHeader(ctx).Get(authz.ForwardedHeader) != ""
}

// setResponseHeader adds a header to the response of the call that ctx serves, if that call has
// come through Connect.
func setResponseHeader(ctx context.Context, name, value string) {
	if call, ok := connect.CallInfoForHandlerContext(ctx); ok {
		call.ResponseHeader().Set(name, value)
	}
}
