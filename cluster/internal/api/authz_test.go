package api

import (
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"connectrpc.com/connect"

	"github.com/fanfold/fanfold/cluster/internal/api/authz"
	"github.com/fanfold/fanfold/cluster/internal/jobdetail"
	"github.com/fanfold/fanfold/cluster/internal/sso"
	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/jepsen-lite/testrun"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
	"google.golang.org/protobuf/proto"
)

func helloTo(queue string, session uint64) *apiv1.Hello {
	return &apiv1.Hello{Worker: "w", Session: session, Queues: []*apiv1.QueueSlots{{Queue: queue, Slots: 1}}, Kinds: []*apiv1.TaskKind{{Name: "a"}}}
}

// A worker cannot leave its queue scope, not even by resuming another session, whose ID is easy to
// guess.
func TestBound_AWorkerServesOnlyItsQueues(t *testing.T) {
	w := newServerWorld(t)
	w.tokens("root", fsm.RoleAdmin, nil, nil)
	w.tokens("mailer", fsm.RoleWork, []string{"default"}, []string{"mail"})
	others := &testWorker{t: t, stream: opened(clientAs(w.leader.url, "root").Work(t.Context()))}
	others.send(&apiv1.WorkRequest{Hello: helloTo("default", 0)})
	theirs := others.receive().GetWelcome().GetSession()

	refused := opened(clientAs(w.leader.url, "mailer").Work(t.Context()))
	if err := refused.Send(&apiv1.WorkRequest{Hello: helloTo("default", theirs)}); err != nil {
		t.Fatal(err)
	}
	_, err := refused.Receive()
	wantCode(t, err, authz.CodeForbidden)

	own := &testWorker{t: t, stream: opened(clientAs(w.leader.url, "mailer").Work(t.Context()))}
	own.send(&apiv1.WorkRequest{Hello: helloTo("mail", theirs)})
	welcome := own.receive().GetWelcome()
	if welcome.GetResumed() || welcome.GetSession() == theirs {
		t.Fatalf("a worker of mail took over session %d of default", theirs)
	}
	again := &testWorker{t: t, stream: opened(clientAs(w.leader.url, "mailer").Work(t.Context()))}
	again.send(&apiv1.WorkRequest{Hello: helloTo("mail", welcome.GetSession())})
	if got := again.receive().GetWelcome(); !got.GetResumed() {
		t.Error("a bounded worker cannot take up its own session")
	}
}

// Each job of a call is authorized separately, because a client batches the jobs of many callers.
func TestBound_EachJobIsLookedAtByItself(t *testing.T) {
	w := newServerWorld(t)
	w.tokens("root", fsm.RoleAdmin, nil, nil)
	w.tokens("ci", fsm.RoleSubmit, []string{"eu"}, []string{"default"})
	w.tokens("mail", fsm.RoleSubmit, []string{"eu"}, []string{"mail"})
	for _, at := range []string{w.leader.url, w.follower.url} {
		jobs := []*apiv1.Job{{Namespace: "eu", Graph: testGraph(t, "a")}, {Namespace: "us", Graph: testGraph(t, "a")}, {Graph: testGraph(t, "a")}}
		for name, want := range map[string][3]string{"ci": {"", authz.CodeForbidden, authz.CodeForbidden},
			"mail": {authz.CodeForbidden, authz.CodeForbidden, authz.CodeForbidden}} {
			res, err := clientAs(at, name).SubmitJobs(t.Context(), &apiv1.SubmitJobsRequest{Jobs: jobs})
			if err != nil {
				t.Fatal(err)
			}
			for i, r := range res.GetResults() {
				if got := r.GetError().GetCode(); got != want[i] {
					t.Errorf("job %d by %s: %q, want %q", i, name, got, want[i])
				}
			}
		}
	}
}

// Lists are filtered by the token's scope, even when a follower forwards the call.
func TestBound_ListsAreCut(t *testing.T) {
	w := newServerWorld(t)
	w.tokens("root", fsm.RoleAdmin, nil, nil)
	w.tokens("eu", fsm.RoleRead, []string{"eu", "asia"}, nil)
	w.submitAs("root", "eu")
	w.submitAs("root", "us")
	for _, at := range []string{w.leader.url, w.follower.url} {
		for name, want := range map[string]int{"root": 2, "eu": 1} {
			res, err := clientAs(at, name).ListNamespaces(t.Context(), &apiv1.ListNamespacesRequest{})
			if err != nil || len(res.GetNamespaces()) != want {
				t.Errorf("%s sees %v, %v", name, res, err)
			}
		}
	}
}

