package sdktest

import (
	"context"
	"slices"
	"time"

	"github.com/fanfold/fanfold/sdk"
)

// finishFaults waits, after the submitted job has finished, for all that a check must see. It
// returns the workflows of the jobs that are still unfinished.
func (h *harness) finishFaults(ctx context.Context) (unfinished []string) {
	h.settle(ctx)
	unfinished = h.awaitFollowUps(ctx)
	stalled := h.stalled.Load() > 0
	close(h.settled)
	if !stalled {
		return unfinished
	}
	h.script.pace.awaitZero(&h.stalled)
	return h.awaitFollowUps(ctx)
}

// settle waits for the compensation jobs and child jobs that outlive the submitted job.
func (h *harness) settle(ctx context.Context) {
	for again := true; again && ctx.Err() == nil; {
		again = false
		for job, err := range h.client.List(ctx, sdk.JobFilter{State: sdk.Running}) {
			if err == nil && job.GetPartOf()+job.GetUndoOf() != "" {
				_, _ = h.client.AwaitRaw(ctx, job.GetId())
				again = true
			}
		}
	}
}

// maxFollowUpAttempts ends the wait for a job that polls, each of whose attempts is a failure point.
const maxFollowUpAttempts = 50

// awaitFollowUps waits, under Explore, for the jobs that handlers have submitted, because a
// duplicate shows only when it runs. They may be endless, so it returns the workflows of those that
// it has given up on.
func (h *harness) awaitFollowUps(ctx context.Context) (unfinished []string) {
	p := h.script.pace
	unfinished, lastStart := h.runningJobs(ctx)
	if h.script.plan == nil {
		return unfinished
	}
	began := time.Now()
	limit := p.followUp
	if lastStart.After(began) && !h.script.realTime() {
		limit += lastStart.Sub(began)
	}
	maxActivity := h.activitySoFar() + 2*maxFollowUpAttempts
	// A job that finishes in time without faults must not be given up on because drains restart it.
	left := func() time.Duration { return limit + h.drains.timeLost() - time.Since(began) }
	for len(unfinished) > 0 && left() > 0 && h.activitySoFar() < maxActivity {
		time.Sleep(min(max(p.poll, time.Since(began)/4), left()))
		unfinished, _ = h.runningJobs(ctx)
	}
	return unfinished
}

// runningJobs returns the workflows of the unfinished jobs, and the latest of their start times.
func (h *harness) runningJobs(ctx context.Context) (workflows []string, lastStart time.Time) {
	var lastMS int64
	for job, err := range h.client.List(ctx, sdk.JobFilter{State: sdk.Running}) {
		if err == nil { // otherwise the run is aborted
			workflows = append(workflows, job.GetWorkflow())
			lastMS = max(lastMS, job.GetStartsMs())
		}
	}
	return workflows, time.UnixMilli(lastMS)
}

// failedFollowUps returns the workflows of the failed jobs that handlers have submitted, in a run
// without faults. Such a job has no effect, so a check could not see its duplicates.
func (h *harness) failedFollowUps(ctx context.Context) (workflows []string) {
	if !h.script.baseline {
		return nil
	}
	for job, err := range h.client.List(ctx, sdk.JobFilter{State: sdk.Failure}) {
		if err == nil && job.GetId() != h.root && job.GetPartOf()+job.GetUndoOf() == "" {
			workflows = append(workflows, job.GetWorkflow())
		}
	}
	slices.Sort(workflows)
	return slices.Compact(workflows)
}
