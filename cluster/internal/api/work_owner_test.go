package api

import (
	"fmt"
	"net/http"
	"testing"

	"github.com/fanfold/fanfold/cluster/internal/api/convert"
	"github.com/fanfold/fanfold/engine"
	"github.com/fanfold/fanfold/fsm"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// wantNoRequestsFor checks that a session cannot be closed, drained or reported for under a name.
func (w *serverWorld) wantNoRequestsFor(session uint64, a *apiv1.Assignment) {
	w.t.Helper()
	for _, work := range []*apiv1.WorkRequest{{Goodbye: true}, {Drain: true}, result(a, `"theirs"`)} {
		_, err := w.other.SendWork(w.t.Context(), &apiv1.SendWorkRequest{Session: session, Work: work})
		wantCode(w.t, err, string(fsm.CodeStale))
	}
	for _, field := range []string{"close", "drain"} {
		if status, body := w.plain("POST", "/v1/worker/heartbeat", fmt.Sprintf(`{"session":"%d",%q:true}`, session, field)); status != http.StatusConflict {
			w.t.Errorf("%s: %d %s", field, status, body)
		}
	}
}

func TestSession_BelongsToTheWorkerThatOpenedIt(t *testing.T) {
	w := newServerWorld(t)
	w.submit(w.client, "1")
	hello := testHello(1)
	hello.Nonce = []byte("0123456789abcdef")
	owner, welcome := w.work(hello)
	a := owner.assignment()
	list, err := w.client.ListWorkers(t.Context(), &apiv1.ListWorkersRequest{})
	if err != nil || list.Workers[0].Session != welcome.Id || welcome.Session < 1<<52 || welcome.Session >= 1<<53 {
		t.Fatalf("%v is listed as %v, %v", welcome, list, err)
	}
	// A session without a stream has nothing but its key to protect it.
	hello.Session, hello.Held = welcome.Session, []*apiv1.Fence{a.Fence}
	if res, err := w.other.PollWork(t.Context(), &apiv1.PollWorkRequest{Hello: hello}); err != nil || !res.Welcome.Resumed {
		t.Fatalf("the owner's poll: %v, %v", res, err)
	}

	w.wantNoRequestsFor(welcome.Id, a)
	twin := testHello(1)
	twin.Session = welcome.Id
	if _, got := w.work(twin); got.Resumed || got.Id == welcome.Id {
		t.Errorf("a stream with the same name took the session: %v", got)
	}
	if got := w.poll(fmt.Sprint(welcome.Id)); len(got.Tasks) > 0 || got.Session == fmt.Sprint(welcome.Session) {
		t.Errorf("a poll with the same name took the session: %v", got)
	}
	_, err = w.other.PollWork(t.Context(), &apiv1.PollWorkRequest{Hello: twin, ResumeOnly: true})
	wantCode(t, err, string(fsm.CodeStale))
	stranger := testHello(1)
	stranger.Namespace, stranger.Nonce = "other", hello.Nonce
	_, err = w.other.PollWork(t.Context(), &apiv1.PollWorkRequest{Hello: stranger})
	wantCode(t, err, string(fsm.CodeStale))

	for session, want := range map[uint64]string{welcome.Id: string(fsm.CodeStale), welcome.Session: ""} {
		_, saveErr := w.other.SaveTask(t.Context(), &apiv1.SaveTaskRequest{
			Session: session, FenceIndex: a.Fence.Index, FencePos: a.Fence.Pos, Job: a.Job, Seq: 1, Data: []byte("1"),
		})
		_, tellErr := w.other.TellJob(t.Context(), &apiv1.TellJobRequest{
			Session: session, Fence: a.Fence, Job: a.Job, Show: "view", Value: []byte("1"),
		})
		if infoOf(saveErr).GetCode() != want || infoOf(tellErr).GetCode() != want {
			t.Errorf("as session %d: saving: %v, publishing: %v; want %q", session, saveErr, tellErr, want)
		}
	}
	res, err := w.other.SendWork(t.Context(), &apiv1.SendWorkRequest{Session: welcome.Session, Work: result(a, "1")})
	if err != nil || !res.Acks[0].Accepted {
		t.Errorf("the owner's result: %v, %v", res, err)
	}
}

// openWithoutKey opens a session as a cluster did before it had session keys, and returns its ID.
func (w *serverWorld) openWithoutKey(hello *apiv1.Hello) uint64 {
	w.t.Helper()
	open, err := convert.ParseHello(hello)
	if err != nil {
		w.t.Fatal(err)
	}
	stream, welcome, err := w.leader.eng.Load().OpenStream(w.t.Context(), engine.Hello{Open: open})
	if err != nil {
		w.t.Fatal(err)
	}
	stream.Abandon()
	return welcome.Session
}

func TestSession_OpenedBeforeTheUpgradeKeepsWorking(t *testing.T) {
	w := newServerWorld(t)
	w.submit(w.client, "1")
	hello := testHello(1)
	hello.Session = w.openWithoutKey(hello)
	streamer, welcome := w.work(hello)
	a := streamer.assignment()
	poller := fmt.Sprint(w.openWithoutKey(testHello(2)))
	if welcome.Session != hello.Session {
		t.Fatalf("session %d became %d", hello.Session, welcome.Session)
	}

	w.wantNoRequestsFor(welcome.Id, a)
	streamer.send(result(a, "1"))
	if ack := streamer.ack(); !ack.Accepted {
		t.Errorf("the result of the stream: %v", ack)
	}
	if got := w.poll(poller).Session; got != poller {
		t.Errorf("session %s became %s", poller, got)
	}
	w.plainOK("/v1/worker/heartbeat", `{"session":%q,"close":true}`, poller)
}
