package api

import (
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
)

func TestBrowserHosts_ByDefaultOnlyAnOpenNodeChecks(t *testing.T) {
	w := newServerWorld(t)
	for hasTokens, want := range map[bool]int{false: http.StatusForbidden, true: http.StatusOK} {
		node := httptest.NewServer(New(w.leader, Config{TokensNoted: func() bool { return hasTokens }}))
		defer node.Close()
		r, _ := http.NewRequestWithContext(t.Context(), http.MethodGet, node.URL+"/livez", nil)
		r.Host = strings.Replace(r.Host, "127.0.0.1", "other.test", 1)
		r.Header.Set("User-Agent", "Mozilla/5.0")
		res, err := node.Client().Do(r)
		if err != nil {
			t.Fatal(err)
		}
		res.Body.Close()
		if res.StatusCode != want {
			t.Errorf("with tokens %t: got %s, want %d", hasTokens, res.Status, want)
		}
	}
}

func TestBrowserHosts_AForeignNameIsRejected(t *testing.T) {
	w := newServerWorld(t)
	node := httptest.NewServer(New(w.leader, Config{BrowserHosts: []string{"Mine.test"}}))
	defer node.Close()
	port := node.URL[strings.LastIndexByte(node.URL, ':'):]
	page := []string{"User-Agent", "Mozilla/5.0 (X11; Linux x86_64)"}
	for _, c := range []struct {
		host     string
		header   []string
		rejected bool
	}{
		{"other.test" + port, page, true},
		{"other.test" + port, []string{"Origin", "http://other.test" + port}, true},
		{"other.test" + port, []string{"Accept-Language", "en", "X-Forwarded-For", "10.0.0.1"}, true},
		{"localhost.other.test" + port, page, true},
		{"127.0.0.1.other.test" + port, page, true},

		{"localhost" + port, page, false},
		{"app.localhost." + port, page, false},
		{"127.0.0.1" + port, page, false},
		{"[::1]" + port, page, false},
		{"mine.test" + port, page, false},
		{"proxy.test", page, false},
		{"proxy.test:1", page, false},
		{"host.docker.internal" + port, nil, false},
		{"host.docker.internal" + port, []string{"User-Agent", "node", "Accept-Language", "*", "Sec-Fetch-Mode", "cors"}, false},
		{"host.docker.internal" + port, []string{"User-Agent", "Mozilla/5.0 (Windows NT 10.0) PowerShell/7.4"}, false},
	} {
		r, _ := http.NewRequestWithContext(t.Context(), http.MethodGet, node.URL+"/livez", nil)
		r.Host = c.host
		for pair := range slices.Chunk(c.header, 2) {
			r.Header.Set(pair[0], pair[1])
		}
		res, err := node.Client().Do(r)
		if err != nil {
			t.Fatal(err)
		}
		res.Body.Close()
		if (res.StatusCode == http.StatusForbidden) != c.rejected {
			t.Errorf("%s with %q: %s", c.host, c.header, res.Status)
		}
	}
}
