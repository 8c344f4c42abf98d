package api

import (
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"testing"

	"connectrpc.com/connect"

	"github.com/fanfold/fanfold/cluster/people"
	"github.com/fanfold/fanfold/fsm"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
)

// buttons are pages on which whoever looks pauses a queue.
func buttons(api apiv1connect.FanfoldHandler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, err := api.SetQueue(r.Context(), connect.NewRequest(&apiv1.SetQueueRequest{Name: &apiv1.QueueName{Namespace: r.URL.Query().Get("namespace"), Queue: "mail"}}))
		if err != nil {
			http.Error(w, err.Error(), http.StatusForbidden)
		}
	})
}

func proxied(t *testing.T, texts ...string) *people.People {
	p := &people.People{Proxy: &people.Proxy{At: []netip.Prefix{netip.MustParsePrefix("10.0.0.5/32")}, User: "X-User", Groups: "X-Groups"}}
	for _, text := range texts {
		r, err := people.ParseRule(text)
		if err != nil {
			t.Fatal(err)
		}
		p.Rules = append(p.Rules, r)
	}
	return p
}

// TestPeople_AProxySignsThemIn: to the pages alone, with the role that the rules say, at the leader and at another node; whether the cluster has tokens or not.
func TestPeople_AProxySignsThemIn(t *testing.T) {
	w := newServerWorld(t)
	if _, err := w.client.FinishUpgrade(t.Context(), connect.NewRequest(&apiv1.FinishUpgradeRequest{})); err != nil {
		t.Fatal(err)
	}
	try := func() {
		t.Helper()
		for _, node := range []*testHost{w.leader, w.follower} {
			client := w.nodes(node)
			handler := New(node, Config{PagesPath: "/ui/", Pages: buttons, Client: client, People: proxied(t, "ops=operate:eu", "staff=read")})
			for _, c := range []struct {
				name, path, from string
				header           map[string]string
				status           int
			}{
				{"an operator", "/ui/do?namespace=eu", "10.0.0.5:1", map[string]string{"X-User": "ann", "X-Groups": "ops"}, http.StatusOK},
				{"an operator, elsewhere", "/ui/do?namespace=us", "10.0.0.5:1", map[string]string{"X-User": "ann", "X-Groups": "ops"}, http.StatusForbidden},
				{"a reader", "/ui/do?namespace=eu", "10.0.0.5:1", map[string]string{"X-User": "bob", "X-Groups": "staff"}, http.StatusForbidden},
				{"somebody without a role", "/ui/do?namespace=eu", "10.0.0.5:1", map[string]string{"X-User": "eve"}, http.StatusUnauthorized},
				{"nobody", "/ui/do?namespace=eu", "10.0.0.5:1", nil, http.StatusUnauthorized},
				{"who passes the proxy by", "/ui/do?namespace=eu", "10.0.0.6:1", map[string]string{"X-User": "ann", "X-Groups": "ops"}, http.StatusUnauthorized},
				{"who says that a node asks for them", "/ui/do?namespace=eu", "10.0.0.5:1", map[string]string{onBehalfHeader: `{"person":"eve","role":5}`}, http.StatusUnauthorized},
			} {
				r := httptest.NewRequest(http.MethodPost, c.path, nil)
				r.RemoteAddr = c.from
				for k, v := range c.header {
					r.Header.Set(k, v)
				}
				answer := httptest.NewRecorder()
				handler.ServeHTTP(answer, r)
				if answer.Code != c.status {
					t.Errorf("%s at %s: %d %s, want %d", c.name, node.id, answer.Code, answer.Body, c.status)
				}
			}
		}
	}
	try()
	w.tokens("root", fsm.RoleAdmin, nil, nil)
	try()
	got := strings.Join(w.deeds(&apiv1.ListAuditRequest{Call: "SetQueue"}, "10.0.0.5:"), "; ")
	if got != strings.Repeat("ann eu SetQueue queue=mail; ", 3)+"ann eu SetQueue queue=mail" {
		t.Errorf("noted: %s", got)
	}
}

// TestPeople_ASignalIsByWhoHasSignedIn, whatever the page says of itself.
func TestPeople_ASignalIsByWhoHasSignedIn(t *testing.T) {
	w := upgraded(t)
	for _, node := range []*testHost{w.leader, w.follower} {
		job, _ := w.asking("")
		approve := func(api apiv1connect.FanfoldHandler) http.Handler {
			return http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
				if _, err := api.SendSignal(r.Context(), connect.NewRequest(&apiv1.SendSignalRequest{Name: "go", Id: job, By: "by hand"})); err != nil {
					t.Error(err)
				}
			})
		}
		r := httptest.NewRequest(http.MethodPost, "/ui/do", nil)
		r.RemoteAddr = "10.0.0.5:1"
		r.Header.Set("X-User", "ann")
		New(node, Config{PagesPath: "/ui/", Pages: approve, Client: w.nodes(node), People: proxied(t, "user:ann=submit")}).ServeHTTP(httptest.NewRecorder(), r)
		if got := w.result(job); !strings.HasPrefix(got, `{"value":null,"by":"ann"`) {
			t.Errorf("at %s: the job returns %s", node.id, got)
		}
	}
}
