package embedded

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/sdktest/pipenet"
)

func connected(t testing.TB, client sdk.ClientConfig) *Node {
	return openWith(t, t.TempDir(), Config{Logger: quiet.Logger, Connect: true, Client: client})
}

// mockCluster has a node for each of the given behaviors, in memory. Nodes respond with theirs.
type mockCluster struct {
	*Node
	mu       sync.Mutex
	received []string // the behavior of each node that got a visitor's request
	header   http.Header
}

func newMockCluster(t *testing.T, behaviors ...string) *mockCluster {
	m := new(mockCluster)
	pipes := pipenet.New()
	cfg := sdk.ClientConfig{Dialer: pipes.Dialer("application"), Token: "ff_application"}
	for i, behavior := range behaviors {
		address := fmt.Sprintf("127.0.0.%d:7400", i+1)
		cfg.Addresses = append(cfg.Addresses, address)
		if behavior != "down" {
			server := &http.Server{Handler: m.handler(t, behavior)}
			go server.Serve(must(pipes.Listen(address)))
			t.Cleanup(func() { _ = server.Close() })
		}
	}
	m.Node = connected(t, cfg)
	return m
}

func (m *mockCluster) handler(t *testing.T, behavior string) http.HandlerFunc {
	var frozen atomic.Bool
	frozen.Store(behavior == "frozen")
	return func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/readyz" {
			m.mu.Lock()
			m.received = append(m.received, behavior)
			m.header = r.Header
			m.mu.Unlock()
			switch behavior {
			case "crashes":
				panic(http.ErrAbortHandler)
			case "slow":
				time.Sleep(20 * time.Second)
			case "freezes in a stream":
				_ = http.NewResponseController(w).Flush()
				fallthrough
			case "freezes":
				frozen.Store(true)
			}
		} else if behavior == "leaderless" {
			w.WriteHeader(http.StatusServiceUnavailable)
		}
		if frozen.Load() {
			<-t.Context().Done()
		}
		_, _ = io.WriteString(w, behavior)
	}
}

func TestConnect_ChoosesANodeAndNeverRepeatsAPost(t *testing.T) {
	for _, c := range []struct {
		method, nodes  string
		status         int
		body, received string
	}{
		{method: "POST", nodes: "down,frozen,leaderless,ok", status: 200, body: "ok", received: "ok"},
		{method: "POST", nodes: "frozen,ok", status: 200, body: "ok", received: "ok"},
		{method: "POST", nodes: "slow,ok", status: 200, body: "slow", received: "slow"},
		{method: "POST", nodes: "crashes,ok", status: 502, body: "may or may not", received: "crashes"},
		{method: "POST", nodes: "freezes,ok", status: 502, body: "may or may not", received: "freezes"},
		{method: "POST", nodes: "down,frozen", status: 503, body: "Nothing was changed"},
		{method: "GET", nodes: "frozen,down,leaderless", status: 200, body: "leaderless", received: "leaderless"},
		{method: "GET", nodes: "crashes,ok", status: 200, body: "ok", received: "crashes,ok"},
		{method: "GET", nodes: "freezes,ok", status: 200, body: "ok", received: "freezes,ok"},
		{method: "GET", nodes: "freezes in a stream,ok", status: 200, received: "freezes in a stream"},
	} {
		synctest.Test(t, func(t *testing.T) {
			m := newMockCluster(t, strings.Split(c.nodes, ",")...)
			w := httptest.NewRecorder()
			r := httptest.NewRequest(c.method, "/fanfold/answer/x.y", nil)
			r.Header.Set("Idempotency-Key", "1")
			m.ApprovalLinks().ServeHTTP(w, r)
			m.mu.Lock()
			defer m.mu.Unlock()
			if c.method == "GET" { // net/http repeats it on a new connection
				m.received = slices.Compact(m.received)
			}
			received := strings.Join(m.received, ",")
			if w.Code != c.status || !strings.Contains(w.Body.String(), c.body) || received != c.received {
				t.Errorf("%+v: status %d, %q, received by %q", c, w.Code, w.Body, received)
			}
		})
	}
}

func TestConnect_KeepsTheApplicationsCredentialsToItself(t *testing.T) {
	m := newMockCluster(t, "ok")
	for _, login := range []string{"", "Basic application", "Bearer application"} {
		r := httptest.NewRequest("GET", "/fanfold/ui/jobs", nil)
		r.Header.Set("Authorization", login)
		r.Header.Set("Cookie", "session=application; fanfold-form=1; fanfold_person=2")
		r.Header.Set("X-Forwarded-User", "application")
		m.Dashboard().ServeHTTP(httptest.NewRecorder(), r)
		if strings.Contains(fmt.Sprint(m.header), "application") ||
			m.header.Get("Cookie") != "fanfold-form=1; fanfold_person=2" {
			t.Errorf("the node received %v", m.header)
		}
	}
}
