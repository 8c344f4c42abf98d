package api

import (
	"bytes"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/fanfold/fanfold/cluster/internal/api/authz"
	"github.com/fanfold/fanfold/cluster/internal/api/convert"
	"github.com/fanfold/fanfold/cluster/internal/api/inbound"
	"github.com/fanfold/fanfold/engine"
	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/jepsen-lite/testrun"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/webhook"
)

const hookSecret = "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw"

func (w *serverWorld) setSource(name, scheme, secret string, events ...string) {
	w.t.Helper()
	_, err := w.other.SetWebhook(w.t.Context(), &apiv1.SetWebhookRequest{
		Name:    &apiv1.WebhookName{Kind: &apiv1.WebhookName_Source{Source: name}},
		Source:  &apiv1.WebhookSource{Scheme: scheme, Graph: testGraph(w.t, "a"), Events: events},
		Secrets: []string{secret},
	})
	if err != nil {
		w.t.Fatal(err)
	}
}

// post sends a message as a Standard Webhooks sender does, changed by change.
func (w *serverWorld) post(base, path, id, body string, change ...func(http.Header)) (status int, answer map[string]any, h http.Header) {
	w.t.Helper()
	key, err := webhook.ParseSecret(webhook.Standard, hookSecret)
	if err != nil {
		w.t.Fatal(err)
	}
	req, err := http.NewRequestWithContext(w.t.Context(), http.MethodPost, base+path, strings.NewReader(body))
	if err != nil {
		w.t.Fatal(err)
	}
	webhook.Sign(req.Header, [][]byte{key}, id, time.Now(), []byte(body))
	for _, c := range change {
		c(req.Header)
	}
	res, err := http.DefaultClient.Do(req)
	if err != nil {
		w.t.Fatal(err)
	}
	defer res.Body.Close()
	doc, _ := io.ReadAll(res.Body)
	if err := json.Unmarshal(doc, &answer); err != nil {
		w.t.Fatalf("%s %s: %d %s", base, path, res.StatusCode, doc)
	}
	return res.StatusCode, answer, res.Header
}

func (w *serverWorld) input(id string) string {
	w.t.Helper()
	job, err := fsm.ParseJobID(id)
	if err != nil {
		w.t.Fatal(err)
	}
	v := w.m.View()
	defer v.Close()
	var b bytes.Buffer
	if err := v.JobInput(&b, job); err != nil {
		w.t.Fatal(err)
	}
	return b.String()
}

func TestHooks_AMessageBecomesOneJobOnAnyNode(t *testing.T) {
	w := newServerWorld(t)
	w.setSource("orders", webhook.Standard, hookSecret)
	body := `{"type":"order.paid", "n": 1.50, "html":"<b>"}`
	status, answer, _ := w.post(w.follower.url, "/hooks/default/orders", "m1", body)
	job, _ := answer["job"].(string)
	if status != http.StatusAccepted || job == "" {
		t.Fatalf("%d %v", status, answer)
	}
	var event struct {
		ID, Source, Event string
		ReceivedMS        int64 `json:"received_ms"`
		Payload           json.RawMessage
	}
	if err := json.Unmarshal([]byte(w.input(job)), &event); err != nil || event.ID != "m1" || event.Source != "orders" ||
		event.Event != "order.paid" || string(event.Payload) != body || time.Since(time.UnixMilli(event.ReceivedMS)) > time.Minute {
		t.Fatalf("input %s: %+v, %v", w.input(job), event, err)
	}
	for _, base := range []string{w.leader.url, w.follower.url} {
		if status, again, _ := w.post(base, "/hooks/default/orders", "m1", body); status != http.StatusOK ||
			again["job"] != job || again["duplicate"] != true {
			t.Errorf("again: %d %v", status, again)
		}
	}
	large := `"` + strings.Repeat("x", 600_000) + `"`
	status, answer, _ = w.post(w.follower.url, "/hooks/default/orders", "m2", large)
	if status != http.StatusAccepted || !strings.Contains(w.input(answer["job"].(string)), large) {
		t.Fatalf("a large message: %d %v", status, answer)
	}
	res, err := w.client.ListWebhooks(t.Context(), &apiv1.ListWebhooksRequest{})
	if err != nil {
		t.Fatal(err)
	}
	s := res.GetSources()[0]
	if s.GetReceived() != 2 || s.GetDuplicates() != 2 || s.GetSecrets() != 1 || strings.Contains(s.String(), "MfKQ9r8") {
		t.Errorf("source %v", s)
	}
}

