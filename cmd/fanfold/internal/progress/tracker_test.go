package progress

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fanfold/fanfold/sdk/api/v1"
)

func TestTracker_FollowsBytesWithinTasks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		job := &apiv1.JobStatus{State: "RUNNING"}
		for _, name := range []string{"plan", "map", "shuffle", "reduce", "finish"} {
			job.Steps = append(job.Steps, &apiv1.StepStatus{Name: name, Task: "words." + name, State: "BLOCKED"})
		}
		job.Steps[0].Succeeded = 1
		mapStep := job.Steps[1]
		mapStep.State, mapStep.Succeeded, mapStep.Started, mapStep.Total = "STARTED", 1, 1, 2
		results := map[string]string{
			"plan": `[{"bytes":100000000},{"bytes":900000000}]`, "map": `[{"stats":{"counters":{"bytes_read":100000000}}}]`,
		}
		reads, progress := 0, &apiv1.Progress{Total: 900}
		tracker := Tracker{
			Result: func(_ context.Context, step *apiv1.StepStatus) ([]byte, error) {
				reads++
				return []byte(results[step.GetName()]), nil
			},
			Tasks: func(context.Context, *apiv1.ListTasksRequest) (*apiv1.ListTasksResponse, error) {
				return &apiv1.ListTasksResponse{Tasks: []*apiv1.TaskStatus{{Shard: 1, Progress: progress}}}, nil
			},
		}
		// Work done before the first sample is not throughput.
		if bar := tracker.Bars(t.Context(), job)[1]; bar.Fraction != 0.1 || bar.Detail != "" {
			t.Errorf("at first: %+v", bar)
		}
		time.Sleep(10 * time.Second)
		progress.Done = 100
		bar := tracker.Bars(t.Context(), job)[1]
		want := "map     " + strings.Repeat("█", 4) + strings.Repeat("░", 18) + "       1/2  STARTED  10.0 MB/s, 1m20s left"
		if got := bar.render(defaultWidth, false); got != want || reads != 2 {
			t.Errorf("after %d reads:\n got %s\nwant %s", reads, got, want)
		}
	})
}