// The dashboard redirects to a namespace in the token's scope, which the browser does not know.
func TestBound_PagesBeginWhereTheirReaderMayLook(t *testing.T) {
	w := newServerWorld(t)
	w.tokens("root", fsm.RoleAdmin, nil, nil)
	w.tokens("eu", fsm.RoleRead, []string{"eu", "us"}, nil)
	page := func(api apiv1connect.FanfoldHandler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			res, err := api.ClusterStatus(r.Context(), &apiv1.ClusterStatusRequest{})
			if err != nil || res.GetCounters() != nil {
				t.Errorf("the status of the cluster: %v, %v", res, err)
			}
			if _, err := api.ListQueues(r.Context(),
				&apiv1.ListQueuesRequest{
					Namespace: r.URL.Query().Get("namespace"), Consistency: apiv1.Consistency_CONSISTENCY_STALE,
				}); err != nil {
				http.Error(w, err.Error(), http.StatusForbidden)
			}
		})
	}
	handler := New(w.leader, Config{PagesPath: "/ui/", Pages: page})
	for path, want := range map[string]struct {
		status int
		to     string
	}{
		"/ui/jobs?state=FAILURE":  {http.StatusFound, "?namespace=eu&state=FAILURE"},
		"/ui/jobs?namespace=us":   {http.StatusOK, ""},
		"/ui/jobs?namespace=asia": {http.StatusForbidden, ""},
	} {
		r := httptest.NewRequest(http.MethodGet, path, nil)
		r.AddCookie(&http.Cookie{Name: authz.TokenCookie, Value: "eu"})
		answer := httptest.NewRecorder()
		handler.ServeHTTP(answer, r)
		if answer.Code != want.status || answer.Header().Get("Location") != want.to {
			t.Errorf("%s: %d to %q, want %v", path, answer.Code, answer.Header().Get("Location"), want)
		}
	}
}

// The first token works at once on a node that has not applied it yet.
func TestForward_ANodeThatIsBehindPassesTheTokenOn(t *testing.T) {
	w, behind := newServerWorld(t), newServerWorld(t)
	behind.follower.leader.Store(w.follower.leader.Load())
	w.tokens("root", fsm.RoleAdmin, nil, nil)
	w.tokens("ci", fsm.RoleRead, nil, nil)
	list := func(secret string) error {
		_, err := clientAs(behind.follower.url, secret).ListTokens(t.Context(), &apiv1.ListTokensRequest{})
		return err
	}
	if err := list("root"); err != nil {
		t.Error(err)
	}
	wantCode(t, list("ci"), authz.CodeForbidden)
	wantCode(t, list(""), authz.CodeUnauthenticated)
}

// The job page's own reads stay within the reader's namespaces.
func TestJobTrace_StaysInTheScope(t *testing.T) {
	w := newServerWorld(t)
	w.tokens("root", fsm.RoleAdmin, nil, nil)
	w.tokens("eu", fsm.RoleRead, []string{"eu"}, nil)
	mine, theirs := w.submitAs("root", "eu"), w.submitAs("root", "us")
	tried := 0
	page := func(api apiv1connect.FanfoldHandler) http.Handler {
		return http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
			for _, c := range []struct {
				namespace, id string
				allowed       bool
			}{{"eu", mine, true}, {"us", theirs, false}, {"eu", theirs, false}} {
				reader := api.(jobdetail.Reader)
				_, traceErr := reader.TraceJob(r.Context(), c.namespace, c.id)
				valueErr := reader.CopyStepValue(r.Context(), jobdetail.Value{Namespace: c.namespace, Job: c.id}, io.Discard)
				if tried++; (traceErr == nil) != c.allowed || (valueErr == nil) != c.allowed {
					t.Errorf("%+v: %v, %v", c, traceErr, valueErr)
				}
			}
		})
	}
	r := httptest.NewRequest(http.MethodGet, "/ui/job?namespace=eu", nil)
	r.AddCookie(&http.Cookie{Name: authz.TokenCookie, Value: "eu"})
	New(w.leader, Config{PagesPath: "/ui/", Pages: page}).ServeHTTP(httptest.NewRecorder(), r)
	if tried == 0 {
		t.Error("the page was not served")
	}
}

// buttons is a dashboard whose pages pause a queue on behalf of the user.
func buttons(api apiv1connect.FanfoldHandler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, err := api.SetQueue(r.Context(), &apiv1.SetQueueRequest{
			Name: &apiv1.QueueName{Namespace: r.URL.Query().Get("namespace"), Queue: "mail"},
		})
		if err != nil {
			http.Error(w, err.Error(), http.StatusForbidden)
		}
	})
}