// Every valid source name has a URL, which addresses no other source.
func TestHooks_EveryNameHasItsAddress(t *testing.T) {
	w := newServerWorld(t)
	names := []string{"payments", "acme/eu", "acme", "eu/payments", ".", "..", "a/../b", "a//b", "/", "-_.A9"}
	for _, ns := range names {
		for _, name := range names {
			if _, err := w.client.SetWebhook(t.Context(), &apiv1.SetWebhookRequest{
				Name:   &apiv1.WebhookName{Namespace: ns, Kind: &apiv1.WebhookName_Source{Source: name}},
				Source: &apiv1.WebhookSource{Scheme: webhook.Standard, Graph: testGraph(t, "a")}, Secrets: []string{hookSecret},
			}); err != nil {
				t.Errorf("%q %q: %v", ns, name, err)
				continue
			}
			path := webhook.Path(ns, name)
			status, answer, _ := w.post(w.follower.url, path, "m", `{}`)
			job, _ := answer["job"].(string)
			if status != http.StatusAccepted {
				t.Errorf("%q %q: %s answers %d %v", ns, name, path, status, answer)
				continue
			}
			id, _ := fsm.ParseJobID(job)
			v := w.m.View()
			got, err := v.Job(id)
			v.Close()
			if err != nil || got.Namespace != ns || !strings.Contains(w.input(job), `"source":`) {
				t.Errorf("%q %q: %s made a job in %q, %v", ns, name, path, got.Namespace, err)
			}
		}
	}
	// Older URLs have the slashes of a source's name unescaped.
	if status, answer, _ := w.post(w.leader.url, "/hooks/acme/eu/payments", "m", `{}`); status != http.StatusOK || answer["duplicate"] != true {
		t.Errorf("%d %v", status, answer)
	}
}

func TestHooks_WhatIsNotRightIsAnsweredWithAReason(t *testing.T) {
	w := newServerWorld(t)
	w.setSource("s", webhook.Standard, hookSecret, "order.paid")
	body := `{"type":"order.paid"}`
	old := func(h http.Header) {
		key, _ := webhook.ParseSecret(webhook.Standard, hookSecret)
		webhook.Sign(h, [][]byte{key}, "m", time.Now().Add(-6*time.Minute), []byte(body))
	}
	for _, c := range []struct {
		name, path, body string
		change           func(http.Header)
		status           int
		says             string
	}{
		{"unknown source", "/hooks/default/none", body, nil, 404, "no webhook source"},
		{"unknown namespace", "/hooks/other/s", body, nil, 404, "no webhook source"},
		{"unsigned", "/hooks/default/s", body, func(h http.Header) { h.Del(webhook.HeaderSignature) }, 400, "webhook-signature"},
		{"wrong signature", "/hooks/default/s", body, func(h http.Header) { h.Set(webhook.HeaderID, "other") }, 401, "wrong signature"},
		{"too old", "/hooks/default/s", body, old, 401, "tolerance"},
		{"no JSON", "/hooks/default/s", "{\n \"type\":}", nil, 400, "line 2, column 9"},
		{"Latin-1", "/hooks/default/s", "{\"type\":\"order.paid\",\"to\":\"Z\xfcrich\"}", nil, 400, "not UTF-8 at byte 28"},
		{"not wanted", "/hooks/default/s", `{"type":"order.seen"}`, nil, 200, ""},
		{"too large", "/hooks/default/s", `"` + strings.Repeat("x", 1<<20) + `"`, nil, 413, "1048576"},
		{"much too large", "/hooks/default/s", `"` + strings.Repeat("x", 20<<20) + `"`, nil, 413, "1048576"},
		{"long id", "/hooks/default/s", body, func(h http.Header) {
			key, _ := webhook.ParseSecret(webhook.Standard, hookSecret)
			webhook.Sign(h, [][]byte{key}, strings.Repeat("m", 300), time.Now(), []byte(body))
		}, 400, "ID is 300 bytes"},
	} {
		change := c.change
		if change == nil {
			change = func(http.Header) {}
		}
		for _, base := range []string{w.leader.url, w.follower.url} {
			status, answer, _ := w.post(base, c.path, "m", c.body, change)
			text, _ := answer["error"].(string)
			if status != c.status || !strings.Contains(text, c.says) || answer["job"] != nil {
				t.Errorf("%s: %d %v", c.name, status, answer)
			}
		}
	}
	v := w.m.View()
	defer v.Close()
	if n := v.Counters().JobsSubmitted; n != 0 {
		t.Errorf("%d jobs were made", n)
	}
}

