package api

import (
	"testing"

	"github.com/oklog/ulid/v2"

	"github.com/fanfold/fanfold/dag/subcode"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/wire"
)

func TestErrors_HaveSubcodesAlsoThroughAFollower(t *testing.T) {
	w := newServerWorld(t)
	want := func(got *apiv1.ErrorInfo, subcode, job string) {
		t.Helper()
		if got.GetSubcode() != subcode || got.GetJob() != job {
			t.Errorf("got %v, want the subcode %q and the job %q", got, subcode, job)
		}
	}
	submit := func(job *apiv1.Job, input string) *apiv1.ErrorInfo {
		job.Graph = testGraph(t, "a")
		job.Input = &apiv1.Value{Inline: []byte(input)}
		res, err := w.other.SubmitJobs(t.Context(), &apiv1.SubmitJobsRequest{Jobs: []*apiv1.Job{job}})
		if err != nil {
			t.Fatal(err)
		}
		return res.GetResults()[0].GetError()
	}
	id := ulid.Make().String()
	want(submit(&apiv1.Job{Id: id, Key: "k"}, "1"), "", "")
	want(submit(&apiv1.Job{Id: id}, "2"), subcode.IDReused, id)
	want(submit(&apiv1.Job{Key: "k"}, "2"), subcode.KeyReused, id)
	want(submit(&apiv1.Job{Options: &apiv1.JobOptions{StartByMs: 1}}, "1"), subcode.StartDeadline, "")
	want(submit(&apiv1.Job{Id: "must start by"}, "1"), subcode.Other, "")

	unknown := ulid.Make().String()
	_, err := w.other.GetJob(t.Context(), &apiv1.GetJobRequest{Id: unknown})
	want(wire.ErrorInfo(err), subcode.UnknownJob, "")
	signal := &apiv1.SendSignalRequest{Id: unknown, Name: "s", Value: []byte("1")}
	_, err = w.other.SendSignal(t.Context(), signal)
	want(wire.ErrorInfo(err), subcode.UnknownJob, "")
	_, err = w.other.GetBatch(t.Context(), &apiv1.GetBatchRequest{Id: unknown})
	want(wire.ErrorInfo(err), subcode.UnknownBatch, "")
	_, err = w.other.ListJobs(t.Context(), &apiv1.ListJobsRequest{PageSize: 1 << 20})
	want(wire.ErrorInfo(err), subcode.PageSize, "")
}
