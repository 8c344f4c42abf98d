package api

import (
	"strings"
	"testing"

	"connectrpc.com/connect"
	"github.com/oklog/ulid/v2"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// The worker has one slot, so the second job runs only if the first lets go of it.
func TestWork_ATaskWithAnUnreadableInputFails(t *testing.T) {
	w := newServerWorld(t)
	b := dag.NewBuilder("flow")
	b.Output(b.Task("only", dag.Step{Task: "a", Input: dag.Chunk(dag.Input(), 2)})) // of what is no list
	g, err := b.Build()
	if err != nil {
		t.Fatal(err)
	}
	id := ulid.Make()
	if _, err := w.client.SubmitJobs(t.Context(), connect.NewRequest(&apiv1.SubmitJobsRequest{Jobs: []*apiv1.Job{
		{Id: id.String(), Graph: dag.Encode(g), Input: &apiv1.Value{Inline: []byte(`7`)}},
	}})); err != nil {
		t.Fatal(err)
	}
	next := w.submit(w.client, `1`)
	worker, _ := w.work(testHello(1))
	if got := worker.assignment().GetJob(); got != next {
		t.Fatalf("the worker got job %s, want %s", got, next)
	}
	v := w.m.View()
	defer v.Close()
	j, err := v.Job(fsm.JobID(id))
	if err != nil {
		t.Fatal(err)
	}
	if j.State != fsm.JobFailure || j.Error.Err.GetType() != errorUnreadableInput || !strings.Contains(j.Error.Err.GetMessage(), "list") || v.Counters().Releases > 0 {
		t.Errorf("the job is %s with %+v, after %d releases", j.State, j.Error, v.Counters().Releases)
	}
}

func TestClusterStatus_NamesATaskThatIsAlwaysReleased(t *testing.T) {
	w := newServerWorld(t)
	worker, _ := w.work(testHello(1))
	job := w.submit(w.client, `1`)
	for range 10 {
		release := result(worker.assignment(), ``)
		release.Reports[0].Outcome = &apiv1.Report_Release{Release: true}
		worker.send(release)
		worker.ack()
	}
	status, err := w.client.ClusterStatus(t.Context(), connect.NewRequest(&apiv1.ClusterStatusRequest{}))
	if err != nil {
		t.Fatal(err)
	}
	if got := status.Msg.GetReleasedTasks(); len(got) != 1 || got[0].GetJob() != job || got[0].GetStep() != "only" {
		t.Errorf("the released tasks are %v", got)
	}
}
