package conn

import (
	"context"
	"net/http/httptrace"
	"testing"
	"testing/synctest"
	"time"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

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
				nodes := map[string]*apiv1.ClusterStatusResponse{given: status("a", "n1"), advertised: c.there}
				r := NewRouter(t.Context(), Config{
					URLs: []string{given},
					Status: func(ctx context.Context, base string) (*apiv1.ClusterStatusResponse, error) {
						if nodes[base] == nil { // the node never responds
							<-ctx.Done()
							return nil, ctx.Err()
						}
						return nodes[base], nil
					},
					OnSearch: func(error) {},
				})
				for i := range 30 {
					began := time.Now()
					base := r.Pick(t.Context())
					if waited := time.Since(began); waited > 0 || (i > 0 && base != c.want) {
						t.Fatalf("call %d goes to %s after %v, want %s at once", i, base, waited, c.want)
					}
					time.Sleep(time.Second)
				}
				synctest.Wait()
				nodes[given] = status("restored", "n1")
				for range 15 {
					r.Pick(t.Context())
					time.Sleep(time.Second)
				}
				if base := r.Pick(t.Context()); base != given {
					t.Errorf("calls go to %s after the given address has moved to another cluster", base)
				}
			})
		})
	}
}

func TestRoute_PrefersASlowNodeToAnAddressThatNeverConnects(t *testing.T) {
	const slow = "http://slow:1"
	synctest.Test(t, func(t *testing.T) {
		r := NewRouter(t.Context(), Config{
			URLs: []string{"http://dropped:1", slow, "http://dropped:2"},
			Status: func(ctx context.Context, base string) (*apiv1.ClusterStatusResponse, error) {
				if base == slow {
					httptrace.ContextClientTrace(ctx).GotConn(httptrace.GotConnInfo{})
				}
				<-ctx.Done()
				return nil, ctx.Err()
			},
			OnSearch: func(error) {},
		})
		for i := range 3 {
			base := r.Pick(t.Context())
			if base != slow {
				t.Errorf("try %d goes to %s, want %s", i, base, slow)
			}
			r.Forget(base)
		}
	})
}