func TestHooks_NotJSONIsRefused(t *testing.T) {
	w := newServerWorld(t)
	w.setSource("s", webhook.Standard, hookSecret)
	if status, answer, _ := w.post(w.leader.url, "/hooks/default/s", "m", `payload=%7B%7D`); status != 400 ||
		!strings.Contains(answer["error"].(string), "not JSON") {
		t.Errorf("%d %v", status, answer)
	}
}

func TestHooks_GitHubsPingIsAnsweredAndNoJob(t *testing.T) {
	w := newServerWorld(t)
	w.setSource("gh", webhook.GitHub, "It's a Secret to Everybody")
	github := func(event string) func(http.Header) {
		return func(h http.Header) {
			h.Set("X-GitHub-Delivery", "d-"+event)
			h.Set("X-GitHub-Event", event)
			h.Set("X-Hub-Signature-256", "sha256=78aacb5b0b31a67bd1ceb5eaf7ba8d0b1d1ff6d9ba9e22d1a8a3c0c0b3f1ad0f")
		}
	}
	if status, answer, _ := w.post(w.leader.url, "/hooks/default/gh", "", `{}`, github("push")); status != 401 {
		t.Errorf("a wrong signature: %d %v", status, answer)
	}
	signed := func(event string) func(http.Header) {
		return func(h http.Header) {
			github(event)(h)
			h.Set("X-Hub-Signature-256", githubSum("It's a Secret to Everybody", `{}`))
		}
	}
	if status, answer, _ := w.post(w.leader.url, "/hooks/default/gh", "", `{}`, signed("ping")); status != 200 || answer["ignored"] == nil {
		t.Errorf("ping: %d %v", status, answer)
	}
	form := func(event string) func(http.Header) {
		return func(h http.Header) {
			github(event)(h)
			h.Set("Content-Type", "application/x-www-form-urlencoded")
			h.Set("X-Hub-Signature-256", githubSum("It's a Secret to Everybody", `payload=%7B%7D`))
		}
	}
	for _, event := range []string{"ping", "push"} {
		if status, answer, _ := w.post(w.leader.url, "/hooks/default/gh", "", `payload=%7B%7D`,
			form(event)); status != 400 || !strings.Contains(answer["error"].(string), "application/json") {
			t.Errorf("a form-encoded %s: %d %v", event, status, answer)
		}
	}
	if status, answer, _ := w.post(w.leader.url, "/hooks/default/gh", "", `{}`, signed("push")); status != 202 ||
		!strings.Contains(w.input(answer["job"].(string)), `"event":"push"`) {
		t.Errorf("push: %d %v", status, answer)
	}
}

func TestHooks_APausedSourceAsksToComeAgain(t *testing.T) {
	w := newServerWorld(t)
	w.setSource("s", webhook.Standard, hookSecret)
	change := func(what string) {
		t.Helper()
		if _, err := w.client.ChangeWebhook(t.Context(), &apiv1.ChangeWebhookRequest{
			Name: &apiv1.WebhookName{Kind: &apiv1.WebhookName_Source{Source: "s"}}, Change: what}); err != nil {
			t.Fatal(err)
		}
	}
	change("pause")
	status, answer, h := w.post(w.follower.url, "/hooks/default/s", "m", `{}`)
	if status != 503 || h.Get("Retry-After") != "60" || answer["code"] != "WEBHOOK_PAUSED" {
		t.Errorf("%d %v %v", status, answer, h)
	}
	change("resume")
	if status, answer, _ := w.post(w.follower.url, "/hooks/default/s", "m", `{}`); status != 202 {
		t.Errorf("%d %v", status, answer)
	}
	w.leader.eng.Store(nil)
	w.leader.leader.Store(nil)
	passedOn := func(h http.Header) { h.Set(authz.ForwardedHeader, "1") } // the forwarding node does the retrying
	if status, answer, h := w.post(w.leader.url, "/hooks/default/s", "m2", `{}`, passedOn); status != 503 || h.Get("Retry-After") == "" {
		t.Errorf("without a leader: %d %v", status, answer)
	}
}

