package embedded

import (
	"bytes"
	"html"
	"io"
	"log/slog"
	"math/rand/v2"
	"net/http"
	"net/http/cookiejar"
	"net/http/httptest"
	"net/url"
	"path"
	"regexp"
	"strings"
	"testing"

	"github.com/fanfold/fanfold/sdk"
)

var parameters = regexp.MustCompile(`;[^/]*`)

// readings are the ways in which a login or a router may understand the path of a request.
var readings = map[string]func(*url.URL) string{
	"escaped":  (*url.URL).EscapedPath,
	"decoded":  func(u *url.URL) string { return u.Path },
	"cleaned":  func(u *url.URL) string { return path.Clean(u.Path) },
	"any case": func(u *url.URL) string { return strings.ToLower(u.Path) },
	"lenient": func(u *url.URL) string {
		twice, err := url.PathUnescape(u.Path)
		if err != nil {
			return u.Path
		}
		plain := parameters.ReplaceAllString(strings.ReplaceAll(twice, `\`, "/"), "")
		return path.Clean(strings.ToLower(plain))
	},
}

// routers returns the ways in which an application may lead /fanfold/ to h.
func routers(h http.Handler) map[string]http.Handler {
	mux := http.NewServeMux()
	mux.Handle("/fanfold/", h)
	all := map[string]http.Handler{
		"mux":            mux,
		"stripped":       http.StripPrefix("/fanfold", h),
		"stripped links": http.StripPrefix("/fanfold/answer/", h),
		"stripped files": http.StripPrefix("/fanfold/ui/assets", h),
	}
	for name, read := range readings {
		all[name] = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			r = r.Clone(r.Context())
			r.URL = &url.URL{Path: read(r.URL)}
			h.ServeHTTP(w, r)
		})
	}
	return all
}

// isExempt reports whether any login that exempts links and assets would let a request pass.
func isExempt(u *url.URL) bool {
	for _, read := range readings {
		if p := read(u); strings.HasPrefix(p, "/fanfold/answer/") || strings.HasPrefix(p, "/fanfold/ui/assets/") {
			return true
		}
	}
	return false
}

// spelling returns a path that starts like a link or an asset, and ends like a page.
func spelling(random *rand.Rand) string {
	pick := func(from ...string) string { return from[random.IntN(len(from))] }
	parts := []string{"/fanfold"}
	add := func(segment string) {
		parts = append(parts, pick("/", "/", "/", "/", "/", "/", "//", "%2F", "%2f", "%252F", `\`, "%5C", "/./"), segment)
	}
	if random.IntN(2) == 0 {
		add(pick("answer", "answer", "Answer", "%61nswer", "%2561nswer", "answer;v=1", "x/../answer"))
	} else {
		add(pick("ui", "ui", "UI", "u%69", "ui/x/..", "ui;v=1"))
		add(pick("assets", "assets", "ASSETS", "%61ssets", "%2561ssets"))
	}
	for range random.IntN(3) {
		add(pick("..", "..", "%2e%2E", ".%2e", "%252e%252e", "..;", ".", "x", "ui", "answer", "assets", "fanfold", "%25"))
	}
	if random.IntN(5) > 0 {
		add("ui")
	}
	add(pick("jobs", "jobs", "do", "", "style.css"))
	return strings.Join(parts, "")
}

// strangerGets requests a path, and follows the router's redirects while they need no login.
func strangerGets(app http.Handler, target string) *httptest.ResponseRecorder {
	w := httptest.NewRecorder()
	r := httptest.NewRequest("GET", target, nil)
	r.Header.Set("Accept", "text/html")
	if !isExempt(r.URL) {
		w.WriteHeader(http.StatusUnauthorized)
		return w
	}
	app.ServeHTTP(w, r)
	if to := w.Header().Get("Location"); strings.HasPrefix(to, "/") && to != target {
		return strangerGets(app, to)
	}
	return w
}

func isLinkPage(h http.Header) bool { return h.Get("X-Robots-Tag") == "noindex" }

func TestHandlers_ServeNoPageWithoutTheLogin(t *testing.T) {
	t.Parallel()
	serveNoPageWithoutTheLogin(t, open(t, t.TempDir()))
}

func serveNoPageWithoutTheLogin(t *testing.T, n *Node) {
	targets := []string{
		"/fanfold/answer/", "/fanfold/answer/ui/jobs", "/fanfold/answer/ui%2Fjobs", "/fanfold/answer/..%2Fui%2Fjobs",
		"/fanfold/answer/../ui/jobs", "/fanfold/ui/assets/", "/fanfold/ui/assets/ui/jobs", "/fanfold/ui/assets/../jobs",
		"/fanfold/answer/x", "/fanfold/ui/assets/style.css",
	}
	random := rand.New(rand.NewPCG(1, 2))
	for range 500 {
		targets = append(targets, spelling(random))
	}
	served := map[string]int{}
	for name, app := range routers(n.Dashboard()) {
		for _, target := range targets {
			w := strangerGets(app, target)
			switch kind := w.Header().Get("Content-Type"); {
			case w.Code == http.StatusUnauthorized:
			case w.Code == http.StatusNotFound && strings.HasPrefix(kind, "text/plain"):
				served["nothing"]++
			case isLinkPage(w.Header()):
				served["link"]++
			case strings.HasPrefix(kind, "text/css"):
				served["asset"]++
			default:
				t.Fatalf("router %q, %s: status %d, %s, %.80q", name, target, w.Code, kind, w.Body)
			}
		}
	}
	if len(served) != 3 {
		t.Errorf("the paths reach only %v", served)
	}
	others := []string{"/ui/jobs", "/ui/assets/style.css", "/ui/", "/backup", "/metrics", "/..", "/%2e%2e%2fbackup"}
	for _, target := range append(others, targets[:200]...) {
		w := httptest.NewRecorder()
		n.ApprovalLinks().ServeHTTP(w, httptest.NewRequest("GET", target, nil))
		if w.Code != http.StatusNotFound || (!isLinkPage(w.Header()) && w.Body.String() != "404 page not found\n") {
			t.Fatalf("ApprovalLinks, %s: status %d, %.80q", target, w.Code, w.Body)
		}
	}
}

// read returns the status and the body of a response.
func read(res *http.Response, err error) (int, string) {
	defer must(res, err).Body.Close()
	return res.StatusCode, string(must(io.ReadAll(res.Body)))
}

func TestDashboard_WorksUnderPrefixesThatResembleItsPaths(t *testing.T) {
	t.Parallel()
	n := open(t, t.TempDir())
	for _, c := range []struct {
		prefix string
		strip  bool
	}{
		{prefix: ""}, {prefix: "/ui"}, {prefix: "/ui/fanfold"}, {prefix: "/a/ui/ui/b"}, {prefix: "/ui/a/assets"},
		{prefix: "/assets"}, {prefix: "/answers"}, {prefix: "/gr%C3%B6%C3%9Fe%20100%25"}, {prefix: "/v1.2/.a"},
		{prefix: "/ui", strip: true}, {prefix: "/ui/fanfold", strip: true}, {prefix: "/answer/admin", strip: true},
	} {
		mux := http.NewServeMux()
		if c.strip {
			mux.Handle(c.prefix+"/", http.StripPrefix(c.prefix, n.Dashboard()))
		} else {
			mux.Handle(c.prefix+"/", n.Dashboard())
		}
		site := httptest.NewServer(mux)
		for page, want := range map[string]string{
			"/": "<h1>Overview", "/ui/jobs?text=/answer/..": "<h1>Jobs", "/ui/assets/style.css": "body",
			"/answer/x.y": "no longer valid",
		} {
			if status, body := read(http.Get(site.URL + c.prefix + page)); !strings.Contains(body, want) {
				t.Errorf("%+v, %s: status %d, without %q", c, page, status, want)
			}
		}
		site.Close()
	}
}

func TestDashboard_AddsTheFinalSlashOfItsPrefix(t *testing.T) {
	t.Parallel()
	h := open(t, t.TempDir()).Dashboard()
	both := http.NewServeMux() // as chi's Mount does
	both.Handle("/admin/fanfold", h)
	both.Handle("/admin/fanfold/", h)
	for name, c := range map[string]struct {
		router http.Handler
		accept string
	}{
		"pattern":  {router: both},
		"stripped": {router: http.StripPrefix("/admin/fanfold", h)},
		"browser":  {router: h, accept: "text/html"},
	} {
		site := httptest.NewServer(c.router)
		r := must(http.NewRequest("GET", site.URL+"/admin/fanfold", nil))
		r.Header.Set("Accept", c.accept)
		res := must(http.DefaultClient.Do(r))
		if status, _ := read(res, nil); status != 200 || res.Request.URL.Path != "/admin/fanfold/ui/overview" {
			t.Errorf("%s: status %d at %s", name, status, res.Request.URL)
		}
		site.Close()
	}
}

var (
	decided = sdk.NewSignal[bool]("decided")
	approve = sdk.NewWorkflow("approve", func(in sdk.Ref[int]) sdk.Ref[sdk.Received[bool]] {
		return sdk.AwaitSignal(in, decided)
	})
	question = sdk.Link[bool]{For: "ann", Answers: []sdk.Answer[bool]{{Label: "Approve", Value: true}}}
)

func TestApprovalLinks_TakeAnAnswer(t *testing.T) {
	t.Parallel()
	takeAnAnswer(t, open(t, t.TempDir()))
}

func takeAnAnswer(t *testing.T, n *Node) {
	mux := http.NewServeMux()
	mux.Handle("/ui/admin/", n.Dashboard())
	mux.Handle("/ui/admin/answer/", n.ApprovalLinks())
	mux.Handle("/stripped/answer/", http.StripPrefix("/stripped/answer/", n.ApprovalLinks()))
	site := httptest.NewServer(mux)
	defer site.Close()
	at := func(prefix string) func(string) string {
		return func(job string) string {
			q := question
			q.At = site.URL + prefix
			return must(decided.Link(t.Context(), n.Client(), job, q))
		}
	}
	fromDashboard := func(job string) string {
		browser := &http.Client{Jar: must(cookiejar.New(nil))}
		var href []string
		for href == nil { // until the job waits
			_, page := read(browser.Get(site.URL + "/ui/admin/ui/job?id=" + job))
			href = regexp.MustCompile(`href="(form[^"]*link.create[^"]*)"`).FindStringSubmatch(page)
		}
		_, page := read(browser.Get(site.URL + "/ui/admin/ui/" + html.UnescapeString(href[1])))
		var link string
		for range 2 { // the second confirms the link that the first has shown
			link = regexp.MustCompile(`http://[^<]*`).FindString(page)
			form := url.Values{"do": {"link.create"}, "person": {"ann"}, "answers": {"Approve=true"}}
			for _, m := range regexp.MustCompile(`"hidden" name="(.*?)" value="(.*?)"`).FindAllStringSubmatch(page, -1) {
				form.Set(m[1], html.UnescapeString(m[2]))
			}
			r := must(http.NewRequest("POST", site.URL+"/ui/admin/ui/do", strings.NewReader(form.Encode())))
			r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
			r.Header.Set("Referer", site.URL+"/ui/admin/ui/form")
			_, page = read(browser.Do(r))
		}
		return link
	}
	for _, create := range []func(string) string{at("/ui/admin"), at("/stripped"), fromDashboard} {
		job := must(approve.Submit(t.Context(), n.Client(), 1))
		link := create(job.ID())
		if !strings.HasPrefix(link, site.URL+"/") {
			t.Fatalf("the link %s does not lead to the application", link)
		}
		// The page must need no other URL: its style is inline, and its form posts to itself.
		status, page := read(http.Get(link))
		if !strings.Contains(page, `<form method="post">`) || !strings.Contains(page, "<style>") ||
			regexp.MustCompile(`(href|src)="[^"d]`).MatchString(page) {
			t.Fatalf("%s: status %d\n%s", link, status, page)
		}
		if status, page := read(http.PostForm(link, url.Values{"answer": {"1"}})); !strings.Contains(page, "Thank you") {
			t.Fatalf("%s: status %d\n%s", link, status, page)
		}
		if got := must(job.Await(t.Context())); !got.Value || got.By != "ann" {
			t.Errorf("%s: the job received %+v", link, got)
		}
	}
}

func TestLink_WarnsOfThePlaceholderAddress(t *testing.T) {
	t.Parallel()
	var log bytes.Buffer
	cfg := quiet
	cfg.Client.Logger = slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelWarn}))
	n := must(Open(t.TempDir(), cfg))
	job := must(approve.Submit(t.Context(), n.Client(), 1))
	public := question
	public.At = "https://example.org/fanfold"
	must(decided.Link(t.Context(), n.Client(), job.ID(), public))
	dead := must(decided.Link(t.Context(), n.Client(), job.ID(), question))
	must(0, n.Close())
	secret := strings.TrimPrefix(path.Ext(dead), ".")
	if strings.Count(log.String(), "Link.At") != 1 || strings.Contains(log.String(), secret) {
		t.Errorf("after the link %s, the log has:\n%s", dead, &log)
	}
}
