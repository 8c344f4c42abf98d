package api

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"

	"connectrpc.com/connect"
	"connectrpc.com/grpcreflect"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/wire"
)

// plain makes a request to the follower, and returns the status and the body.
func (w *serverWorld) plain(method, path, body string, header ...string) (int, string) {
	w.t.Helper()
	r, _ := http.NewRequestWithContext(w.t.Context(), method, w.follower.url+path, strings.NewReader(body))
	r.Header.Set("Content-Type", "application/json")
	for i := 0; i < len(header); i += 2 {
		r.Header.Set(header[i], header[i+1])
	}
	res, err := (&http.Client{Transport: &http.Transport{DisableKeepAlives: true}}).Do(r)
	if err != nil {
		w.t.Fatal(err)
	}
	defer res.Body.Close()
	text, _ := io.ReadAll(res.Body)
	return res.StatusCode, strings.TrimSpace(string(text))
}

type plainResponse struct {
	ID, Session string
	Cancel      []string
	Tasks       []struct {
		Lease      string
		Input      json.RawMessage
		Attempt    int
		AtMostOnce bool
	}
	Rejected []struct{ Code string }
}

func (w *serverWorld) plainOK(path, format string, args ...any) (res plainResponse) {
	w.t.Helper()
	status, body := w.plain("POST", path, fmt.Sprintf(format, args...))
	if err := json.Unmarshal([]byte(body), &res); status != http.StatusOK || err != nil {
		w.t.Fatalf("%s: %d %.200s", path, status, body)
	}
	return res
}

func (w *serverWorld) poll(session string, running ...string) plainResponse {
	w.t.Helper()
	list, _ := json.Marshal(running)
	return w.plainOK("/v1/worker/poll", `{"session":%q,"worker":"w","tasks":["a"],"queues":{"default":2},"running":%s,"waitMs":50}`, session, list)
}

func TestPlain_ValuesOfAnyKindAndSizePassUnchanged(t *testing.T) {
	w := newServerWorld(t)
	session := w.poll("0").Session
	for _, doc := range []string{`"aGk="`, `12345678901234567890`, `null`, `{"a":["<&>"]}`, `"` + strings.Repeat("x", 2<<20) + `"`} {
		id := w.plainOK("/v1/jobs", `{"task":"a","input":%s}`, doc).ID
		if status, _ := w.plain("GET", "/v1/jobs/"+id+"/result", ""); status != http.StatusAccepted {
			t.Errorf("status %d for an unfinished job", status)
		}
		task := w.poll(session).Tasks[0]
		w.plainOK("/v1/worker/report", `{"session":%q,"reports":[{"lease":%q,"result":%s}]}`, session, task.Lease, task.Input)
		if status, got := w.plain("GET", "/v1/jobs/"+id+"/result?waitMs=1000", ""); status != http.StatusOK || got != doc {
			t.Errorf("%d %.50s, want %.50s", status, got, doc)
		}
	}
}

func TestPlain_RequestsCanBeLostAndRepeated(t *testing.T) {
	w := newServerWorld(t)
	session := w.poll("0").Session
	id := w.plainOK("/v1/jobs", `{"task":"a","key":"k","maxAttempts":1}`).ID
	if again := w.plainOK("/v1/jobs", `{"task":"a","key":"k","maxAttempts":1}`).ID; again != id {
		t.Errorf("a repeated submission made job %s beside %s", again, id)
	}
	lost, again := w.poll(session).Tasks[0], w.poll(session).Tasks[0]
	if lost.Lease != again.Lease || again.Attempt != 1 || len(w.poll(session, lost.Lease).Tasks) > 0 {
		t.Fatalf("a lost response: %v, then %v", lost, again)
	}
	for range 2 {
		if res := w.plainOK("/v1/worker/report", `{"session":%q,"reports":[{"lease":%q,"error":{"message":"no"}}]}`,
			session, lost.Lease); len(res.Rejected) > 0 {
			t.Errorf("rejected: %v", res.Rejected)
		}
	}
	if status, body := w.plain("GET", "/v1/jobs/"+id+"/result", ""); status != http.StatusUnprocessableEntity ||
		!strings.Contains(body, `"message":"no"`) {
		t.Errorf("a failed job: %d %s", status, body)
	}

	id = w.plainOK("/v1/jobs", `{"task":"a"}`).ID
	lease := w.poll(session).Tasks[0].Lease
	if _, err := w.client.CancelJob(t.Context(), &apiv1.CancelJobRequest{Id: id}); err != nil {
		t.Fatal(err)
	}
	if beat, poll := w.plainOK("/v1/worker/heartbeat", `{"session":%q,"running":[%q]}`, session, lease),
		w.poll(session, lease); len(beat.Cancel) != 1 || len(poll.Cancel) != 1 {
		t.Errorf("cancellations: %v by heartbeat, %v by poll", beat.Cancel, poll.Cancel)
	}
	w.plainOK("/v1/worker/heartbeat", `{"session":%q,"close":true}`, session)
	if status, body := w.plain("POST", "/v1/worker/heartbeat",
		`{"session":"`+session+`"}`); status != http.StatusConflict || !strings.Contains(body, "STALE") {
		t.Errorf("a closed session: %d %s", status, body)
	}
}