// The old secret stays valid until the next rotation.
func TestHooks_ARotatedSecretStaysLiveOnce(t *testing.T) {
	w := newServerWorld(t)
	w.setSource("s", webhook.Standard, hookSecret)
	rotate := func() {
		_, text := webhook.NewSecret()
		if _, err := w.client.SetWebhook(t.Context(), &apiv1.SetWebhookRequest{
			Name:   &apiv1.WebhookName{Kind: &apiv1.WebhookName_Source{Source: "s"}},
			Source: &apiv1.WebhookSource{Scheme: webhook.Standard, Graph: testGraph(t, "a")}, Secrets: []string{text}, Rotate: true,
		}); err != nil {
			t.Fatal(err)
		}
	}
	rotate()
	if status, answer, _ := w.post(w.leader.url, "/hooks/default/s", "m", `{}`); status != 202 {
		t.Fatalf("the old secret after a rotation: %d %v", status, answer)
	}
	rotate()
	if status, answer, _ := w.post(w.leader.url, "/hooks/default/s", "m2", `{}`); status != 401 {
		t.Fatalf("a secret two rotations old: %d %v", status, answer)
	}
}

// electing is a node that knows no leader for the first few checks.
type electing struct {
	*testHost
	left atomic.Int32
}

func (e *electing) Leading() (*engine.Engine, bool) {
	if e.left.Add(-1) >= 0 {
		return nil, false
	}
	return e.testHost.Leading()
}

func (e *electing) LeaderAPI() (string, bool) {
	if e.left.Load() >= 0 {
		return "", false
	}
	return e.testHost.LeaderAPI()
}

// A webhook waits for a leader, because GitHub does not retry.
func TestHooks_AMessageIsHeldUntilThereIsALeader(t *testing.T) {
	w := newServerWorld(t)
	w.setSource("s", webhook.Standard, hookSecret)
	for _, node := range []*testHost{w.leader, w.follower} {
		e := &electing{testHost: node}
		e.left.Store(2)
		srv := httptest.NewServer(New(e, Config{}))
		status, answer, _ := w.post(srv.URL, "/hooks/default/s", "m"+node.id, `{}`)
		if status != http.StatusAccepted || answer["job"] == nil || e.left.Load() >= 0 {
			t.Errorf("%s: %d %v", node.id, status, answer)
		}
		srv.Close()
	}
}

func TestHeld_IsBounded(t *testing.T) {
	var h inbound.HoldBudget
	done, ok := h.Reserve(inbound.HeldBytes)
	if _, more := h.Reserve(1); !ok || more {
		t.Fatal("more bytes are held than may be")
	}
	done()
	for range inbound.HeldMax {
		if _, ok := h.Reserve(1); !ok {
			t.Fatal("there was room")
		}
	}
	if _, more := h.Reserve(0); more {
		t.Fatal("more messages are held than may be")
	}
}

func githubSum(secret, body string) string {
	m := hmac.New(sha256.New, []byte(secret))
	m.Write([]byte(body))
	return "sha256=" + hex.EncodeToString(m.Sum(nil))
}

