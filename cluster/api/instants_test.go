package api

import (
	"strings"
	"testing"

	"connectrpc.com/connect"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// TestInstants_SecondsAreRefused: taken for milliseconds they are in 1970, and a job of the year 2027 would begin at once.
func TestInstants_SecondsAreRefused(t *testing.T) {
	const seconds = 1_798_000_000
	w := newServerWorld(t)
	refusals := map[string]error{}
	ask := func(name string, call func() error) { refusals[name] = call() }
	submit := func(j *apiv1.Job) func() error {
		return func() error {
			j.Graph = testGraph(t, "a")
			res, err := w.client.SubmitJobs(t.Context(), connect.NewRequest(&apiv1.SubmitJobsRequest{Jobs: []*apiv1.Job{j}}))
			if err != nil || res.Msg.GetResults()[0].GetError() == nil {
				return err
			}
			return wireError(res.Msg.GetResults()[0].GetError())
		}
	}
	ask("not_before_ms", submit(&apiv1.Job{NotBeforeMs: seconds}))
	ask("start_by_ms", submit(&apiv1.Job{Options: &apiv1.JobOptions{StartByMs: seconds}}))
	ask("since_ms", func() error {
		_, err := w.client.StartRedrive(t.Context(), connect.NewRequest(&apiv1.StartRedriveRequest{Discard: true, Filter: &apiv1.DeadFilter{SinceMs: seconds}}))
		return err
	})
	ask("end_ms", func() error {
		_, err := w.client.SetSchedule(t.Context(), connect.NewRequest(&apiv1.SetScheduleRequest{Schedule: &apiv1.Schedule{
			Name: "s", EveryMs: 60_000, Graph: testGraph(t, "a"), EndMs: seconds}}))
		return err
	})
	ask("from_ms", func() error {
		_, err := w.client.PreviewSchedule(t.Context(), connect.NewRequest(&apiv1.PreviewScheduleRequest{What: &apiv1.PreviewScheduleRequest_Schedule{Schedule: &apiv1.Schedule{EveryMs: 60_000}}, FromMs: seconds}))
		return err
	})
	ask("expires_ms", func() error {
		_, err := w.client.CreateBatch(t.Context(), connect.NewRequest(&apiv1.CreateBatchRequest{ExpiresMs: seconds}))
		return err
	})
	for name, err := range refusals {
		if info := wantCode(t, err, "INVALID"); !strings.Contains(info.GetMessage(), name+" is 1798000000, which is in the year 1970: expected milliseconds; read as seconds, it would be 2026-12-") {
			t.Error(info.GetMessage())
		}
	}
}
