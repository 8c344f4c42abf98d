//go:build full

package embedded

import (
	"bytes"
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/cookiejar"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/fanfold/fanfold/cluster"
	"github.com/fanfold/fanfold/cluster/authority"
	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/api/wire/certs"
)

// listening returns a node with a port, and the configuration of a client for it.
func listening(t *testing.T) (*Node, sdk.ClientConfig) {
	n := openWith(t, t.TempDir(), Config{Logger: quiet.Logger, Listen: "127.0.0.1:0"})
	return n, sdk.ClientConfig{Addresses: []string{n.network.address}}
}

// inEachForm runs a test with an embedded node, with a connection to a node, and with one through a
// proxy that routes by host name and prefix.
func inEachForm(t *testing.T, test func(*testing.T, *Node)) {
	t.Parallel()
	t.Run("embedded", func(t *testing.T) { test(t, open(t, t.TempDir())) })
	t.Run("connected", func(t *testing.T) {
		_, cfg := listening(t)
		test(t, connected(t, cfg))
	})
	t.Run("proxied", func(t *testing.T) {
		n, _ := listening(t)
		reverse := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: n.network.address})
		reverse.ErrorLog = slog.NewLogLogger(slog.DiscardHandler, slog.LevelDebug)
		mux := http.NewServeMux()
		mux.Handle("localhost/jobs/", http.StripPrefix("/jobs", reverse))
		ingress := httptest.NewServer(mux)
		t.Cleanup(ingress.Close)
		address := strings.Replace(ingress.URL, "127.0.0.1", "localhost", 1) + "/jobs"
		test(t, connected(t, sdk.ClientConfig{Addresses: []string{address}}))
	})
}

func TestConnect_ServesWhatAnEmbeddedNodeDoes(t *testing.T) {
	inEachForm(t, func(t *testing.T, n *Node) {
		serveNoPageWithoutTheLogin(t, n)
		takeAnAnswer(t, n)
		worksUnderAnyPath(t, n)
	})
}

func TestDashboard_SignsVisitorsInAndChecksTheirOrigin(t *testing.T) {
	inEachForm(t, func(t *testing.T, n *Node) {
		root := must(n.Client().CreateToken(t.Context(), sdk.Token{Name: "root", Role: sdk.RoleAdmin}))
		site := httptest.NewTLSServer(n.Dashboard())
		defer site.Close()
		browser := site.Client()
		browser.Jar = must(cookiejar.New(nil))
		var cookies []*http.Cookie
		browser.CheckRedirect = func(r *http.Request, _ []*http.Request) error {
			cookies = r.Response.Cookies()
			return nil
		}
		post := func(page, origin string, form url.Values) (int, string) {
			r := must(http.NewRequest("POST", site.URL+"/fanfold/ui/"+page, strings.NewReader(form.Encode())))
			r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
			r.Header.Set("Origin", origin)
			r.Header.Set("Authorization", "Bearer of-the-applications-login")
			return read(browser.Do(r))
		}
		status, page := post("sign-in", site.URL, url.Values{"token": {root}, "back": {"tokens"}})
		if status != http.StatusOK {
			t.Fatalf("after the sign-in: status %d\n%s", status, page)
		}
		if len(cookies) != 1 || !cookies[0].Secure {
			t.Errorf("over HTTPS, the sign-in sets %v", cookies)
		}
		_, page = read(browser.Get(site.URL + "/fanfold/ui/form?do=task.run"))
		form := url.Values{
			"token": regexp.MustCompile(`name="token" value="(.*?)"`).FindStringSubmatch(page)[1:],
			"do":    {"task.run"}, "name": {"double"}, "input": {"3"}, "force": {"true"},
		}
		for origin, want := range map[string]int{site.URL: 200, "https://elsewhere.example": 403} {
			if status, page := post("do", origin, form); status != want {
				t.Errorf("a form from %s: status %d\n%s", origin, status, page)
			}
		}
	})
}

// tlsServer runs a node with TLS, and returns the configuration of a client with a certificate.
func tlsServer(t *testing.T, anyClient bool) sdk.ClientConfig {
	ca := must(authority.Create(t.TempDir()))
	issue := func(who certs.Identity, hosts ...string) string {
		return must(ca.Issue(authority.Member{Identity: who, Hosts: hosts}, time.Hour))
	}
	_, address := serverWith(t, cluster.Config{
		NodeID: "n1", DataDir: t.TempDir(), AnyClient: anyClient, HeartbeatTimeout: 100 * time.Millisecond,
		Certificates: issue(certs.Identity{Role: certs.Node, Name: "n1"}, "127.0.0.1"),
	})
	own := issue(certs.Identity{Role: certs.Client, Name: "application"})
	return sdk.ClientConfig{Addresses: []string{address}, Certificates: own}
}

func TestConnect_DoesNotLendItsCertificate(t *testing.T) {
	t.Parallel()
	n := connected(t, tlsServer(t, false))
	job := must(approve.Submit(t.Context(), n.Client(), 1))
	if w := dashboardPage(n, "jobs", ""); w.Code != 403 || !strings.Contains(w.Body.String(), "--any-client") {
		t.Errorf("the dashboard responds with %d, %.200q", w.Code, w.Body)
	}
	w := httptest.NewRecorder()
	address := must(decided.Link(t.Context(), n.Client(), job.ID(), question))
	n.ApprovalLinks().ServeHTTP(w, httptest.NewRequest("GET", address, nil))
	if !strings.Contains(w.Body.String(), "A question for ann") {
		t.Errorf("the link responds with %d, %q", w.Code, w.Body)
	}
}

