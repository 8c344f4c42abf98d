// Package tokenprobe asks another node whether its cluster has tokens.
//
// It calls ListTokens as a follower does for a caller without a token. Every release answers that in
// a way that tells, with and without TLS, so the question needs no call of its own.
package tokenprobe

import (
	"context"
	"net/http"
	"strings"

	"connectrpc.com/connect"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
	"github.com/fanfold/fanfold/sdk/api/wire"
)

// Answer is what a node has revealed about the tokens.
type Answer int

const (
	// Unknown is the answer of a node that is unreachable, belongs to another cluster, or has no
	// tokens and does not lead.
	Unknown Answer = iota
	// Exist is the answer of a node that holds tokens.
	Exist
	// Absent is the answer of a leader without tokens, whose term a quorum has confirmed.
	Absent
)

// forwardedHeader is authz.ForwardedHeader. It keeps the other node from forwarding the call, and
// from accepting this node's certificate in place of a token.
const forwardedHeader = "X-Fanfold-Forwarded"

// maxResponse limits the list of tokens, as the API limits any message.
const maxResponse = 16 << 20

// Ask asks the node at an API address. The client must add no token. cluster is the ID of this
// node's cluster, or "" if it has none yet.
func Ask(ctx context.Context, client *http.Client, address, cluster string) Answer {
	list := connect.NewClient[apiv1.ListTokensRequest, apiv1.ListTokensResponse](
		client, "http://"+address+apiv1connect.FanfoldListTokensProcedure, connect.WithReadMaxBytes(maxResponse))
	req := connect.NewRequest(&apiv1.ListTokensRequest{})
	req.Header().Set(forwardedHeader, "1")
	if cluster != "" {
		req.Header().Set(wire.ClusterHeader, cluster)
	}
	res, err := list.CallUnary(ctx, req)
	switch {
	case err == nil && len(res.Msg.GetTokens()) > 0: // an older leader with TLS, or one that ignores tokens
		return Exist
	case err == nil:
		return Absent
	case connect.CodeOf(err) == connect.CodeUnauthenticated && strings.Contains(err.Error(), "token"):
		// A rejected certificate has the same code, and older nodes give no other sign.
		return Exist
	}
	return Unknown
}
