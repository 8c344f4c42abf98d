package api

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/fanfold/fanfold/dag"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

func TestPlain_ARequestGetsItsReply(t *testing.T) {
	w := newServerWorld(t)
	expect := func(status int, text, method, path, body string) string {
		t.Helper()
		got, doc := w.plain(method, path, body)
		if got != status || !strings.Contains(doc, text) {
			t.Fatalf("%s %s: %d %s, want %d with %s", path, body, got, doc, status, text)
		}
		return doc
	}
	b := dag.NewBuilder("asked")
	b.Output(b.Task("a", dag.Step{Task: "a", Input: b.Signal("add", dag.Step{Task: "add", Input: dag.Input()})}))
	g, _ := b.Build()
	session := w.poll("0").Session
	for n, c := range []struct {
		reply, want string
		status      int
	}{
		{`"value":{"n":12345678901234567890}`, `{"n":12345678901234567890}`, http.StatusOK},
		{`"rejection":{"type":"full","message":"no","details":{"max":3}}`, `{"code":"REJECTED","message":"no","type":"full","details":{"max":3}}`, 422},
	} {
		job := &apiv1.Job{Graph: dag.Encode(g), Input: &apiv1.Value{Inline: []byte("0")}, Key: fmt.Sprint(n)}
		if _, err := w.client.SubmitJobs(t.Context(), &apiv1.SubmitJobsRequest{Jobs: []*apiv1.Job{job}}); err != nil {
			t.Fatal(err)
		}
		call := fmt.Sprintf(`{"name":"add","jobKey":"%d","input":7,"key":"k","waitMs":1}`, n)
		var pending, received struct{ Request string }
		_ = json.Unmarshal([]byte(expect(http.StatusAccepted, "PENDING", "POST", "/v1/requests", call)), &pending)
		task := w.poll(session).Tasks[0]
		_ = json.Unmarshal(task.Input, &received)
		w.plainOK("/v1/worker/report", `{"session":%q,"reports":[{"lease":%q,"replies":[{"request":%q,%s}]}]}`, session, task.Lease, received.Request, c.reply)
		expect(c.status, c.want, "GET", "/v1/requests/"+pending.Request+"/reply?waitMs=1000", "")
		expect(c.status, c.want, "POST", "/v1/requests", call)
		expect(http.StatusNotFound, "no request", "GET", "/v1/requests/"+pending.Request+"/reply?namespace=other", "")
	}
	expect(http.StatusBadRequest, "32 hexadecimal", "GET", "/v1/requests/7/reply", "")
	expect(http.StatusBadRequest, "exactly one target", "POST", "/v1/requests", `{"name":"add"}`)
	expect(http.StatusBadRequest, "other addresses", "POST", "/v1/requests", `{"name":"add","jobKey":"0","start":{"task":"a"}}`)

	for range 2 {
		w.plainOK("/v1/jobs", `{"task":"a","unique":{"key":"k","onConflict":"wait","sharedScope":"s"}}`)
	}
	if tasks := w.poll(session).Tasks; len(tasks) != 1 {
		t.Errorf("%d jobs of one key run at once", len(tasks))
	}
}
