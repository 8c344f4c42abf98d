package api

import (
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/fanfold/fanfold/cluster/internal/api/authz"
	"github.com/fanfold/fanfold/cluster/internal/api/convert"
	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/jepsen-lite/child"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/wire"
)

func TestForward_AFollowerAnswersUnaryCallsThroughTheLeader(t *testing.T) {
	w := newServerWorld(t)
	id := w.submit(w.other, `1`)
	res, err := w.other.GetJob(t.Context(), &apiv1.GetJobRequest{Id: id})
	if err != nil || res.GetJob().GetState() != "RUNNING" {
		t.Fatalf("%v, %v", res, err)
	}
	_, err = w.other.PurgeJob(t.Context(), &apiv1.PurgeJobRequest{Id: id})
	wantCode(t, err, "NOT_ENDED") // the leader's error, with its detail
}

func TestForward_AnUploadIsChargedToItsNamespace(t *testing.T) {
	w := newServerWorld(t)
	w.submit(w.other, `1`)
	req := &apiv1.PutChunkRequest{Blob: make([]byte, convert.BlobIDBytes), Data: make([]byte, convert.InlineMax)}
	for ; req.Index < 4; req.Index++ {
		if _, err := w.other.PutChunk(wire.WithHeader(t.Context(), wire.NamespaceHeader, "loud"), req); err != nil {
			t.Fatal(err)
		}
	}
	if got := strings.Join(w.leader.eng.Load().GivingWay(), " "); got != "loud" {
		t.Errorf("%q gives way", got)
	}
	bounded := &authz.Actor{Scope: fsm.Bound{Namespaces: []string{"own", "second"}}}
	for said, want := range map[string]string{"": "own", "second": "second", "another": "own"} {
		if got := uploadNamespace(bounded, said); got != want {
			t.Errorf("a bounded token that says %q is charged to %q", said, got)
		}
	}
	if got := uploadNamespace(new(authz.Actor), "no name"); got != "" {
		t.Errorf("%q is taken for a namespace", got)
	}
}

func TestForward_ACallIsPassedOnOnce(t *testing.T) {
	w := newServerWorld(t)
	address := w.follower.url[len("http://"):]
	w.leader.eng.Store(nil) // each takes the other for the leader
	w.leader.leader.Store(&address)
	_, err := w.other.ListJobs(t.Context(), &apiv1.ListJobsRequest{})
	wantCode(t, err, "NOT_LEADER")
}

func TestForward_AFollowerRelaysStreams(t *testing.T) {
	w := newServerWorld(t)
	worker := &testWorker{t: t, stream: opened(w.other.Work(t.Context()))}
	worker.send(&apiv1.WorkRequest{Hello: testHello(1)})
	if worker.receive().GetWelcome().GetSession() == 0 {
		t.Fatal("no welcome")
	}
	id := w.submit(w.other, `1`)
	results := await(t, w.other, id)
	worker.send(result(worker.assignment(), `2`))
	if res, err := results.Receive(); err != nil || string(res.GetResults()[0].GetResult()) != `2` {
		t.Fatalf("%v, %v", res, err)
	}
	if err := receiveAll(w.other.ReadValue(t.Context(),
		&apiv1.ReadValueRequest{Id: id, What: &apiv1.ReadValueRequest_Result{Result: true}})); err != nil {
		t.Fatal(err)
	}
	w.endTerm()
	_, err := worker.stream.Receive()
	for err == nil {
		_, err = worker.stream.Receive()
	}
	wantCode(t, err, "NO_LEADER")
}

func TestForward_StaleReadsAreServedLocally(t *testing.T) {
	w := newServerWorld(t)
	id := w.submit(w.client, `1`)
	w.follower.leader.Store(nil)
	w.leader.eng.Store(nil)
	res, err := w.other.GetJob(t.Context(), &apiv1.GetJobRequest{Id: id, Consistency: apiv1.Consistency_CONSISTENCY_STALE})
	if err != nil || res.GetJob().GetState() != "RUNNING" || res.GetIndex() == 0 {
		t.Fatalf("%v, %v", res, err)
	}
	_, err = w.other.GetJob(t.Context(), &apiv1.GetJobRequest{Id: id})
	if info := wantCode(t, err, "NO_LEADER"); info.GetRetryAfterMs() == 0 {
		t.Fatal("no retry hint")
	}
}

func TestForward_ALeaderThatCannotBeReachedIsNoLeader(t *testing.T) {
	w := newServerWorld(t)
	unused, err := child.Ports(1)
	if err != nil {
		t.Fatal(err)
	}
	w.follower.leader.Store(&unused[0])
	_, err = w.other.CancelJob(t.Context(), &apiv1.CancelJobRequest{Id: "x"})
	wantCode(t, err, "NO_LEADER")
}

func TestForward_ALeaderOfBeforeIsSaidToBeOne(t *testing.T) {
	w := newServerWorld(t)
	old := httptest.NewUnstartedServer(http.NotFoundHandler()) // like an older binary that does not know the call
	old.Config.Protocols = unencryptedHTTP2()
	old.Start()
	defer old.Close()
	address := old.Listener.Addr().String()
	w.follower.leader.Store(&address)
	_, err := w.other.FinishUpgrade(t.Context(), &apiv1.FinishUpgradeRequest{})
	if info := wantCode(t, err, "CONFLICT"); !strings.Contains(info.GetMessage(), "older version") {
		t.Error(info.GetMessage())
	}
}

func TestForward_AConnectionThatBreaksLeavesTheOutcomeUnknown(t *testing.T) {
	w := newServerWorld(t)
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() })
	go func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			_, _ = c.Read(make([]byte, 1))
			_ = c.Close()
		}
	}()
	deaf := l.Addr().String()
	w.follower.leader.Store(&deaf)
	_, err = w.other.CancelJob(t.Context(), &apiv1.CancelJobRequest{Id: "x"})
	wantCode(t, err, "OUTCOME_UNKNOWN")

	// A read has no effect, so it can always be repeated.
	_, err = w.other.ListJobs(t.Context(), &apiv1.ListJobsRequest{})
	wantCode(t, err, "NO_LEADER")
	_, err = w.other.GetJob(t.Context(), &apiv1.GetJobRequest{Id: "x"})
	wantCode(t, err, "NO_LEADER")
	_, err = w.other.ListTokens(t.Context(), &apiv1.ListTokensRequest{})
	wantCode(t, err, "NO_LEADER")
}
