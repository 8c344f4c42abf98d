package embedded

import (
	"net/http"
	"testing"

	"github.com/fanfold/fanfold/sdk"
)

// The callers are on loopback, as a proxy on the same machine would be.
func TestListen_BeyondLoopbackThePortNeedsAToken(t *testing.T) {
	t.Parallel()
	want := func(status int, n *Node, path string, header http.Header) {
		t.Helper()
		r := must(http.NewRequest("GET", "http://"+n.network.address+path, nil))
		r.Header = header
		res := must(http.DefaultClient.Do(r))
		defer res.Body.Close()
		if res.StatusCode != status {
			t.Errorf("%s with %v: got %d, want %d", path, header, res.StatusCode, status)
		}
	}
	n := openWith(t, t.TempDir(), Config{Logger: quiet.Logger, Listen: ":0"})
	for _, path := range []string{"/backup", "/ui/jobs", "/metrics", "/v1/jobs"} {
		want(401, n, path, http.Header{})
		want(401, n, path, http.Header{"X-Fanfold-Forwarded": {"1"}})
	}
	want(200, n, "/livez", http.Header{})
	if w := dashboardPage(n, "jobs", ""); w.Code != 200 {
		t.Errorf("the application's own dashboard responds with %d", w.Code)
	}
	token := must(n.Client().CreateToken(t.Context(), sdk.Token{Name: "root", Role: sdk.RoleAdmin}))
	want(200, n, "/metrics", http.Header{"Authorization": {"Bearer " + token}})

	open := openWith(t, t.TempDir(), Config{Logger: quiet.Logger, Listen: ":0", Insecure: true})
	want(200, open, "/metrics", http.Header{})
}
