package items

import (
	"context"
	"slices"
	"testing"

	"github.com/fanfold/fanfold/cluster/statusview"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// busyNode is a node whose tasks all run. Each began at the log index of its lease.
type busyNode struct{ node }

func (n *busyNode) ListAttempts(_ context.Context, q *apiv1.ListAttemptsRequest) (*apiv1.ListAttemptsResponse, error) {
	shard := q.GetShard()
	return &apiv1.ListAttemptsResponse{Attempts: []*apiv1.Attempt{
		{Shard: shard, State: "ERROR", BeganMs: 1, EndedMs: 2}, {Shard: shard, State: "STARTED", BeganMs: int64(n.tasks[shard].GetFence().GetIndex())},
	}}, nil
}

func TestSlowest_IncludesItemsThatStillRun(t *testing.T) {
	n := new(busyNode)
	for shard := range uint64(3 * statusview.TaskPageSize) {
		n.tasks = append(n.tasks, &apiv1.TaskStatus{Shard: shard, State: "STARTED", Fence: &apiv1.Fence{Index: 9000}})
	}
	n.tasks[2500].Fence.Index = 100
	running, err := statusview.LongestRunning(t.Context(), n, "", "", &apiv1.StepStatus{Started: 3 * statusview.TaskPageSize})
	if err != nil {
		t.Fatal(err)
	}
	finished := []*apiv1.Attempt{{Shard: 7000, BeganMs: 1, EndedMs: 5000}, {Shard: 7001, BeganMs: 1, EndedMs: 2}}
	var got []uint64
	for _, a := range Slowest(finished, running, 10_000) {
		got = append(got, a.GetShard())
	}
	if !slices.Equal(got, []uint64{2500, 7000, 0, 1, 2, 3, 4, 5, 6, 7}) {
		t.Errorf("items %v", got)
	}
}
