package embedded

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"connectrpc.com/connect"

	"github.com/fanfold/fanfold/sdk"
)

func dashboardPage(n *Node, page, token string) *httptest.ResponseRecorder {
	w := httptest.NewRecorder()
	r := httptest.NewRequest("GET", "/fanfold/ui/"+page, nil)
	if token != "" {
		r.Header.Set("Authorization", "Bearer "+token)
	}
	n.Dashboard().ServeHTTP(w, r)
	return w
}

func TestTokens_DoNotLockTheApplicationOut(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	check := func(n *Node) {
		t.Helper()
		wantResult(t, n.Client(), must(task.Submit(t.Context(), n.Client(), 2)).ID(), 4)
		if w := dashboardPage(n, "jobs", ""); w.Code != http.StatusUnauthorized {
			t.Errorf("without a token, the dashboard responds with %d", w.Code)
		}
	}
	n := open(t, dir)
	ended := work(t.Context(), n.Client(), double)
	wantResult(t, n.Client(), must(task.Submit(t.Context(), n.Client(), 1)).ID(), 2)
	must(n.Client().CreateToken(t.Context(), sdk.Token{Name: "root", Role: sdk.RoleAdmin}))
	check(n)
	must(0, errors.Join(n.Close(), <-ended))

	cfg := quiet
	cfg.Listen = "127.0.0.1:0"
	n = must(Open(dir, cfg))
	defer n.Close()
	work(t.Context(), n.Client(), double)
	check(n)
	outside := must(sdk.NewClient(sdk.ClientConfig{Addresses: []string{n.network.address}}))
	defer outside.Close()
	if _, err := task.Submit(t.Context(), outside, 1); !errors.Is(err, sdk.ErrDenied) {
		t.Errorf("without a token, the port responds with %v", err)
	}
}

func TestTokens_TheApplicationKeepsTheOneThatItGives(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	n := open(t, dir)
	root := must(n.Client().CreateToken(t.Context(), sdk.Token{Name: "root", Role: sdk.RoleAdmin}))
	mail := must(n.Client().CreateToken(t.Context(),
		sdk.Token{Name: "mailer", Role: sdk.RoleOperate, Queues: []string{"mail"}}))
	for _, queue := range []string{"mail", "billing"} {
		must(task.Submit(t.Context(), n.Client(), 1, sdk.Queue(queue)))
	}
	must(0, n.Close())
	addToken := connect.UnaryInterceptorFunc(func(next connect.UnaryFunc) connect.UnaryFunc {
		return func(ctx context.Context, r connect.AnyRequest) (connect.AnyResponse, error) {
			r.Header().Set("Authorization", "Bearer "+mail)
			return next(ctx, r)
		}
	})
	pauses := 0
	for name, client := range map[string]sdk.ClientConfig{
		"Token":        {Token: mail},
		"WorkerToken":  {WorkerToken: mail},
		"Interceptors": {Interceptors: []connect.Interceptor{addToken}},
	} {
		cfg := quiet
		cfg.Client = client
		n := must(Open(dir, cfg))
		if _, err := n.Client().Tokens(t.Context()); !errors.Is(err, sdk.ErrDenied) {
			t.Errorf("%s: a call beyond the role returns %v", name, err)
		}
		if err := n.Client().PauseQueue(t.Context(), "billing"); !errors.Is(err, sdk.ErrDenied) {
			t.Errorf("%s: a call beyond the scope returns %v", name, err)
		}
		must(0, n.Client().PauseQueue(t.Context(), "mail"))
		pauses++
		page := dashboardPage(n, "audit?who=mailer&call=PauseQueue", root).Body.String()
		if strings.Count(page, "queue=mail") != pauses {
			t.Errorf("%s: the audit log does not name the token:\n%s", name, page)
		}
		must(0, errors.Join(n.Client().ResumeQueue(t.Context(), "mail"), n.Close()))
	}
}
