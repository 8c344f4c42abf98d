package statusview

import (
	"cmp"
	"context"
	"slices"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// TaskAPI is the part of the API that lists the items of a map.
type TaskAPI interface {
	ListTasks(context.Context, *apiv1.ListTasksRequest) (*apiv1.ListTasksResponse, error)
	ListAttempts(context.Context, *apiv1.ListAttemptsRequest) (*apiv1.ListAttemptsResponse, error)
}

// MaxSlowest is how many of the slowest items of a map are shown.
const MaxSlowest = 10

// TaskPageSize is how many tasks one call lists.
const TaskPageSize = 1000

// maxRunningPages limits the pages of running items that are read. A map runs at most 10,000 at once.
const maxRunningPages = 10

// LongestRunning returns the current attempts of the items of a map that have run longest.
func LongestRunning(ctx context.Context, api TaskAPI, job, namespace string, step *apiv1.StepStatus) (all []*apiv1.Attempt, err error) {
	const stale = apiv1.Consistency_CONSISTENCY_STALE
	var tasks []*apiv1.TaskStatus
	q := &apiv1.ListTasksRequest{Id: job, Namespace: namespace, Step: step.GetName(), State: "STARTED", PageSize: TaskPageSize, Consistency: stale}
	for page := 0; page < maxRunningPages && step.GetStarted() > 0 && (page == 0 || q.PageToken != ""); page++ {
		res, err := api.ListTasks(ctx, q)
		if err != nil {
			return nil, err
		}
		tasks, q.PageToken = append(tasks, res.GetTasks()...), res.GetNextPageToken()
	}
	// A task has no start time, but its fencing token is the log position of its lease.
	slices.SortStableFunc(tasks, func(a, b *apiv1.TaskStatus) int { return cmp.Compare(a.GetFence().GetIndex(), b.GetFence().GetIndex()) })
	for _, t := range tasks[:min(len(tasks), MaxSlowest)] {
		res, err := api.ListAttempts(ctx, &apiv1.ListAttemptsRequest{
			Id: job, Namespace: namespace, Step: step.GetName(), Shard: new(t.GetShard()), Consistency: stale,
		})
		if err != nil {
			return nil, err
		}
		for _, a := range res.GetAttempts() { // the item may have just finished
			if a.GetState() == "STARTED" && a.GetBeganMs() != 0 {
				all = append(all, a)
			}
		}
	}
	return all, nil
}
