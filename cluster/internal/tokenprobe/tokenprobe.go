// Package tokenprobe asks another node whether its cluster has tokens.
//
// It uses calls that earlier releases have too. It calls ListTokens as a follower does for a caller
// without a token, and asks a follower that does not reject this for its status.
package tokenprobe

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
	// follower before release 0.5.
	Unknown Answer = iota
	// Exist is the answer of a node that holds tokens.
	Exist
	// Absent is the answer of a leader without tokens, whose term a quorum has confirmed.
	Absent
	// NoneHere is the answer of a follower that requires no token. It may be behind.
	NoneHere
)

// ChecksHeader is set in the responses to ClusterStatus by the nodes that check the callers of
// forwarded calls themselves, which is from release 0.6.
const ChecksHeader = "Fanfold-Checks-Forwarded"

// forwardedHeader is authz.ForwardedHeader. It keeps the other node from forwarding the call, and
// from accepting this node's certificate in place of a token.
const forwardedHeader = "X-Fanfold-Forwarded"

// maxResponse limits the list of tokens, as the API limits any message.
const maxResponse = 16 << 20

// Ask asks the node at an API address. The client must add no token. cluster is the ID of this
// node's cluster, or "" if it has none yet.
func Ask(ctx context.Context, client *http.Client, address, cluster string) Answer {
	to := node{client: client, address: address, cluster: cluster}
	list, err := call[apiv1.ListTokensRequest, apiv1.ListTokensResponse](
		ctx, to, apiv1connect.FanfoldListTokensProcedure)
	switch {
	case len(list.GetTokens()) > 0: // an older leader with TLS, or one that ignores tokens
		return Exist
	case err == nil:
		return Absent
	case subcode.Of(wire.ErrorInfo(err)) == subcode.TokenRequired:
		return Exist
	case !connect.IsWireError(err):
		return Unknown
	}
	status, _ := call[apiv1.ClusterStatusRequest, apiv1.ClusterStatusResponse](
		ctx, to, apiv1connect.FanfoldClusterStatusProcedure)
	switch safeguards := status.GetSafeguards(); {
	case safeguards == nil:
		return Unknown
	case safeguards.GetTokens():
		return Exist
	}
	return NoneHere
}

// node is the node that is asked.
type node struct {
	client           *http.Client
	address, cluster string
}

// call sends an empty request. It creates a client for that one method, because one for the whole
// API costs more than the call.
func call[Q, R any](ctx context.Context, to node, procedure string) (*R, error) {
	req := connect.NewRequest(new(Q))
	req.Header().Set(forwardedHeader, "1")
	if to.cluster != "" {
		req.Header().Set(wire.ClusterHeader, to.cluster)
	}
	method := connect.NewClient[Q, R](to.client, "http://"+to.address+procedure, connect.WithReadMaxBytes(maxResponse))
	res, err := method.CallUnary(ctx, req)
	if err != nil {
		return nil, err
	}
	return res.Msg, nil
}
