package apiclient

import (
	"context"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
)

// viewer is a fake server that always has the same status.
type viewer struct {
	apiv1connect.UnimplementedFanfoldHandler
	status *apiv1.ClusterStatusResponse
}

func (v viewer) ClusterStatus(context.Context, *apiv1.ClusterStatusRequest) (*apiv1.ClusterStatusResponse, error) {
	return v.status, nil
}

func TestStatus_PrefersTheBestInformedOfTheGivenAddresses(t *testing.T) {
	addresses := map[string]string{}
	for _, s := range []*apiv1.ClusterStatusResponse{
		{NodeId: "leader", ClusterId: "a", LeaderId: "leader", Term: 3, AppliedIndex: 8},
		{NodeId: "follower", ClusterId: "a", LeaderId: "leader", Term: 3, AppliedIndex: 9},
		{NodeId: "deposed", ClusterId: "a", LeaderId: "deposed", Term: 2},
		{NodeId: "cut", ClusterId: "a", Term: 4, AppliedIndex: 9},
		{NodeId: "stranger", ClusterId: "b", LeaderId: "stranger", Term: 9},
		{NodeId: "empty"},
	} {
		mux := http.NewServeMux()
		mux.Handle(apiv1connect.NewFanfoldHandler(viewer{status: s}))
		server := httptest.NewUnstartedServer(mux)
		server.Config.Protocols = new(http.Protocols)
		server.Config.Protocols.SetHTTP1(true)
		server.Config.Protocols.SetUnencryptedHTTP2(true)
		server.Start()
		defer server.Close()
		addresses[s.NodeId] = server.Listener.Addr().String()
	}
	for given, want := range map[string]string{
		"cut":                 "cut",
		"follower":            "follower",
		"cut follower":        "follower",
		"cut follower leader": "leader",
		"follower deposed":    "follower",
		"cut stranger":        "cut",
		"empty leader":        "leader",
	} {
		var list []string
		for id := range strings.FieldsSeq(given) {
			list = append(list, addresses[id])
		}
		client := New(list)
		client.preferred.Store(1) // the first address responds first
		got, err := client.Status(t.Context())
		if err != nil || got.GetNodeId() != want {
			t.Errorf("of %s, %s has answered (%v), want %s", given, got.GetNodeId(), err, want)
		}
		client.Close()
	}
}
