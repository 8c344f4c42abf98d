package cluster

import (
	"context"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"connectrpc.com/connect"

	"github.com/fanfold/fanfold/cluster/internal/transport"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
)

// olderNode answers as a node before release 0.6 answers one that has a certificate.
type olderNode struct {
	apiv1connect.UnimplementedFanfoldHandler
	leads      bool
	tokens     bool
	safeguards bool // it has release 0.5
}

func (o *olderNode) ListTokens(context.Context, *apiv1.ListTokensRequest) (*apiv1.ListTokensResponse, error) {
	if !o.leads {
		return nil, connect.NewError(connect.CodeUnavailable, nil)
	}
	res := new(apiv1.ListTokensResponse)
	if o.tokens {
		res.Tokens = []*apiv1.Token{{Name: "root"}}
	}
	return res, nil
}

func (o *olderNode) ClusterStatus(context.Context, *apiv1.ClusterStatusRequest) (*apiv1.ClusterStatusResponse, error) {
	res := new(apiv1.ClusterStatusResponse)
	if o.safeguards {
		res.Safeguards = &apiv1.NodeSafeguards{Tokens: o.tokens}
	}
	return res, nil
}

// One node makes all the calls, so that an answer from before the first token would be noticed.
func TestMayForwardUnchecked_AsksAnOlderNodeEachTime(t *testing.T) {
	n := &Node{secure: new(transport.TLS), forwarding: new(http.Client)}
	for _, c := range []struct {
		older olderNode
		want  bool
	}{
		{older: olderNode{leads: true}, want: true},
		{older: olderNode{leads: true, tokens: true}, want: false},
		{older: olderNode{safeguards: true}, want: true},
		{older: olderNode{safeguards: true, tokens: true}, want: false},
		{older: olderNode{tokens: true}, want: false},
	} {
		_, handler := apiv1connect.NewFanfoldHandler(&c.older)
		server := httptest.NewServer(handler)
		if got := n.mayForwardUnchecked(t.Context(), strings.TrimPrefix(server.URL, "http://")); got != c.want {
			t.Errorf("%+v: %t", c.older, got)
		}
		server.Close()
	}
}
