// Package authprobe asks another node whether its cluster has tokens.
//
// It calls ListTokens as a follower does for a caller without a token.
package authprobe

import (
	"context"
	"net/http"

	"connectrpc.com/connect"

	"github.com/fanfold/fanfold/dag/subcode"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
	"github.com/fanfold/fanfold/sdk/api/wire"
)

// Answer is what a node has revealed about the tokens.
type Answer int

const (
	// Unknown is the answer of a node that is unreachable or belongs to another cluster, and of a
	// follower that requires no token, which may be behind.
	Unknown Answer = iota
	// Exist is the answer of a node that holds tokens.
	Exist
	// Absent is the answer of a leader without tokens, whose term a quorum has confirmed.
	Absent
)

// ChecksHeader is set in the responses to ClusterStatus. It tells a node of release 0.9 that the
// sender checks the callers of forwarded calls itself.
const ChecksHeader = "Fanfold-Checks-Forwarded"

// forwardedHeader is authz.ForwardedHeader. It keeps the other node from forwarding the call, and
// from accepting this node's certificate in place of a token.
const forwardedHeader = "X-Fanfold-Forwarded"

// maxResponse limits the list of tokens, as the API limits any message.
const maxResponse = 16 << 20

// Ask asks the node at an API address. The client must add no token. cluster is the ID of this
// node's cluster, or "" if it has none yet.
func Ask(ctx context.Context, client *http.Client, address, cluster string) Answer {
	req := connect.NewRequest(new(apiv1.ListTokensRequest))
	req.Header().Set(forwardedHeader, "1")
	if cluster != "" {
		req.Header().Set(wire.ClusterHeader, cluster)
	}
	// A client for the whole API would cost more than the call.
	method := connect.NewClient[apiv1.ListTokensRequest, apiv1.ListTokensResponse](
		client, "http://"+address+apiv1connect.FanfoldListTokensProcedure, connect.WithReadMaxBytes(maxResponse))
	res, err := method.CallUnary(ctx, req)
	switch {
	case wire.ErrorInfo(err).GetSubcode() == subcode.TokenRequired:
		return Exist
	case err != nil:
		return Unknown
	case len(res.Msg.GetTokens()) > 0: // a leader that ignores tokens
		return Exist
	}
	return Absent
}