func proxied(t *testing.T, texts ...string) *sso.Config {
	p := &sso.Config{Proxy: &sso.Proxy{At: []netip.Prefix{netip.MustParsePrefix("10.0.0.5/32")}, User: "X-User", Groups: "X-Groups"}}
	for _, text := range texts {
		r, err := sso.ParseRule(text)
		if err != nil {
			t.Fatal(err)
		}
		p.Rules = append(p.Rules, r)
	}
	return p
}

// A proxy signs users in to the dashboard only, with the role that the rules assign. This holds on
// the leader and on a follower, with and without tokens.
func TestPeople_AProxySignsThemIn(t *testing.T) {
	w := newServerWorld(t)
	try := func() {
		t.Helper()
		for _, node := range []*testHost{w.leader, w.follower} {
			client := w.nodes()
			handler := New(node, Config{PagesPath: "/ui/", Pages: buttons, Client: client, People: proxied(t, "ops=operate:eu", "staff=read")})
			for _, c := range []struct {
				name, path, from string
				header           map[string]string
				status           int
			}{
				{"an operator", "/ui/do?namespace=eu", "10.0.0.5:1", map[string]string{"X-User": "ann", "X-Groups": "ops"}, http.StatusOK},
				{"an operator, elsewhere", "/ui/do?namespace=us", "10.0.0.5:1",
					map[string]string{"X-User": "ann", "X-Groups": "ops"}, http.StatusForbidden},
				{"a reader", "/ui/do?namespace=eu", "10.0.0.5:1", map[string]string{"X-User": "bob", "X-Groups": "staff"}, http.StatusForbidden},
				{"somebody without a role", "/ui/do?namespace=eu", "10.0.0.5:1", map[string]string{"X-User": "eve"}, http.StatusUnauthorized},
				{"nobody", "/ui/do?namespace=eu", "10.0.0.5:1", nil, http.StatusUnauthorized},
				{"who passes the proxy by", "/ui/do?namespace=eu", "10.0.0.6:1",
					map[string]string{"X-User": "ann", "X-Groups": "ops"}, http.StatusUnauthorized},
				{"who says that a node asks for them", "/ui/do?namespace=eu", "10.0.0.5:1", map[string]string{
					authz.OnBehalfHeader: `{"person":"eve","role":5}`,
				}, http.StatusUnauthorized},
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

// A signal's sender is the user who has signed in, whatever the request claims.
func TestPeople_ASignalIsByWhoHasSignedIn(t *testing.T) {
	w := newServerWorld(t)
	for _, node := range []*testHost{w.leader, w.follower} {
		job, _ := w.asking("")
		approve := func(api apiv1connect.FanfoldHandler) http.Handler {
			return http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
				if _, err := api.SendSignal(r.Context(),
					&apiv1.SendSignalRequest{Name: "go", Id: job, By: "by hand"}); err != nil {
					t.Error(err)
				}
			})
		}
		r := httptest.NewRequest(http.MethodPost, "/ui/do", nil)
		r.RemoteAddr = "10.0.0.5:1"
		r.Header.Set("X-User", "ann")
		New(node, Config{
			PagesPath: "/ui/", Pages: approve, Client: w.nodes(), People: proxied(t, "user:ann=submit"),
		}).ServeHTTP(httptest.NewRecorder(), r)
		if got := w.result(job); !strings.HasPrefix(got, `{"value":null,"by":"ann"`) {
			t.Errorf("at %s: the job returns %s", node.id, got)
		}
	}
}

func TestBound_AWorkerReadsOnlyTheJournalsOfItsQueues(t *testing.T) {
	w := newServerWorld(t)
	w.tokens("root", fsm.RoleAdmin, nil, nil)
	w.tokens("mailer", fsm.RoleWork, []string{"default"}, []string{"mail"})
	w.tokens("payer", fsm.RoleWork, []string{"default"}, []string{"pay"})
	w.tokens("app", fsm.RoleSubmit, []string{"default"}, []string{"mail"})
	id, _ := submitJob(t, clientAs(w.leader.url, "root"), &apiv1.Job{Graph: graphIn(t, "pay")})
	for _, q := range []proto.Message{
		&apiv1.ListJournalRequest{Id: id, Step: "only"}, &apiv1.ListSavedRequest{Id: id, Step: "only"}, &apiv1.ListSavedRequest{Id: id, Step: "only", Stale: true},
		&apiv1.ReadValueRequest{Id: id, What: &apiv1.ReadValueRequest_Journal{Journal: &apiv1.JournalRef{Step: "only", Number: 1}}},
	} {
		for _, node := range []string{w.leader.url, w.follower.url} {
			for _, token := range []string{"mailer", "payer", "app"} {
				if code := callCode(t, clientAs(node, token), methodOf(q), q); (code == authz.CodeForbidden) != (token == "mailer") {
					t.Errorf("%s as %s: %q", methodOf(q), token, code)
				}
			}
		}
	}
}

func TestTokens_ANodeWithoutALeaderDoesNotCallOneInvalid(t *testing.T) {
	t.Parallel()
	w := newServerWorld(t)
	w.tokens("root", fsm.RoleAdmin, nil, nil)
	w.follower.leader.Store(nil)
	_, err := clientAs(w.follower.url, "new").ListJobs(t.Context(), &apiv1.ListJobsRequest{})
	wantCode(t, err, "NO_LEADER")
}

func TestTokens_TheFirstEndsTheStreamsWithoutOne(t *testing.T) {
	testrun.Slow(t)
	t.Parallel()
	w := newServerWorld(t)
	id := w.submit(w.client, "1")
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	stream, err := w.client.WatchJob(ctx, &apiv1.WatchJobRequest{Id: id})
	if err != nil || !stream.Receive() {
		t.Fatal(err, stream.Err())
	}
	w.tokens("root", fsm.RoleAdmin, nil, nil)
	for stream.Receive() {
	}
	if connect.CodeOf(stream.Err()) == connect.CodeDeadlineExceeded {
		t.Error("the stream has stayed open")
	}
}

// A handler that loses the request's context must fail, and not act as an admin.
func TestAuthorize_ACallWithoutACallerIsRejected(t *testing.T) {
	w := newServerWorld(t)
	var api apiv1connect.FanfoldHandler
	New(w.leader, Config{PagesPath: "/ui/", Pages: func(h apiv1connect.FanfoldHandler) http.Handler {
		api = h
		return http.NotFoundHandler()
	}})
	_, err := api.ListTokens(t.Context(), &apiv1.ListTokensRequest{})
	wantCode(t, err, authz.CodeUnauthenticated)
}

func TestAuthenticate_TheOwnerSecretCountsOnlyOnItsNode(t *testing.T) {
	w := newServerWorld(t)
	w.tokens("root", fsm.RoleAdmin, nil, nil)
	for _, c := range []struct {
		owner, presented string
		want             int
	}{
		{owner: "mine", presented: "mine", want: http.StatusOK},
		{owner: "mine", presented: "other", want: http.StatusUnauthorized},
		{owner: "mine", presented: "", want: http.StatusUnauthorized},
		{owner: "", presented: "", want: http.StatusUnauthorized},
	} {
		r := httptest.NewRequest(http.MethodPost, apiv1connect.FanfoldListTokensProcedure, strings.NewReader("{}"))
		r.Header.Set("Content-Type", "application/json")
		r.Header.Set("Authorization", "Bearer "+c.presented)
		answer := httptest.NewRecorder()
		New(w.leader, Config{OwnerSecret: c.owner}).ServeHTTP(answer, r)
		if answer.Code != c.want {
			t.Errorf("%+v: %d %s", c, answer.Code, answer.Body)
		}
	}
}

type observedContext struct {
	context.Context
	onValue func(key any)
}

func (c observedContext) Value(key any) any {
	c.onValue(key)
	return c.Context.Value(key)
}

func TestPeople_ALivePageEndsWhenItsUserIsNoLongerSignedIn(t *testing.T) {
	w := newServerWorld(t)
	synctest.Test(t, func(t *testing.T) {
		users := proxied(t, "user:ann=read")
		var open atomic.Bool
		page := func(apiv1connect.FanfoldHandler) http.Handler {
			return http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
				open.Store(true)
				<-r.Context().Done()
				open.Store(false)
			})
		}
		// Removing the rules has the effect of an expired session. The check of the user does that
		// itself, when it looks for a certificate, because nothing else is ordered with the next check.
		expiry := time.Now().Add(time.Second)
		ctx := observedContext{Context: t.Context(), onValue: func(key any) {
			if key == (callerKey{}) && time.Now().After(expiry) {
				users.Rules = nil
			}
		}}
		r := httptest.NewRequestWithContext(ctx, http.MethodGet, "/ui/jobs?live", nil)
		r.RemoteAddr = "10.0.0.5:1"
		r.Header.Set("X-User", "ann")
		handler := New(w.leader, Config{PagesPath: "/ui/", Pages: page, People: users})
		go handler.ServeHTTP(httptest.NewRecorder(), r)
		time.Sleep(7 * time.Second)
		if !open.Load() {
			t.Fatal("the page of a user who has signed in has ended")
		}
		time.Sleep(7 * time.Second)
		if open.Load() {
			t.Error("the page is still updated")
		}
	})
}
