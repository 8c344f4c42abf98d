package items

import (
	"cmp"
	"context"
	"slices"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// maxRunningPages limits the pages of running items that are read. A map runs at most 10,000 at once.
const maxRunningPages = 10

// LongestRunning returns the current attempts of the items of a map that have run longest.
func LongestRunning(ctx context.Context, api API, job, namespace string, step *apiv1.StepStatus) (all []*apiv1.Attempt, err error) {
	const stale = apiv1.Consistency_CONSISTENCY_STALE
	var tasks []*apiv1.TaskStatus
	q := &apiv1.ListTasksRequest{Id: job, Namespace: namespace, Step: step.GetName(), State: "STARTED", PageSize: pageSize, Consistency: stale}
	for page := 0; page < maxRunningPages && step.GetStarted() > 0 && (page == 0 || q.PageToken != ""); page++ {
		res, err := api.ListTasks(ctx, q)
		if err != nil {
			return nil, err
		}
		tasks, q.PageToken = append(tasks, res.GetTasks()...), res.GetNextPageToken()
	}
	// A task has no start time, but its fencing token is the log position of its lease.
	slices.SortStableFunc(tasks, func(a, b *apiv1.TaskStatus) int { return cmp.Compare(a.GetFence().GetIndex(), b.GetFence().GetIndex()) })
	for _, t := range tasks[:min(len(tasks), maxSlowest)] {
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

// Slowest merges the slowest finished attempts with running ones, which count with their time so far.
func Slowest(finished, running []*apiv1.Attempt, nowMS int64) []*apiv1.Attempt {
	took := func(a *apiv1.Attempt) int64 { return cmp.Or(a.GetEndedMs(), nowMS) - a.GetBeganMs() }
	all := slices.Clone(running)
	for _, a := range finished {
		if !slices.ContainsFunc(running, func(r *apiv1.Attempt) bool { return r.GetShard() == a.GetShard() }) {
			all = append(all, a)
		}
	}
	slices.SortStableFunc(all, func(a, b *apiv1.Attempt) int { return cmp.Compare(took(b), took(a)) })
	return all[:min(len(all), maxSlowest)]
}