func TestPlain_APollIsValidUTF8WhateverWasSubmitted(t *testing.T) {
	w := newServerWorld(t)
	session := w.poll("0").Session
	job := &apiv1.Job{Graph: testGraph(t, "a"), Input: &apiv1.Value{Inline: []byte("\"caf\xe9\"")}}
	if _, err := w.client.SubmitJobs(t.Context(), &apiv1.SubmitJobsRequest{Jobs: []*apiv1.Job{job}}); err != nil {
		t.Fatal(err)
	}
	if tasks := w.poll(session).Tasks; len(tasks) != 1 || string(tasks[0].Input) != "\"caf\uFFFD\"" {
		t.Errorf("%+v", tasks)
	}
}

func TestPlain_RejectsMistakes(t *testing.T) {
	w := newServerWorld(t)
	for path, bodies := range map[string][]string{
		"/v1/jobs": {
			``, `{}`, `{"task":"a","inptu":1}`, `{"task":"a"} {}`, `{"task":"a","queue":"a b"}`, "{\"task\":\"a\",\"input\":\"\xe9\"}",
			`{"task":"a","namespace":"eu\n","input":"` + strings.Repeat("x", 300<<10) + `"}`,
		},
		"/v1/worker/poll":   {`{}`, `{"worker":"w","tasks":["a"],"queues":{"default":1},"running":["x"]}`},
		"/v1/worker/report": {`{"session":"1","reports":[{"result":1}]}`},
	} {
		for _, body := range bodies {
			if status, text := w.plain("POST", path, body); status != http.StatusBadRequest || !strings.Contains(text, `"INVALID"`) {
				t.Errorf("%s %.80q: %d %s", path, body, status, text)
			}
		}
	}
	if status, _ := w.plain("POST", "/v1/jobs", `{"task":"a"}`, "Content-Type", "text/plain"); status != http.StatusBadRequest {
		t.Errorf("a form that any web page can post: %d", status)
	}
}

func TestServer_RejectsCallsForAnotherCluster(t *testing.T) {
	w := newServerWorld(t)
	for cluster, want := range map[string]int{"c1": http.StatusOK, "c2": http.StatusServiceUnavailable} {
		if status, body := w.plain("POST", "/fanfold.v1.Fanfold/ListJobs", `{}`, wire.ClusterHeader, cluster); status != want {
			t.Errorf("for cluster %s: %d %s", cluster, status, body)
		}
	}
}

func TestServer_OffersGRPCHealthAndReflection(t *testing.T) {
	w := newServerWorld(t)
	for _, serving := range []bool{true, false} {
		if _, body := w.plain("POST", "/grpc.health.v1.Health/Check", `{}`); !strings.Contains(body, `SERVING"`) ||
			strings.Contains(body, "NOT_SERVING") == serving {
			t.Errorf("health: %s, want serving: %v", body, serving)
		}
		w.follower.leader.Store(nil)
	}
	transport := &http.Transport{Protocols: unencryptedHTTP2()}
	defer transport.CloseIdleConnections()
	stream := grpcreflect.NewClient(&http.Client{Transport: transport}, w.leader.url, connect.WithGRPC()).NewStream(t.Context())
	defer stream.Close()
	if files, err := stream.FileContainingSymbol("fanfold.v1.Fanfold"); err != nil || len(files) == 0 {
		t.Errorf("reflection: %d files, %v", len(files), err)
	}
}
