package sdktest_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"connectrpc.com/connect"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
	"github.com/fanfold/fanfold/sdk/sdktest"
)

// A former leader forwards every call, so no error tells an idle client that it should move.
func TestClient_LeavesANodeThatNoLongerLeads(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := sdktest.NewCluster(t, 3)
		must(square.Submit(t.Context(), c.Client(), 1))(t)
		former := c.KillLeader()
		leader := c.Leader()
		if err := c.Restart(former); err != nil {
			t.Fatal(err)
		}
		time.Sleep(3 * time.Second)
		must(square.Submit(t.Context(), c.Client(), 2))(t)
		time.Sleep(100 * time.Millisecond)
		err := c.Client().Call(t.Context(), func(ctx context.Context, api apiv1connect.FanfoldClient) error {
			res, err := api.ClusterStatus(ctx, connect.NewRequest(&apiv1.ClusterStatusRequest{Brief: true}))
			if err == nil && res.Msg.NodeId != leader {
				t.Errorf("the client calls %s, and the leader is %s", res.Msg.NodeId, leader)
			}
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	})
}
