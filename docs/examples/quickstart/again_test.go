package main

import (
	"context"
	"errors"
	"testing"

	"connectrpc.com/connect"

	"github.com/fanfold/fanfold/cluster"
	"github.com/fanfold/fanfold/jepsen-lite/child"
	"github.com/fanfold/fanfold/sdk"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
)

// TestMain_AgainAndAgain runs the program repeatedly against a real node. A session or task that one
// run left open would delay the next.
func TestMain_AgainAndAgain(t *testing.T) {
	ports, err := child.Ports(2)
	if err != nil {
		t.Fatal(err)
	}
	node, err := cluster.Open(cluster.Config{NodeID: "n1", DataDir: t.TempDir(), APIAddress: ports[0], RaftAddress: ports[1]})
	if err != nil {
		t.Fatal(err)
	}
	ctx, stop := context.WithCancel(t.Context())
	ended := make(chan error)
	go func() { ended <- errors.Join(node.Run(ctx), node.Close()) }()
	defer func() {
		stop()
		if err := <-ended; err != nil {
			t.Error(err)
		}
	}()

	t.Setenv("FANFOLD_ADDR", ports[0])
	const runs = 10
	for range runs {
		main()
	}
	client, err := sdk.NewClient(sdk.FromEnv())
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	err = client.Call(ctx, func(ctx context.Context, api apiv1connect.FanfoldClient) error {
		status, err := api.ClusterStatus(ctx, connect.NewRequest(&apiv1.ClusterStatusRequest{}))
		if err != nil {
			return err
		}
		if n := status.Msg.GetCounters(); n.GetJobsSucceeded() != runs || n.GetSessionsOpened() != runs || n.GetSessionsLost() != 0 || n.GetGrants() != n.GetCompletions() {
			t.Errorf("%v", n)
		}
		workers, err := api.ListWorkers(ctx, connect.NewRequest(&apiv1.ListWorkersRequest{}))
		if err == nil && len(workers.Msg.GetWorkers()) != 0 {
			t.Errorf("still there: %v", workers.Msg)
		}
		return err
	})
	if err != nil {
		t.Error(err)
	}
}