func TestHooks_AMessageIsASignal(t *testing.T) {
	w := newServerWorld(t)
	job, _ := w.asking("") // waits for nothing in particular
	if _, err := w.other.SetWebhook(t.Context(), &apiv1.SetWebhookRequest{
		Name: &apiv1.WebhookName{Kind: &apiv1.WebhookName_Source{Source: "bank"}}, Secrets: []string{hookSecret},
		Source: &apiv1.WebhookSource{Scheme: webhook.Standard, Signal: "go", About: "/data/order"},
	}); err != nil {
		t.Fatal(err)
	}
	for i, want := range []struct {
		status int
		answer string
	}{{http.StatusAccepted, `map[signal:go]`}, {http.StatusOK, `map[duplicate:true signal:go]`}} {
		if status, answer, _ := w.post(w.follower.url, "/hooks/default/bank", "m1",
			`{"data":{"order":7}}`); status != want.status || fmt.Sprint(answer) != want.answer {
			t.Errorf("%d: %d %v", i, status, answer)
		}
	}
	if status, answer, _ := w.post(w.leader.url, "/hooks/default/bank", "m2", `{"data":{}}`); status != http.StatusBadRequest {
		t.Errorf("without a subject: %d %v", status, answer)
	}
	if status, answer, _ := w.post(w.leader.url, "/hooks/default/bank", "m3",
		`{"data":{"order":7},"x":"`+strings.Repeat("x", convert.InlineMax)+`"}`); status != http.StatusRequestEntityTooLarge {
		t.Errorf("too large: %d %v", status, answer)
	}
	if got, err := w.client.GetJob(t.Context(), &apiv1.GetJobRequest{Id: job}); err != nil ||
		got.GetJob().GetState() != "RUNNING" {
		t.Errorf("a job that waits for another subject: %v, %v", got, err)
	}
}

func TestHooks_EventFilter(t *testing.T) {
	for _, c := range []struct {
		scheme, filter, event, body string
		want                        bool
	}{
		{"stripe", "invoice.*", "invoice.paid", `{}`, true},
		{"stripe", "invoice.*", "invoiceitem.created", `{}`, false},
		{"stripe", "customer.*", "customer.subscription.created", `{}`, true},
		{"stripe", "*.subscription.*ed", "customer.subscription.created", `{}`, true},
		{"stripe", "*.failed", "charge.failed_again", `{}`, false},
		{"stripe", "invoice", "invoice.paid", `{}`, false},
		{"standard", "order.paid", "order", `{"action":"paid"}`, false},
		{"github", "pull_request", "pull_request", `{"action":"closed"}`, true},
		{"github", "pull_request.opened", "pull_request", `{"action":"opened"}`, true},
		{"github", "pull_request.opened", "pull_request", `{"x":{"action":"opened"},"action":"closed"}`, false},
		{"github", "pull_request.*", "pull_request_review", `{"action":"submitted"}`, false},
		{"github", "push.*", "push", `{}`, true},
		{"github", "*", "ping", `{}`, false},
	} {
		if err := inbound.CheckEventFilter(c.scheme, []string{c.filter}); err != nil {
			t.Error(err)
		}
		if got := inbound.MatchesFilter(&fsm.SourceView{Scheme: c.scheme, Events: []string{c.filter}}, c.event, []byte(c.body)); got != c.want {
			t.Errorf("%+v: got %t", c, got)
		}
	}
	for _, c := range []struct {
		scheme, filter string
	}{
		{"stripe", "invoice.{paid"}, {"stripe", " invoice.paid"}, {"github", "pull_request:opened"}, {"github", "Push"},
	} {
		if inbound.CheckEventFilter(c.scheme, []string{c.filter}) == nil {
			t.Errorf("%+v is accepted", c)
		}
	}
}

func TestHooks_AGitHubSourceTakesGitHubsLargestMessage(t *testing.T) {
	testrun.Slow(t)
	w := newServerWorld(t)
	w.setSource("gh", fsm.SchemeGitHub, hookSecret)
	for _, c := range []struct{ bytes, status int }{{25_000_000, http.StatusAccepted},
		{inbound.GitHubBodyBytes + 1, http.StatusRequestEntityTooLarge}} {
		body := `"` + strings.Repeat("x", c.bytes-2) + `"`
		status, answer, _ := w.post(w.follower.url, "/hooks/default/gh", "", body, func(h http.Header) {
			h.Set("X-GitHub-Delivery", "d")
			h.Set("X-GitHub-Event", "push")
			h.Set("X-Hub-Signature-256", githubSum(hookSecret, body))
		})
		if status != c.status || (status == http.StatusAccepted && !strings.HasSuffix(w.input(answer["job"].(string)), body+"}")) {
			t.Errorf("%d bytes: %d %v", c.bytes, status, answer)
		}
	}
}
