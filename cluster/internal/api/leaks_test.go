package api

import (
	"net/http"
	"testing"

	"github.com/fanfold/fanfold/cluster/internal/api/authz"
	"github.com/fanfold/fanfold/cluster/internal/httpapi"
	"github.com/fanfold/fanfold/cluster/internal/problems"
	"github.com/fanfold/fanfold/fsm"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

func TestPermits_AMetricsTokenReachesOnlyMetrics(t *testing.T) {
	w := newServerWorld(t)
	w.tokens("root", fsm.RoleAdmin, nil, nil)
	w.tokens("metrics", fsm.RoleMetrics, nil, nil)
	w.tokens("read", fsm.RoleRead, nil, nil)
	methods := apiv1.File_v1_fanfold_proto.Services().ByName("Fanfold").Methods()
	for i := range methods.Len() {
		name := string(methods.Get(i).Name())
		request := requestIn(methods.Get(i), "default", "x")
		if got := callCode(t, clientAs(w.leader.url, "metrics"), name, request); got != authz.CodeForbidden {
			t.Errorf("%s: got %q, want %q", name, got, authz.CodeForbidden)
		}
	}
	isForbidden := func(token, path string) bool {
		request, err := http.NewRequestWithContext(t.Context(), http.MethodGet, w.leader.url+path, nil)
		if err != nil {
			t.Fatal(err)
		}
		request.Header.Set("Authorization", "Bearer "+token)
		res, err := (&http.Client{Transport: &http.Transport{DisableKeepAlives: true}}).Do(request)
		if err != nil {
			t.Fatal(err)
		}
		defer res.Body.Close()
		return res.StatusCode == http.StatusForbidden
	}
	for _, path := range []string{"/backup", "/backup/changes", httpapi.Path + "jobs/x", "/ui/", "/debug/pprof/"} {
		if !isForbidden("metrics", path) {
			t.Errorf("the role metrics reaches %s", path)
		}
	}
	for _, token := range []string{"metrics", "read"} {
		if isForbidden(token, "/metrics") {
			t.Errorf("the role %s does not reach /metrics", token)
		}
	}
}

func TestListWebhooks_ReadersSeeOnlyTheHost(t *testing.T) {
	const whole = "https://hooks.example:8443/secret?key=secret"
	w := newServerWorld(t)
	w.tokens("root", fsm.RoleAdmin, nil, nil)
	w.tokens("read", fsm.RoleRead, nil, nil)
	w.tokens("submit", fsm.RoleSubmit, nil, nil)
	w.tokens("operate", fsm.RoleOperate, []string{"default"}, nil)
	set := func(url string) error {
		_, err := clientAs(w.leader.url, "root").SetWebhook(t.Context(), &apiv1.SetWebhookRequest{
			Name:     &apiv1.WebhookName{Kind: &apiv1.WebhookName_Endpoint{Endpoint: "chat"}},
			Endpoint: &apiv1.WebhookEndpoint{Url: url},
		})
		return err
	}
	if err := set(whole); err != nil {
		t.Fatal(err)
	}
	const host = "hooks.example:8443"
	if set(host) == nil {
		t.Error("a bare host has replaced the URL")
	}
	for _, at := range []string{w.leader.url, w.follower.url} {
		for token, want := range map[string]string{"root": whole, "operate": whole, "submit": host, "read": host} {
			res, err := clientAs(at, token).ListWebhooks(t.Context(), &apiv1.ListWebhooksRequest{})
			if err != nil {
				t.Fatal(err)
			}
			if got := res.GetEndpoints()[0].GetEndpoint().GetUrl(); got != want {
				t.Errorf("%s: got %q, want %q", token, got, want)
			}
		}
	}
}

func TestWithoutURLs_AnOldErrorKeepsOnlyTheHost(t *testing.T) {
	for stored, want := range map[string]string{
		`Post "https://a:1/secret?x=\"y": dial tcp: refused`: `Post "a:1": dial tcp: refused`,
		`Post "http://a?secret": EOF`:                        `Post "a": EOF`,
		`Post "https://a/secret-that-was-cut`:                `Post "a`,
		`answered 500 Internal Server Error`:                 `answered 500 Internal Server Error`,
	} {
		if got := problems.WithoutURLs(stored); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}
