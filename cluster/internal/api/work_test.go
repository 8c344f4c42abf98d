package api

import (
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"

	"github.com/oklog/ulid/v2"

	"github.com/fanfold/fanfold/cluster/internal/api/convert"
	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

func TestWork_AStreamBeginsWithAValidHello(t *testing.T) {
	w := newServerWorld(t)
	bad := map[string]*apiv1.WorkRequest{
		"no hello":  {Heartbeat: true},
		"no queues": {Hello: &apiv1.Hello{Worker: "w", Kinds: []*apiv1.TaskKind{{Name: "a"}}}},
		"no kinds":  {Hello: &apiv1.Hello{Worker: "w", Queues: []*apiv1.QueueSlots{{Queue: "default", Slots: 1}}}},
		"no slots":  {Hello: testHello(0)},
		"short ttl": {Hello: func() *apiv1.Hello { h := testHello(1); h.TtlMs = 10; return h }()},
	}
	for name, msg := range bad {
		t.Run(name, func(t *testing.T) {
			s := opened(w.client.Work(t.Context()))
			if err := s.Send(msg); err != nil && !errors.Is(err, io.EOF) {
				t.Fatal(err)
			}
			_, err := s.Receive()
			wantCode(t, err, "INVALID")
		})
	}
}

// A Hello is limited, because every node stores it.
func TestOpen_AGreetingIsBounded(t *testing.T) {
	refused := func(h *apiv1.Hello) bool { _, err := convert.ParseHello(h); return err != nil }
	long, many := testHello(1), testHello(1)
	long.Kinds[0].Types = strings.Repeat("x", convert.NameMax+1)
	for i := range convert.KindsMax {
		many.Kinds = append(many.Kinds[:i], &apiv1.TaskKind{Name: fmt.Sprint("task-", i), Types: strings.Repeat("x", 16)})
	}
	if refused(many) {
		t.Errorf("a worker with %d tasks is refused", convert.KindsMax)
	}
	for _, k := range many.Kinds {
		k.Types = strings.Repeat("x", convert.NameMax)
	}
	labels := testHello(1)
	labels.Labels = map[string]string{"l": strings.Repeat("x", convert.HelloMax)}
	for what, h := range map[string]*apiv1.Hello{"a long fingerprint": long, "many long ones": many, "a long label": labels} {
		if !refused(h) {
			t.Errorf("%s is taken", what)
		}
	}
}

func TestWork_HeartbeatsAreAnswered(t *testing.T) {
	w := newServerWorld(t)
	worker, _ := w.work(testHello(1))
	worker.send(&apiv1.WorkRequest{Heartbeat: true})
	if msg := worker.receive(); !msg.GetHeartbeat() {
		t.Fatalf("%v", msg)
	}
}

// A worker of release 0.3 releases the tasks that it has stopped when its lease ran out.
func TestWork_AnOldWorkersLostLeaseDoesNotRepeatATaskWithCrashLimitOne(t *testing.T) {
	w := newServerWorld(t)
	for _, c := range []struct {
		name                              string
		crashLimit                        uint32
		reconnects, drains, reports, dead bool
	}{
		{name: "lost-lease", crashLimit: 1, reconnects: true, dead: true},
		{name: "may-run-twice", crashLimit: 3, reconnects: true},
		{name: "never-disconnected", crashLimit: 1},
		{name: "shuts-down", crashLimit: 1, reconnects: true, drains: true},
		{name: "would-have-said-so", crashLimit: 1, reconnects: true, reports: true},
	} {
		b := dag.NewBuilder("flow")
		b.Output(b.Task("only", dag.Step{Task: c.name, Input: dag.Input(), Options: dag.Options{Retry: dag.Retry{CrashLimit: c.crashLimit}}}))
		g, err := b.Build()
		if err != nil {
			t.Fatal(err)
		}
		job := &apiv1.Job{Id: ulid.Make().String(), Graph: dag.Encode(g), Input: &apiv1.Value{Inline: []byte(`1`)}}
		if _, err := w.client.SubmitJobs(t.Context(), &apiv1.SubmitJobsRequest{Jobs: []*apiv1.Job{job}}); err != nil {
			t.Fatal(err)
		}
		hello := testHello(1)
		hello.Kinds[0].Name, hello.Isolate, hello.ReportsLostLeases = c.name, true, c.reports
		worker, welcome := w.work(hello)
		a := worker.assignment()
		if c.reconnects {
			hello.Session, hello.Held = welcome.Session, []*apiv1.Fence{a.Fence}
			worker, _ = w.work(hello)
		}
		release := &apiv1.Report{Fence: a.Fence, Task: a.Task, Outcome: &apiv1.Report_Release{Release: true}}
		worker.send(&apiv1.WorkRequest{Reports: []*apiv1.Report{release}, Drain: c.drains})
		if ack := worker.ack(); !ack.Accepted || ack.Dead != c.dead {
			t.Errorf("%s: %v", c.name, ack)
		}
	}
}

func TestWork_AResultThatIsNoJSONIsRefusedAndTheLeaseGoesOn(t *testing.T) {
	w := newServerWorld(t)
	worker, _ := w.work(testHello(2))
	w.submit(w.client, `1`)
	a := worker.assignment()
	worker.send(result(a, `{`))
	if ack := worker.ack(); ack.GetAccepted() || ack.GetCode() != "INVALID" || ack.GetMessage() == "" {
		t.Fatal(ack)
	}
	worker.send(&apiv1.WorkRequest{Reports: []*apiv1.Report{{Fence: a.GetFence(), Task: a.GetTask()}}})
	if ack := worker.ack(); ack.GetCode() != "INVALID" {
		t.Fatal(ack)
	}
	worker.send(result(a, `1`))
	if ack := worker.ack(); !ack.GetAccepted() {
		t.Fatal(ack)
	}
}

func TestWork_FailureAndReleaseGiveTheTaskAgain(t *testing.T) {
	w := newServerWorld(t)
	worker, _ := w.work(testHello(1))
	id := w.submit(w.client, `1`)
	a := worker.assignment()
	worker.send(&apiv1.WorkRequest{Reports: []*apiv1.Report{{Fence: a.GetFence(), Task: a.GetTask(), Outcome: &apiv1.Report_Release{Release: true}}}})
	if a = worker.assignment(); a.GetAttempt() != 1 {
		t.Fatalf("a released attempt was charged: %v", a)
	}
	worker.send(&apiv1.WorkRequest{Reports: []*apiv1.Report{{Fence: a.GetFence(), Task: a.GetTask(),
		Outcome: &apiv1.Report_Failure{Failure: &apiv1.Failure{Error: &apiv1.TaskError{Type: "T", Message: "flat tyre"}, RetryAfterMs: 1}}}}})
	if a = worker.assignment(); a.GetAttempt() != 2 {
		t.Fatalf("attempt %d", a.GetAttempt())
	}
	worker.send(&apiv1.WorkRequest{Reports: []*apiv1.Report{{Fence: a.GetFence(), Task: a.GetTask(),
		Outcome: &apiv1.Report_Failure{Failure: &apiv1.Failure{Error: &apiv1.TaskError{Type: "T", Message: "broken"}, Permanent: true}}}}})
	r := results(t, await(t, w.client, id), 1)[id]
	if r.GetState() != "FAILURE" || r.GetError().GetMessage() != "broken" || r.GetError().GetStep() != "only" {
		t.Fatalf("%v", r)
	}
}

func TestWork_ACanceledJobIsRevoked(t *testing.T) {
	w := newServerWorld(t)
	worker, _ := w.work(testHello(1))
	id := w.submit(w.client, `1`)
	a := worker.assignment()
	if _, err := w.client.CancelJob(t.Context(), &apiv1.CancelJobRequest{Id: id}); err != nil {
		t.Fatal(err)
	}
	revokes := worker.receive().GetRevokes()
	if len(revokes) != 1 || revokes[0].GetFence().GetIndex() != a.GetFence().GetIndex() || revokes[0].GetCause() != "JOB_CANCELED" {
		t.Fatalf("%v", revokes)
	}
	worker.send(result(a, `1`))
	if ack := worker.ack(); ack.GetAccepted() || ack.GetCode() != "CANCELED" {
		t.Fatal(ack)
	}
}

func TestWork_ASecondStreamReplacesTheFirstAndGetsWhatItLacks(t *testing.T) {
	w := newServerWorld(t)
	worker, welcome := w.work(testHello(2))
	w.submit(w.client, `1`)
	w.submit(w.client, `2`)
	held, lost := worker.assignment(), worker.assignment()
	hello := testHello(2)
	hello.Session = welcome.GetSession()
	hello.Held = []*apiv1.Fence{held.GetFence(), {Index: 1, Pos: 99}}
	second, again := w.work(hello)
	if !again.GetResumed() || again.GetSession() != welcome.GetSession() || len(again.GetDrop()) != 1 || again.GetDrop()[0].GetPos() != 99 {
		t.Fatalf("%v", again)
	}
	if a := second.assignment(); a.GetFence().GetPos() != lost.GetFence().GetPos() || a.GetFence().GetIndex() != lost.GetFence().GetIndex() {
		t.Fatalf("%v, want %v", a, lost)
	}
	_, err := worker.stream.Receive()
	wantCode(t, err, "STALE")
}

func TestWork_GoodbyeHandsBackAndEndsTheStream(t *testing.T) {
	w := newServerWorld(t)
	worker, _ := w.work(testHello(1))
	w.submit(w.client, `1`)
	a := worker.assignment()
	worker.send(&apiv1.WorkRequest{Goodbye: true})
	if err := worker.stream.CloseRequest(); err != nil {
		t.Fatal(err)
	}
	if _, err := worker.stream.Receive(); !errors.Is(err, io.EOF) {
		t.Fatalf("after goodbye: %v", err)
	}
	second, _ := w.work(testHello(1))
	if b := second.assignment(); b.GetJob() != a.GetJob() || b.GetCrashes() != 0 || b.GetAttempt() != 1 {
		t.Fatalf("%v", b)
	}
}

func TestWork_ADrainingWorkerGetsNothingNew(t *testing.T) {
	w := newServerWorld(t)
	worker, welcome := w.work(testHello(1))
	worker.send(&apiv1.WorkRequest{Drain: true})
	worker.send(&apiv1.WorkRequest{Heartbeat: true})
	if msg := worker.receive(); !msg.GetHeartbeat() { // answered after the drain was committed
		t.Fatalf("%v", msg)
	}
	id := w.submit(w.client, `1`)
	res, err := w.client.ListWorkers(t.Context(), &apiv1.ListWorkersRequest{})
	if err != nil || len(res.GetWorkers()) != 1 || !res.GetWorkers()[0].GetDraining() ||
		res.GetWorkers()[0].GetSession() != welcome.GetId() {
		t.Fatalf("%v, %v", res, err)
	}
	got, err := w.client.GetJob(t.Context(), &apiv1.GetJobRequest{Id: id})
	if err != nil || got.GetJob().GetSteps()[0].GetState() != "PENDING" {
		t.Fatalf("%v, %v", got, err)
	}
}

func TestWork_ProgressIsShownUntilTheTaskEnds(t *testing.T) {
	w := newServerWorld(t)
	worker, _ := w.work(testHello(1))
	id := w.submit(w.client, `1`)
	a := worker.assignment()
	shown := func() *apiv1.Progress {
		t.Helper()
		worker.send(&apiv1.WorkRequest{Heartbeat: true}) // the response shows that everything before it was handled
		for !worker.receive().GetHeartbeat() {
			continue
		}
		res, err := w.other.ListTasks(t.Context(), &apiv1.ListTasksRequest{Id: id})
		if err != nil {
			t.Fatal(err)
		}
		return res.GetTasks()[0].GetProgress()
	}
	if p := shown(); p != nil {
		t.Fatalf("%v", p)
	}
	worker.send(&apiv1.WorkRequest{Progress: []*apiv1.Progress{{Fence: a.GetFence(), Done: 3, Total: 9, Note: "chapter 3"}}})
	if p := shown(); p.GetDone() != 3 || p.GetTotal() != 9 || p.GetNote() != "chapter 3" {
		t.Fatalf("%v", p)
	}
	worker.send(result(a, `1`))
	if p := shown(); p != nil {
		t.Fatalf("%v", p)
	}
}

// ListWorkers shows how a worker's queues share its slots.
func TestListWorkers_SaysHowSlotsAreShared(t *testing.T) {
	w := newServerWorld(t)
	hello := testHello(3)
	hello.Slots, hello.Strict = 8, true
	w.work(hello)
	res, err := w.client.ListWorkers(t.Context(), &apiv1.ListWorkersRequest{})
	if err != nil || len(res.GetWorkers()) != 1 {
		t.Fatalf("%v, %v", res, err)
	}
	if got := res.GetWorkers()[0]; got.GetSlots() != 8 || !got.GetStrict() || got.GetQueues()[0].GetSlots() != 3 {
		t.Fatalf("%v", got)
	}
}

// The worker has one slot, so the second job runs only if the first lets go of it.
func TestWork_ATaskWithAnUnreadableInputFails(t *testing.T) {
	w := newServerWorld(t)
	b := dag.NewBuilder("flow")
	b.Output(b.Task("only", dag.Step{Task: "a", Input: dag.Chunk(dag.Input(), 2)})) // not a list
	g, err := b.Build()
	if err != nil {
		t.Fatal(err)
	}
	id := ulid.Make()
	if _, err := w.client.SubmitJobs(t.Context(), &apiv1.SubmitJobsRequest{Jobs: []*apiv1.Job{
		{Id: id.String(), Graph: dag.Encode(g), Input: &apiv1.Value{Inline: []byte(`7`)}},
	}}); err != nil {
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
	if j.State != fsm.JobFailure || j.Error.Err.GetType() != errorUnreadableInput ||
		!strings.Contains(j.Error.Err.GetMessage(), "list") || v.Counters().Releases > 0 {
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
	status, err := w.client.ClusterStatus(t.Context(), &apiv1.ClusterStatusRequest{})
	if err != nil {
		t.Fatal(err)
	}
	if got := status.GetReleasedTasks(); len(got) != 1 || got[0].GetJob() != job || got[0].GetStep() != "only" {
		t.Errorf("the released tasks are %v", got)
	}
}
