package api

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/fanfold/fanfold/fsm"
)

func TestProfiler_IsForAdministratorsAndBounded(t *testing.T) {
	w := newServerWorld(t)
	w.tokens("root", fsm.RoleAdmin, nil, nil)
	w.tokens("operator", fsm.RoleOperate, nil, nil)
	const gzip = "\x1f\x8b"
	for _, c := range []struct {
		token, path string
		status      int
		body        string
	}{
		{"", "heap", http.StatusUnauthorized, "token"},
		{"operator", "heap", http.StatusForbidden, "operate"},
		{"root", "heap", http.StatusOK, gzip},
		{"root", "profile?seconds=1", http.StatusOK, gzip},
		{"root", "goroutine?debug=2", http.StatusOK, "writeProfile"},
		{"root", "profile?seconds=61", http.StatusBadRequest, "from 1 to 60"},
		{"root", "profile?seconds=0", http.StatusBadRequest, "from 1 to 60"},
		{"root", "heap?seconds=5", http.StatusBadRequest, "only the parameter debug"},
		{"root", "cmdline", http.StatusNotFound, "unknown profile"},
	} {
		req, err := http.NewRequestWithContext(t.Context(), "GET", w.follower.url+"/debug/pprof/"+c.path, nil)
		if err != nil {
			t.Fatal(err)
		}
		if req.Close = true; c.token != "" {
			req.Header.Set("Authorization", "Bearer "+c.token)
		}
		res, err := http.DefaultClient.Do(req)
		if err != nil {
			t.Fatal(err)
		}
		body, err := io.ReadAll(res.Body)
		res.Body.Close()
		if err != nil || res.StatusCode != c.status || !strings.Contains(string(body), c.body) {
			t.Errorf("%s as %q: %d %.200q (%v), want %d %q", c.path, c.token, res.StatusCode, body, err, c.status, c.body)
		}
	}
}

func TestProfiler_TakesOneRequestAtATime(t *testing.T) {
	p, res := newProfiler(), httptest.NewRecorder()
	p.busy <- struct{}{}
	p.ServeHTTP(res, httptest.NewRequest("GET", "/debug/pprof/heap", nil))
	if res.Code != http.StatusTooManyRequests {
		t.Errorf("status %d", res.Code)
	}
}
