package api

import (
	"testing"

	"github.com/oklog/ulid/v2"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// SDKs of release 0.9 send both forms.
func TestTypedGraph_ReplacesThePlainOne(t *testing.T) {
	w := newServerWorld(t)
	hello := testHello(2)
	hello.Kinds = []*apiv1.TaskKind{{Name: "plain"}, {Name: "typed"}}
	worker, _ := w.work(hello)
	job := &apiv1.Job{Id: ulid.Make().String(), Graph: testGraph(t, "plain"), TypedGraph: testGraph(t, "typed"), Input: &apiv1.Value{Inline: []byte("1")}}
	if _, err := w.other.SubmitJobs(t.Context(), &apiv1.SubmitJobsRequest{Jobs: []*apiv1.Job{job}}); err != nil {
		t.Fatal(err)
	}
	if got := worker.assignment().GetKind(); got != "typed" {
		t.Errorf("the job runs the %s graph, want the typed one", got)
	}
}
