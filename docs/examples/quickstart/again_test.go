package main

import (
	"context"
	"testing"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
	"github.com/fanfold/fanfold/sdk/embedded"
)

// TestMain_AgainAndAgain runs the program repeatedly in one directory. A session or task that one
// run left open would delay the next.
func TestMain_AgainAndAgain(t *testing.T) {
	t.Chdir(t.TempDir())
	const runs = 5
	for range runs {
		main()
	}
	node, err := embedded.Open("fanfold-data", embedded.Config{})
	if err != nil {
		t.Fatal(err)
	}
	defer node.Close()
	err = node.Client().Call(t.Context(), func(ctx context.Context, api apiv1connect.FanfoldClient) error {
		status, err := api.ClusterStatus(ctx, &apiv1.ClusterStatusRequest{})
		if err != nil {
			return err
		}
		if n := status.GetCounters(); n.GetJobsSucceeded() != runs || n.GetSessionsOpened() != runs || n.GetSessionsLost() != 0 || n.GetGrants() != n.GetCompletions() {
			t.Errorf("%v", n)
		}
		workers, err := api.ListWorkers(ctx, &apiv1.ListWorkersRequest{})
		if err == nil && len(workers.GetWorkers()) != 0 {
			t.Errorf("still there: %v", workers)
		}
		return err
	})
	if err != nil {
		t.Error(err)
	}
}