func TestConnect_DoesNotLendItsToken(t *testing.T) {
	t.Parallel()
	cfg := tlsServer(t, true)
	cfg.Token = must(connected(t, cfg).Client().CreateToken(t.Context(), sdk.Token{Name: "root", Role: sdk.RoleAdmin}))
	n := connected(t, cfg)
	reader := must(n.Client().CreateToken(t.Context(), sdk.Token{Name: "reader", Role: sdk.RoleRead}))
	for token, want := range map[string]int{"": 401, reader: 403, cfg.Token: 200} {
		if w := dashboardPage(n, "tokens", token); w.Code != want {
			t.Errorf("status %d, want %d", w.Code, want)
		}
	}
	cfg.Certificates = tlsServer(t, true).Certificates
	if w := dashboardPage(connected(t, cfg), "jobs", reader); w.Code != http.StatusServiceUnavailable {
		t.Errorf("a node of another CA responds with %d", w.Code)
	}
}

func TestConnect_CloseWaitsForTasksAndLeavesTheClusterRunning(t *testing.T) {
	t.Parallel()
	host, cfg := listening(t)
	n := connected(t, cfg)
	started := make(chan struct{})
	ended := work(t.Context(), n.Client(), func(ctx context.Context, v int) (int, error) {
		close(started)
		<-n.working.Done()
		time.Sleep(100 * time.Millisecond)
		return double(ctx, v)
	})
	job := must(task.Submit(t.Context(), n.Client(), 21))
	<-started
	// With the label, a restart of the host would take the tasks of this worker, which is alive.
	view := host.node.Machine().View()
	if sessions := must(view.Sessions()); len(sessions) != 1 || sessions[0].Labels["fanfold.embedded"] != "" {
		t.Errorf("the sessions are %+v", sessions)
	}
	view.Close()
	site := httptest.NewServer(n.Dashboard())
	defer site.Close()
	live := must(http.Get(site.URL + "/ui/jobs?live"))
	if err := errors.Join(n.Err(), n.Close(), <-ended); err != nil || !errors.Is(n.Err(), sdk.ErrClosed) {
		t.Fatalf("Close: %v; Err: %v", err, n.Err())
	}
	read(live, nil) // returns only if Close has ended it
	if w := dashboardPage(n, "jobs", ""); w.Code != http.StatusServiceUnavailable {
		t.Errorf("after Close, the dashboard responds with %d", w.Code)
	}
	wantResult(t, host.Client(), job.ID(), 42)
}

func TestConnect_SaysWhatItDoesNotUse(t *testing.T) {
	t.Parallel()
	var log bytes.Buffer
	cfg := Config{Logger: slog.New(slog.NewTextHandler(&log, nil)), Connect: true}
	cfg.Client.Addresses = []string{noAddress}
	dir := filepath.Join(t.TempDir(), "data")
	n := openWith(t, dir, cfg)
	if _, err := os.Stat(dir); !os.IsNotExist(err) || log.Len() > 0 || n.Err() != nil {
		t.Errorf("the directory: %v; Err: %v; the log: %s", err, n.Err(), &log)
	}
	if err := n.Backup(io.Discard); !errors.Is(err, errors.ErrUnsupported) {
		t.Errorf("Backup returns %v", err)
	}
	open(t, dir)
	cfg.Listen = "127.0.0.1:0"
	cfg.FinishUpgrade = true
	openWith(t, dir, cfg)
	if !strings.Contains(log.String(), "holds a node") || !strings.Contains(log.String(), "[Listen FinishUpgrade]") {
		t.Errorf("the log: %s", &log)
	}
}

func TestConnect_NeedsBothTheSettingAndAnAddress(t *testing.T) {
	t.Setenv("FANFOLD_CONTEXT", "")
	for _, value := range []string{"", " ", "no-port"} {
		t.Setenv("FANFOLD_ADDR", value)
		_, err := Open(t.TempDir(), Config{Connect: true, Client: sdk.FromEnv()})
		if err == nil || !strings.Contains(err.Error(), "FANFOLD_ADDR") {
			t.Errorf("with FANFOLD_ADDR=%q, Open returns %v", value, err)
		}
	}
	t.Setenv("FANFOLD_ADDR", noAddress)
	n := openWith(t, t.TempDir(), Config{Logger: quiet.Logger, Client: sdk.FromEnv()})
	if _, err := task.Submit(t.Context(), n.Client(), 1); err != nil {
		t.Errorf("without Connect: %v", err)
	}
}

func TestDashboard_CookiesAreSecureBehindALoadBalancerWithTLS(t *testing.T) {
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		http.SetCookie(w, &http.Cookie{Name: "fanfold_token", Value: "secret"})
	}))
	defer node.Close()
	dial := func(context.Context, string, string) (net.Conn, error) {
		return net.Dial("tcp", node.Listener.Addr().String())
	}
	r := httptest.NewRequest("GET", "/fanfold/ui/jobs", nil)
	r.Header.Set("X-Forwarded-Proto", "https")
	w := httptest.NewRecorder()
	newProxy(&http.Transport{DialContext: dial}, quiet.Logger, dashboardTarget).ServeHTTP(w, r)
	if cookies := w.Result().Cookies(); len(cookies) != 1 || !cookies[0].Secure {
		t.Errorf("it sets %v", cookies)
	}
}
