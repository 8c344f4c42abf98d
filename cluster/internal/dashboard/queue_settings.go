package dashboard

import (
	"context"
	"fmt"
	"maps"
	"math"

	"github.com/fanfold/fanfold/cluster/statusview"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// setQueue changes the settings of a queue. The API replaces a retention or a budget as a whole.
func setQueue(ctx context.Context, f *form) (saver, error) {
	name := &apiv1.QueueName{Namespace: f.namespace, Queue: f.name}
	res, err := call(ctx, f.api.GetQueue, &apiv1.GetQueueRequest{Name: name})
	if err != nil {
		return nil, err
	}
	queue := res.GetQueue()
	s, jobs := queue.GetSettings(), queue.GetJobs()
	s.LatencyTargetMs = new(s.GetLatencyTargetMs())
	s.StartedFirst = new(s.GetStartedFirst())
	bind(f, "latency", "Latency target: alert after a wait of", s.LatencyTargetMs, duration("default"))
	bind(f, "order", "Serve started jobs first, instead of first in, first out", s.StartedFirst, checkbox)
	ageing := codec[int64]{field{Kind: "text", Hint: "1m"}, statusview.FormatAgeing, statusview.ParseAgeing}
	bind(f, "ageing", "Priority aging: wait per level, or off", s.AgeingMs, ageing)
	weights := codec[map[string]uint32]{field{Kind: "area"}, statusview.FormatWeights, statusview.ParseWeights}
	var changed map[string]uint32
	if all := s.Weights; bind(f, "weight", "Weights, one FAIRNESS-KEY=N per line", &all, weights).isChanged {
		changed = map[string]uint32{}
		for key := range s.Weights {
			changed[key] = 0 // removes it
		}
		maps.Copy(changed, all)
	}
	s.Weights = changed
	bind(f, "jobs", "Maximum unfinished jobs", &s.Budget.Jobs, number[uint64]("no limit"))
	bind(f, "bytes", "Maximum size of unfinished jobs, such as 10GB", &s.Budget.Bytes, byteSize)
	bindRetention(f, "succeeded", s.Success, jobs.GetSuccess())
	bindRetention(f, "failed", s.Failure, jobs.GetFailure())
	bindRetention(f, "canceled", s.Canceled, jobs.GetCanceled())
	q := &apiv1.SetQueueRequest{Name: name, Settings: s, ExpectedRevision: f.edits(queue.GetRevision())}
	return saving(f.api.SetQueue, q), nil
}

// bindRetention warns of the jobs that a new count or size deletes. An age applies only to later jobs.
func bindRetention(f *form, state string, keep *apiv1.Retention, have *apiv1.JobTally) {
	bind(f, state+"_age", "Keep "+state+" jobs for", &keep.AgeMs, duration("default"))
	count := bind(f, state+"_count", "Maximum number of "+state+" jobs", &keep.Count, number[uint64]("no limit"))
	size := bind(f, state+"_bytes", "Maximum size of "+state+" jobs", &keep.Bytes, byteSize)
	var over uint64
	if count.isChanged && keep.Count != 0 && have.GetJobs() > keep.Count {
		over = have.GetJobs() - keep.Count
	}
	if size.isChanged && keep.Bytes != 0 && have.GetBytes() > keep.Bytes {
		share := 1 - float64(keep.Bytes)/float64(have.GetBytes())
		over = max(over, uint64(math.Ceil(share*float64(have.GetJobs()))))
	}
	if over > 0 {
		f.Warnings = append(f.Warnings, fmt.Sprintf(
			"This deletes about %d of the %d %s jobs, oldest first. It cannot be undone.", over, have.GetJobs(), state))
	}
}
