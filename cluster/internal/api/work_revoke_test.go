package api

import (
	"log/slog"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/oklog/ulid/v2"

	"github.com/fanfold/fanfold/cluster/internal/api/convert"
	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/engine"
	"github.com/fanfold/fanfold/fsm"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// slowWorker is a worker whose outbox is emptied only on demand, as behind a slow connection.
type slowWorker struct {
	conn    *workerConn
	running map[fsm.Fence]string // the job of each attempt that has not been revoked
}

func newSlowWorker(w *serverWorld, slots uint32) *slowWorker {
	open, err := convert.ParseHello(testHello(slots))
	if err != nil {
		w.t.Fatal(err)
	}
	out, _, err := w.leader.eng.Load().OpenStream(w.t.Context(), engine.Hello{Open: open})
	if err != nil {
		w.t.Fatal(err)
	}
	s := &server{host: w.leader, logger: slog.New(slog.DiscardHandler)}
	return &slowWorker{conn: &workerConn{s: s, out: out, items: true}, running: map[fsm.Fence]string{}}
}

// receive handles a message as the released SDKs do: revocations first, ignoring unknown ones.
func (w *slowWorker) receive(m *apiv1.WorkResponse) error {
	for _, r := range m.Revokes {
		delete(w.running, convert.ParseFence(r.Fence))
	}
	for _, a := range m.Assignments {
		f := convert.ParseFence(a.Fence)
		for range 1 + len(a.Items) {
			w.running[f] = a.Job
			f.Pos++
		}
	}
	return nil
}

func TestWork_ATaskCanceledBeforeItsAssignmentIsSentIsStopped(t *testing.T) {
	b := dag.NewBuilder("flow")
	b.Output(b.Map("each", dag.Step{Task: "a", Input: dag.Input()}))
	each, err := b.Build()
	if err != nil {
		t.Fatal(err)
	}
	for name, c := range map[string]struct {
		graph  []byte
		leases int
	}{"task": {testGraph(t, "a"), 1}, "map": {dag.Encode(each), 3}} {
		t.Run(name, func(t *testing.T) {
			w := newServerWorld(t)
			worker := newSlowWorker(w, 8)
			job := &apiv1.Job{Id: ulid.Make().String(), Graph: c.graph, Input: &apiv1.Value{Inline: []byte(`[1,2,3]`)}}
			if _, err := w.client.SubmitJobs(t.Context(), &apiv1.SubmitJobsRequest{Jobs: []*apiv1.Job{job}}); err != nil {
				t.Fatal(err)
			}
			kept := w.submit(w.client, `1`)
			if _, err := w.client.CancelJob(t.Context(), &apiv1.CancelJobRequest{Id: job.Id}); err != nil {
				t.Fatal(err)
			}
			var all engine.Outgoing
			for len(all.Revokes) < c.leases {
				<-worker.conn.out.Ready()
				var o engine.Outgoing
				if err := worker.conn.out.Take(&o); err != nil {
					t.Fatal(err)
				}
				all.Grants, all.Revokes = append(all.Grants, o.Grants...), append(all.Revokes, o.Revokes...)
			}
			if err := worker.conn.sendAll(worker.receive, &all, false); err != nil {
				t.Fatal(err)
			}
			var jobs []string
			for _, id := range worker.running {
				jobs = append(jobs, id)
			}
			if diff := cmp.Diff([]string{kept}, jobs); diff != "" {
				t.Errorf("jobs that the worker keeps running (-want +got):\n%s", diff)
			}
		})
	}
}
