package api

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"
)

// wantOutcome waits for a job, and checks the status and a part of the body of its result.
func (w *serverWorld) wantOutcome(id string, status int, part string) {
	w.t.Helper()
	if got, body := w.plain("GET", "/v1/jobs/"+id+"/result?waitMs=30000", ""); got != status || !strings.Contains(body, part) {
		w.t.Errorf("the job's result is %d %.300s, want %d with %q", got, body, status, part)
	}
}

func TestPlain_AMalformedReportFailsItsOwnAttempt(t *testing.T) {
	w := newServerWorld(t)
	session := w.poll("0").Session
	for _, fields := range []string{
		`"error":{"message":{"detail":"x"}}`, `"error":{"type":5}`, `"error":{"retryAfterMs":1234.5}`, `"error":{"code":"E"}`,
		`"error":"no"`, `"result":1,"release":true`, `"reslut":1`, "\"result\":\"\xff\"",
	} {
		bad := w.plainOK("/v1/jobs", `{"task":"a","maxAttempts":1}`).ID
		good := w.plainOK("/v1/jobs", `{"task":"a"}`).ID
		tasks := w.poll(session).Tasks
		res := w.plainOK("/v1/worker/report", `{"session":%q,"reports":[{%s,"lease":%q},{"lease":"x"},7,{"lease":%q,"result":42}]}`,
			session, fields, tasks[0].Lease, tasks[1].Lease)
		if got := fmt.Sprint(res.Rejected); got != "[{INVALID} {INVALID} {INVALID}]" {
			t.Errorf("%s: rejected %s", fields, got)
		}
		w.wantOutcome(bad, http.StatusUnprocessableEntity, "fanfold.InvalidReport")
		w.wantOutcome(good, http.StatusOK, "42")
	}
}

func TestPlain_AWorkerCannotRepeatATaskForever(t *testing.T) {
	w := newServerWorld(t)
	session := w.poll("0").Session
	id := w.plainOK("/v1/jobs", `{"task":"a","maxAttempts":1}`).ID
	for range 15 { // releases are limited only after a day
		w.plainOK("/v1/worker/report", `{"session":%q,"reports":[{"lease":%q,"release":true}]}`, session, w.poll(session).Tasks[0].Lease)
	}
	runs := 0
	for tasks := w.poll(session).Tasks; len(tasks) > 0 && runs < 30; tasks = w.poll(session).Tasks {
		runs++
		w.plainOK("/v1/worker/heartbeat", `{"session":%q,"running":[%q]}`, session, tasks[0].Lease)
	}
	if runs != 5 {
		t.Fatalf("%d runs without a report, want 5", runs)
	}
	w.wantOutcome(id, http.StatusUnprocessableEntity, "fanfold.NotReported")
}

func TestPlain_AnAtMostOnceTaskIsMarked(t *testing.T) {
	w := newServerWorld(t)
	w.plainOK("/v1/jobs", `{"task":"a","atMostOnce":true}`)
	w.plainOK("/v1/jobs", `{"task":"a","maxAttempts":1}`)
	if tasks := w.poll("0").Tasks; len(tasks) != 2 || !tasks[0].AtMostOnce || tasks[1].AtMostOnce {
		t.Errorf("the poll has returned %+v", tasks)
	}
}

func TestPlain_ATimeoutIsCanceledAndItsReleaseCounts(t *testing.T) {
	w := newServerWorld(t)
	session := w.poll("0").Session
	id := w.plainOK("/v1/jobs", `{"task":"a","maxAttempts":1,"timeoutMs":20}`).ID
	lease := w.poll(session).Tasks[0].Lease
	poll := w.poll(session, lease) // it waits for longer than the timeout
	beat := w.plainOK("/v1/worker/heartbeat", `{"session":%q,"running":[%q]}`, session, lease)
	if len(poll.Cancel) != 1 || len(beat.Cancel) != 1 {
		t.Fatalf("cancellations: %v by poll, %v by heartbeat", poll.Cancel, beat.Cancel)
	}
	w.plainOK("/v1/worker/report", `{"session":%q,"reports":[{"lease":%q,"release":true}]}`, session, lease)
	w.wantOutcome(id, http.StatusUnprocessableEntity, "exceeded its timeout of 20ms")
}

func TestPlain_ARepeatedFirstPollFindsItsSession(t *testing.T) {
	w := newServerWorld(t)
	w.plainOK("/v1/jobs", `{"task":"a"}`)
	first := func(worker, key string) (res plainResponse) {
		status, body := w.plain("POST", "/v1/worker/poll", `{"worker":"`+worker+`","tasks":["a"],"queues":{"default":1}}`, "Idempotency-Key", key)
		if err := json.Unmarshal([]byte(body), &res); err != nil || status != http.StatusOK {
			t.Fatalf("%d %s", status, body)
		}
		return res
	}
	const key = "0123456789abcdef"
	lost, again := first("w", key), first("w", key)
	if again.Session != lost.Session || len(again.Tasks) != 1 || again.Tasks[0].Lease != lost.Tasks[0].Lease {
		t.Errorf("%+v, then %+v", lost, again)
	}
	short := first("w", "1")
	if first("v", key).Session == lost.Session || first("w", key+"x").Session == lost.Session || first("w", "1").Session == short.Session {
		t.Error("two workers share a session")
	}
}

func TestPlain_JobsHaveAPriorityAndProgress(t *testing.T) {
	w := newServerWorld(t)
	w.plainOK("/v1/jobs", `{"task":"a","input":9,"priority":9}`)
	w.plainOK("/v1/jobs", `{"task":"a","input":5}`)
	id := w.plainOK("/v1/jobs", `{"task":"a","input":0,"priority":0}`).ID
	session := w.poll("0").Session
	leases := map[string]string{}
	for _, task := range w.poll(session).Tasks {
		leases[string(task.Input)] = task.Lease
	}
	if leases["0"] == "" || leases["5"] == "" {
		t.Fatalf("the two slots have %v", leases)
	}
	const heartbeat = `{"session":%q,"running":[%q],"progress":[{"lease":%[2]q,"done":1,"note":"priming"}]}`
	w.plainOK("/v1/worker/heartbeat", heartbeat, session, leases["0"])
	_, tasks := w.plain("POST", "/fanfold.v1.Fanfold/ListTasks", `{"id":"`+id+`"}`)
	if !strings.Contains(tasks, "priming") {
		t.Errorf("the task has no progress: %s", tasks)
	}
	for body, path := range map[string]string{
		`{"task":"a","priority":-1}`: "/v1/jobs",
		`{"task":"a","priority":10}`: "/v1/jobs",
		`{"progress":[{"done":1}]}`:  "/v1/worker/heartbeat",
	} {
		if status, _ := w.plain("POST", path, body); status != http.StatusBadRequest {
			t.Errorf("%s: status %d", body, status)
		}
	}
}

func TestPlain_ATaskThatWaitsForAPollHeedsANewLimit(t *testing.T) {
	w := newServerWorld(t)
	session := w.poll("0").Session
	w.plainOK("/v1/jobs", `{"task":"a"}`)
	limit := `{"limit":{"scope":"TASK","name":"a","kind":"CONCURRENCY","n":1}}`
	w.plainOK("/fanfold.v1.Fanfold/SetLimit", "%s", limit)
	poll := fmt.Sprintf(`{"session":%q,"worker":"w","tasks":["a"],"queues":{"default":2}}`, session)
	if _, body := w.plain("POST", "/v1/worker/poll", poll); !strings.Contains(body, `"exclusive":true`) {
		t.Errorf("the poll has returned %s", body)
	}
}
