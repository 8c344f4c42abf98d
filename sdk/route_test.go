package sdk

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"connectrpc.com/connect"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
)

// statusNode answers with a status, or never if it has none.
type statusNode struct {
	apiv1connect.FanfoldClient
	status *apiv1.ClusterStatusResponse
}

func (n *statusNode) ClusterStatus(ctx context.Context, _ *connect.Request[apiv1.ClusterStatusRequest]) (*connect.Response[apiv1.ClusterStatusResponse], error) {
	if n.status == nil {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	return connect.NewResponse(n.status), nil
}

func TestRoute_UsesTheLeadersAddressOnlyWhereItWorks(t *testing.T) {
	const given, advertised = "http://given:1", "http://advertised:1"
	status := func(cluster, node string) *apiv1.ClusterStatusResponse {
		return &apiv1.ClusterStatusResponse{ClusterId: cluster, NodeId: node, LeaderId: "n2", LeaderAddress: "advertised:1"}
	}
	for name, c := range map[string]struct {
		there *apiv1.ClusterStatusResponse
		want  string
	}{
		"the leader":      {status("a", "n2"), advertised},
		"a firewall":      {nil, given},
		"another cluster": {status("b", "n2"), given},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				nodes := map[string]*statusNode{given: {status: status("a", "n1")}, advertised: {status: c.there}}
				r := newRoute(t.Context(), []string{given}, func(base string) apiv1connect.FanfoldClient { return nodes[base] }, func(error) {})
				for i := range 30 {
					began := time.Now()
					base, _ := r.Pick(t.Context())
					if waited := time.Since(began); waited > 0 || i > 0 && base != c.want {
						t.Fatalf("call %d goes to %s after %v, want %s at once", i, base, waited, c.want)
					}
					time.Sleep(time.Second)
				}
				synctest.Wait()
				nodes[given].status = status("restored", "n1")
				for range 15 {
					r.Pick(t.Context())
					time.Sleep(time.Second)
				}
				if base, _ := r.Pick(t.Context()); base != given {
					t.Errorf("calls go to %s after the given address has moved to another cluster", base)
				}
			})
		})
	}
}
