package api

import (
	"net/http"
	"strings"
	"testing"

	"github.com/fanfold/fanfold/fsm"
)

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
		if err := checkEventFilter(c.scheme, []string{c.filter}, fsm.Version); err != nil {
			t.Error(err)
		}
		if got := wanted(&fsm.SourceView{Scheme: c.scheme, Events: []string{c.filter}}, c.event, []byte(c.body)); got != c.want {
			t.Errorf("%+v: got %t", c, got)
		}
	}
	for _, c := range []struct {
		scheme, filter string
		version        uint32
	}{
		{"stripe", "invoice.{paid", fsm.Version}, {"stripe", " invoice.paid", fsm.Version}, {"github", "pull_request:opened", fsm.Version},
		{"github", "Push", fsm.Version}, {"stripe", "invoice.*", 4}, {"github", "issues.opened", 4},
	} {
		if checkEventFilter(c.scheme, []string{c.filter}, c.version) == nil {
			t.Errorf("%+v is accepted", c)
		}
	}
}

func TestHooks_AGitHubSourceTakesGitHubsLargestMessage(t *testing.T) {
	w := newServerWorld(t)
	w.setSource("gh", fsm.SchemeGitHub, hookSecret)
	for _, c := range []struct{ bytes, status int }{{25_000_000, http.StatusAccepted}, {githubBodyBytes + 1, http.StatusRequestEntityTooLarge}} {
		body := `"` + strings.Repeat("x", c.bytes-2) + `"`
		status, answer, _ := w.post(w.follower.url, "/hooks/default/gh", "", body, func(h http.Header) {
			h.Set("X-GitHub-Delivery", "d")
			h.Set("X-GitHub-Event", "push")
			h.Set("X-Hub-Signature-256", githubSum(hookSecret, body))
		})
		if status != c.status || status == http.StatusAccepted && !strings.HasSuffix(w.input(answer["job"].(string)), body+"}") {
			t.Errorf("%d bytes: %d %v", c.bytes, status, answer)
		}
	}
}
