package api

import (
	"strings"
	"testing"

	"github.com/fanfold/fanfold/cluster/internal/api/convert"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/wire"
)

func TestSubmitJobs_SaysWhenNobodyTakesATask(t *testing.T) {
	w := newServerWorld(t)
	w.work(testHello(3))
	job := func(task string) *apiv1.Job { return &apiv1.Job{Graph: testGraph(t, task)} }
	res, err := w.client.SubmitJobs(t.Context(), &apiv1.SubmitJobsRequest{
		Jobs: []*apiv1.Job{job("a"), job("ab"), job("ab"), {Graph: []byte("{")}},
	})
	if err != nil {
		t.Fatal(err)
	}
	r := res.GetResults()
	if len(r[0].GetNotes()) > 0 || r[3].GetError() == nil || len(r[3].GetNotes()) > 0 {
		t.Errorf("%v", r)
	}
	for _, one := range r[1:3] {
		if len(one.GetNotes()) != 1 || !strings.Contains(one.GetNotes()[0], `did you mean "a"`) {
			t.Errorf("%v", one)
		}
	}
}

func TestSubmitJobs_KeepsTheCallersTrace(t *testing.T) {
	w := newServerWorld(t)
	submit := func(jobs ...*apiv1.Job) map[string]string {
		req := &apiv1.SubmitJobsRequest{Jobs: jobs}
		res, err := w.client.SubmitJobs(wire.WithHeader(t.Context(), "traceparent", "00-1-2-01"), req)
		if err != nil {
			t.Fatal(err)
		}
		job, err := w.client.GetJob(t.Context(), &apiv1.GetJobRequest{Id: res.GetResults()[0].GetId()})
		if err != nil {
			t.Fatal(err)
		}
		return job.GetJob().GetHeaders()
	}
	job := func(headers map[string]string) *apiv1.Job {
		return &apiv1.Job{Graph: testGraph(t, "a"), Options: &apiv1.JobOptions{Headers: headers}}
	}
	if h := submit(job(nil)); h["traceparent"] != "00-1-2-01" {
		t.Errorf("%v", h)
	}
	if h := submit(job(map[string]string{"traceparent": "own"})); h["traceparent"] != "own" {
		t.Errorf("the job's own: %v", h)
	}
	if h := submit(job(nil), job(nil)); len(h) > 0 {
		t.Errorf("of a call with jobs of several callers: %v", h)
	}
}

func TestRejection_NamesTheLimitThatWasExceeded(t *testing.T) {
	value := func(doc string) error {
		_, err := convert.ParseValue("the input", &apiv1.Value{Inline: []byte(doc)})
		return err
	}
	call := func(graphs, bytes int) error {
		req := new(apiv1.SubmitJobsRequest)
		for range graphs {
			req.Jobs = append(req.Jobs, &apiv1.Job{Graph: make([]byte, bytes)})
		}
		return checkSubmit(req)
	}
	for want, err := range map[string]error{
		"the input is nested too deeply; the maximum is 10000 levels": value(strings.Repeat("[", 10_001) + strings.Repeat("]", 10_001)),
		"the input is not valid JSON":                                 value(strings.Repeat("[", 10_000)),
		"the graph is 10485760 bytes; the maximum is 1048576":         call(1, 10<<20),
		"the maximum is 8388608: split it into several calls":         call(10, 1<<20),
	} {
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}
