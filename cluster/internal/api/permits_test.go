package api

import (
	"context"
	"crypto/sha256"
	"errors"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/http/httptrace"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	"github.com/fanfold/fanfold/cluster/internal/api/authz"
	"github.com/fanfold/fanfold/fsm"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
	"github.com/fanfold/fanfold/sdk/api/wire"
)

const codeNotFound = string(fsm.CodeNotFound)

// traits are the properties of an RPC that the tests expect.
type traits uint8

const (
	// audited calls are recorded in the audit log.
	audited traits = 1 << iota
	// noQueueEffect calls concern no queue, or check each job that they carry. No audited call is one.
	noQueueEffect
	// managesOneJob calls are permitted in any queue, so they must require a job's ID.
	managesOneJob
	// affectsJobQueues calls are rejected unless the token's scope has every queue of the job.
	affectsJobQueues
)

// calls has a row for every RPC. It is written by hand, because a security test must not be derived
// from the policies that it checks. A call that changes something and has no queue trait needs
// a case of its own in TestScope_IsCheckedOnEveryEffect.
var calls = map[string]struct {
	roles     string // that may make the call, besides admin
	elsewhere string // the error for a namespace outside the token's scope; "" if the call names none
	traits    traits
}{
	"SubmitJobs":         {"submit operate", authz.CodeForbidden, noQueueEffect},
	"SubmitStream":       {"submit operate", authz.CodeForbidden, noQueueEffect},
	"AwaitJobs":          {"read submit operate", authz.CodeForbidden, 0},
	"PollJobs":           {"read submit operate", authz.CodeForbidden, 0},
	"PollWork":           {"work backup", authz.CodeForbidden, 0},
	"SendWork":           {"work backup", authz.CodeForbidden, 0},
	"Upload":             {"work backup", authz.CodeForbidden, 0},
	"GetJob":             {"read submit operate", codeNotFound, 0},
	"ListJobs":           {"read submit operate", authz.CodeForbidden, 0},
	"CountJobs":          {"read submit operate", authz.CodeForbidden, 0},
	"ListRetries":        {"read submit operate", authz.CodeForbidden, 0},
	"GetHistory":         {"read submit operate", authz.CodeForbidden, 0},
	"ListProblems":       {"read submit operate", authz.CodeForbidden, 0},
	"RetryNow":           {"operate", codeNotFound, audited | managesOneJob},
	"ListTasks":          {"read submit operate", codeNotFound, 0},
	"WatchJob":           {"read submit operate", codeNotFound, 0},
	"CancelJob":          {"submit operate", codeNotFound, audited | managesOneJob},
	"RetryJob":           {"operate", codeNotFound, audited | managesOneJob},
	"RetryJobWithInput":  {"operate", codeNotFound, audited | affectsJobQueues},
	"StartJob":           {"submit operate", codeNotFound, audited | managesOneJob},
	"PauseJob":           {"operate", codeNotFound, audited | managesOneJob},
	"ResumeJob":          {"operate", codeNotFound, audited | managesOneJob},
	"ChangeInput":        {"operate", codeNotFound, audited | affectsJobQueues},
	"ForkJob":            {"operate", codeNotFound, audited | affectsJobQueues},
	"PreviewRerun":       {"operate", codeNotFound, noQueueEffect},
	"BindJob":            {"operate", codeNotFound, audited | affectsJobQueues},
	"RollJobs":           {"operate", authz.CodeForbidden, audited},
	"AnnounceWorkflows":  {"work backup", authz.CodeForbidden, 0},
	"ListWorkflows":      {"read submit operate", authz.CodeForbidden, 0},
	"GetWorkflow":        {"read submit operate", authz.CodeForbidden, 0},
	"DescribeSignal":     {"read submit operate", authz.CodeForbidden, 0},
	"ListVersions":       {"read submit operate", authz.CodeForbidden, 0},
	"ListShown":          {"read submit operate", codeNotFound, 0},
	"SetMap":             {"operate", codeNotFound, audited | affectsJobQueues},
	"SendSignal":         {"submit operate", codeNotFound, 0},
	"AwaitReply":         {"read submit operate", authz.CodeForbidden, 0},
	"CreateLink":         {"submit operate", codeNotFound, affectsJobQueues},
	"PurgeJob":           {"operate", codeNotFound, audited | managesOneJob},
	"PutChunk":           {"submit work operate backup", "", noQueueEffect},
	"ReadValue":          {"read submit work operate backup", codeNotFound, 0},
	"Work":               {"work backup", authz.CodeForbidden, 0},
	"ListWorkers":        {"read submit operate", authz.CodeForbidden, 0},
	"ListQueues":         {"read submit operate", authz.CodeForbidden, 0},
	"ClusterStatus":      {"read submit operate work backup", "", 0},
	"AddNode":            {"", authz.CodeForbidden, audited},
	"RemoveNode":         {"", authz.CodeForbidden, audited},
	"TransferLeadership": {"operate", authz.CodeForbidden, audited},
	"ResumeCluster":      {"", authz.CodeForbidden, audited},
	"FinishUpgrade":      {"", authz.CodeForbidden, audited},
	"HashState":          {"operate", authz.CodeForbidden, noQueueEffect},
	"NodeHash":           {"read submit operate", authz.CodeForbidden, 0},
	"GetQueue":           {"read submit operate", authz.CodeForbidden, 0},
	"SetQueue":           {"operate", authz.CodeForbidden, audited},
	"PauseQueue":         {"operate", authz.CodeForbidden, audited},
	"ResumeQueue":        {"operate", authz.CodeForbidden, audited},
	"DrainQueue":         {"operate", authz.CodeForbidden, audited},
	"UndrainQueue":       {"operate", authz.CodeForbidden, audited},
	"PurgeQueue":         {"operate", authz.CodeForbidden, audited},
	"DeleteQueue":        {"operate", authz.CodeForbidden, audited},
	"DeleteWorkflow":     {"operate", authz.CodeForbidden, audited},
	"ListLimits":         {"read submit operate", authz.CodeForbidden, 0},
	"SetLimit":           {"operate", authz.CodeForbidden, audited},
	"DeleteLimit":        {"operate", authz.CodeForbidden, audited},
	"SetBudget":          {"operate", authz.CodeForbidden, audited},
	"GetBudget":          {"read submit operate", authz.CodeForbidden, 0},
	"SetSchedule":        {"operate", authz.CodeForbidden, audited},
	"DeleteSchedule":     {"operate", authz.CodeForbidden, audited},
	"PauseSchedule":      {"operate", authz.CodeForbidden, audited},
	"ResumeSchedule":     {"operate", authz.CodeForbidden, audited},
	"TriggerSchedule":    {"operate", authz.CodeForbidden, audited},
	"BackfillSchedule":   {"operate", authz.CodeForbidden, audited},
	"PreviewSchedule":    {"read submit operate", authz.CodeForbidden, 0},
	"GetSchedule":        {"read submit operate", authz.CodeForbidden, 0},
	"ListSchedules":      {"read submit operate", authz.CodeForbidden, 0},
	"ListAttempts":       {"read submit operate", codeNotFound, 0},
	"ListDead":           {"read submit operate", authz.CodeForbidden, 0},
	"ListDeadGroups":     {"read submit operate", authz.CodeForbidden, 0},
	"StopRedrive":        {"operate", codeNotFound, audited},
	"StartBulk":          {"operate", authz.CodeForbidden, audited},
	"PreviewBulk":        {"read submit operate", authz.CodeForbidden, 0},
	"ListBulks":          {"read submit operate", authz.CodeForbidden, 0},
	"DiscardJob":         {"operate", codeNotFound, audited | managesOneJob},
	"CreateBatch":        {"submit operate", authz.CodeForbidden, 0},
	"CloseBatch":         {"submit operate", codeNotFound, 0},
	"ReopenBatch":        {"submit operate", codeNotFound, 0},
	"CancelBatch":        {"submit operate", codeNotFound, audited},
	"PurgeBatch":         {"operate", codeNotFound, audited},
	"GetBatch":           {"read submit operate", codeNotFound, 0},
	"ListBatches":        {"read submit operate", authz.CodeForbidden, 0},
	"ListBatchJobs":      {"read submit operate", codeNotFound, 0},
	"SetWebhook":         {"operate", authz.CodeForbidden, audited},
	"ChangeWebhook":      {"operate", authz.CodeForbidden, audited},
	"ListWebhooks":       {"read submit operate", authz.CodeForbidden, 0},
	"ListDeliveries":     {"read submit operate", codeNotFound, 0},
	"ReplayDelivery":     {"operate", codeNotFound, audited},
	"RetryDeliveriesNow": {"operate", authz.CodeForbidden, audited},
	"SaveTask":           {"work backup", codeNotFound, 0},
	"TellJob":            {"work backup", codeNotFound, 0},
	"FindJob":            {"read submit operate", authz.CodeForbidden, 0},
	"ListSaved":          {"read submit work operate backup", codeNotFound, 0},
	"ListJournal":        {"read submit work operate backup", codeNotFound, 0},
	"KnownJobs":          {"read submit work operate backup", authz.CodeForbidden, 0},
	"AppendStream":       {"work backup", codeNotFound, 0},
	"ReadStream":         {"read submit operate", codeNotFound, 0},
	"ListLogs":           {"read submit operate", codeNotFound, 0},
	"ExplainTask":        {"read submit operate", codeNotFound, 0},
	"CreateToken":        {"", authz.CodeForbidden, audited},
	"ListTokens":         {"", authz.CodeForbidden, 0},
	"DeleteToken":        {"", authz.CodeForbidden, audited},
	"SetNamespace":       {"operate", authz.CodeForbidden, audited},
	"GetNamespace":       {"read submit operate", authz.CodeForbidden, 0},
	"ListNamespaces":     {"read submit operate", "", 0},
	"PurgeReplies":       {"operate", authz.CodeForbidden, audited},
	"DeleteNamespace":    {"operate", authz.CodeForbidden, audited},
	"ListAudit":          {"operate", authz.CodeForbidden, noQueueEffect},
}

// lesser are the roles that are not admin.
var lesser = []fsm.Role{fsm.RoleRead, fsm.RoleSubmit, fsm.RoleWork, fsm.RoleOperate, fsm.RoleBackup}

// Every RPC must declare a policy. Each role makes each call, inside and outside its token's
// namespace, on the leader and on a follower.
func TestPermits_EveryCallHasARow(t *testing.T) {
	service := apiv1.File_v1_fanfold_proto.Services().ByName("Fanfold")
	for path, p := range policyByPath {
		if !p.roles.Has(fsm.RoleAdmin) || service.Methods().ByName(protoreflect.Name(path[strings.LastIndex(path, "/")+1:])) == nil {
			t.Errorf("%s is no call, or not for admins", path)
		}
	}
	w := newServerWorld(t)
	w.tokens("root", fsm.RoleAdmin, nil, nil)
	theirs := w.submitAs("root", "theirs") // the id of a job, a batch and a bulk operation
	root := clientAs(w.leader.url, "root")
	_, batch := root.CreateBatch(t.Context(), &apiv1.CreateBatchRequest{Id: theirs, Namespace: "theirs"})
	_, bulk := root.StartBulk(t.Context(), &apiv1.StartBulkRequest{
		Id: theirs, Namespace: "theirs", Operation: &apiv1.BulkOperation{Action: "RETRY", All: true},
	})
	if err := errors.Join(batch, bulk); err != nil {
		t.Fatal(err)
	}
	clients := map[fsm.Role]map[string]apiv1connect.FanfoldClient{}
	for _, role := range lesser {
		w.tokens(role.String(), role, []string{"mine"}, nil)
		clients[role] = map[string]apiv1connect.FanfoldClient{
			"leader":   clientAs(w.leader.url, role.String()),
			"follower": clientAs(w.follower.url, role.String()),
		}
	}
	for i := range service.Methods().Len() {
		name := string(service.Methods().Get(i).Name())
		row, ok := calls[name]
		declared := policyByPath[servicePath+name]
		if !ok || declared.roles == 0 {
			t.Errorf("%s needs a call of declare beside its handler, and a row in calls", name)
			continue
		}
		if policyByRequest[service.Methods().Get(i).Input().FullName()].rule() != declared.rule() {
			t.Errorf("%s: the policy is not found by the name of its request", name)
		}
		if want := row.traits&audited != 0; declared.audit != want {
			t.Errorf("%s: audit is %v, want %v", name, declared.audit, want)
		}
		for _, role := range lesser {
			may := slices.Contains(strings.Fields(row.roles), role.String())
			for at, client := range clients[role] {
				elsewhere := callCode(t, client, name, requestIn(service.Methods().Get(i), "theirs", theirs))
				here := callCode(t, client, name, requestIn(service.Methods().Get(i), "mine", theirs))
				want := row.elsewhere
				if !may {
					want = authz.CodeForbidden
				}
				if elsewhere != want && (want != "" || elsewhere == authz.CodeForbidden) {
					t.Errorf("%s by %s at the %s, elsewhere: %q, want %q", name, role, at, elsewhere, want)
				}
				if (here == authz.CodeForbidden) != (!may || declared.scope == authz.Cluster) {
					t.Errorf("%s by %s at the %s, in its namespace: %q", name, role, at, here)
				}
				if row.elsewhere == codeNotFound && may && here != codeNotFound && here != string(fsm.CodeInvalid) {
					t.Errorf("%s by %s at the %s, with the id of others: %q", name, role, at, here)
				}
			}
		}
	}
	if job, err := root.GetJob(t.Context(),
		&apiv1.GetJobRequest{Id: theirs, Namespace: "theirs"}); err != nil || job.GetJob().GetState() != "RUNNING" {
		t.Errorf("the job of others: %v, %v", job, err)
	}
}

// A join token lets a new machine join without an admin token, and permits nothing else.
func TestPermits_AJoinTokenLetsANodeInAndNothingElse(t *testing.T) {
	w := newServerWorld(t)
	w.tokens("root", fsm.RoleAdmin, nil, nil)
	w.tokens("join", fsm.RoleJoin, nil, nil)
	methods := apiv1.File_v1_fanfold_proto.Services().ByName("Fanfold").Methods()
	for i := range methods.Len() {
		name := string(methods.Get(i).Name())
		may := name == "AddNode" || name == "ClusterStatus"
		if got := callCode(t, clientAs(w.leader.url, "join"), name, requestIn(methods.Get(i), "default", "x")); (got == authz.CodeForbidden) == may {
			t.Errorf("%s: %q", name, got)
		}
	}
}

// tokens creates a token whose secret is its name.
func (w *serverWorld) tokens(name string, role fsm.Role, namespaces, queues []string) {
	w.t.Helper()
	if w.m.Tokens() == nil {
		if _, err := w.client.FinishUpgrade(w.t.Context(), &apiv1.FinishUpgradeRequest{}); err != nil {
			w.t.Fatal(err)
		}
	}
	sum := sha256.Sum256([]byte(name))
	_, err := clientAs(w.leader.url, "root").CreateToken(w.t.Context(), &apiv1.CreateTokenRequest{
		Name: name, Sha256: sum[:], Role: role.String(), Namespaces: namespaces, Queues: queues,
	})
	if err != nil {
		w.t.Fatal(err)
	}
}

func clientAs(address, secret string) apiv1connect.FanfoldClient {
	by := &http.Transport{Protocols: unencryptedHTTP2()}
	return apiv1connect.NewFanfoldClient(&http.Client{
		Transport: &wire.Bearer{Token: func() string { return secret }, By: by},
	}, address, connect.WithCodec(wire.Codec{}))
}

func (w *serverWorld) submitAs(secret, namespace string) (id string) {
	w.t.Helper()
	res, err := clientAs(w.leader.url, secret).SubmitJobs(w.t.Context(), &apiv1.SubmitJobsRequest{
		Jobs: []*apiv1.Job{{Namespace: namespace, Graph: testGraph(w.t, "a")}},
	})
	if err != nil || res.GetResults()[0].GetError() != nil {
		w.t.Fatalf("%v, %v", res, err)
	}
	return res.GetResults()[0].GetId()
}

// requestIn is a request that names a namespace, and an id where it has one.
func requestIn(m protoreflect.MethodDescriptor, namespace, id string) proto.Message {
	of, err := protoregistry.GlobalTypes.FindMessageByName(m.Input().FullName())
	if err != nil {
		panic(err)
	}
	if slices.Contains([]protoreflect.Name{"CreateBatch", "StartBulk", "TriggerSchedule"}, m.Name()) {
		id = "" // their IDs name what they create
	}
	out := of.New()
	nameIn(out, namespace, id, 0)
	return out.Interface()
}

func nameIn(m protoreflect.Message, namespace, id string, depth int) {
	for i := range m.Descriptor().Fields().Len() {
		f := m.Descriptor().Fields().Get(i)
		switch {
		case f.Name() == "namespace", depth == 0 && f.Name() == "name" && strings.HasSuffix(string(m.Descriptor().Name()), "NamespaceRequest"):
			m.Set(f, protoreflect.ValueOfString(namespace))
		case depth == 0 && (f.Name() == "id" || f.Name() == "job") && f.Kind() == protoreflect.StringKind:
			m.Set(f, protoreflect.ValueOfString(id))
		case f.Kind() == protoreflect.MessageKind && slices.Contains([]protoreflect.Name{"name", "limit", "schedule", "hello"}, f.Name()):
			nameIn(m.Mutable(f).Message(), namespace, id, depth+1)
		case f.Name() == "jobs" && f.IsList() && f.Kind() == protoreflect.MessageKind:
			nameIn(m.Mutable(f).List().AppendMutable().Message(), namespace, id, depth+1)
		}
	}
}

// callCode calls an RPC by name, and returns its error code, or "" on success.
func callCode(t *testing.T, client apiv1connect.FanfoldClient, name string, q proto.Message) string {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
	defer cancel()
	var err error
	switch q := q.(type) {
	case *apiv1.SubmitJobsRequest:
		var res *apiv1.SubmitJobsResponse
		q.Jobs[0].Graph = testGraph(t, "a")
		if name == "SubmitStream" {
			stream := opened(client.SubmitStream(ctx))
			_ = stream.Send(q)
			res, err = stream.Receive()
		} else if answer, wrong := client.SubmitJobs(ctx, q); wrong != nil {
			err = wrong
		} else {
			res = answer
		}
		if err == nil {
			return res.GetResults()[0].GetError().GetCode()
		}
	case *apiv1.AwaitJobsRequest:
		stream := opened(client.AwaitJobs(ctx))
		_ = errors.Join(stream.Send(q), stream.CloseRequest())
		_, err = stream.Receive()
	case *apiv1.WorkRequest:
		q.Hello.Worker, q.Hello.Queues, q.Hello.Kinds = "w", []*apiv1.QueueSlots{{Queue: "default", Slots: 1}}, []*apiv1.TaskKind{{Name: "backup"}}
		stream := opened(client.Work(ctx))
		_ = stream.Send(q)
		_, err = stream.Receive()
	case *apiv1.WatchJobRequest:
		var stream *connect.ServerStreamForClient[apiv1.WatchJobResponse]
		if stream, err = client.WatchJob(ctx, q); err == nil {
			stream.Receive()
			err = stream.Err()
		}
	case *apiv1.ReadValueRequest:
		var stream *connect.ServerStreamForClient[apiv1.ReadValueResponse]
		if stream, err = client.ReadValue(ctx, q); err == nil {
			stream.Receive()
			err = stream.Err()
		}
	default:
		call := reflect.ValueOf(client).MethodByName(name)
		err, _ = call.Call([]reflect.Value{reflect.ValueOf(ctx), reflect.ValueOf(q)})[1].Interface().(error)
	}
	if err == nil || errors.Is(err, io.EOF) {
		return ""
	}
	return infoOf(err).GetCode()
}

// A rejection must not close the connection, which a client's calls share.
func TestPermits_ARefusalEndsNoOtherCall(t *testing.T) {
	w := newServerWorld(t)
	w.tokens("root", fsm.RoleAdmin, nil, nil)
	w.tokens("backup", fsm.RoleBackup, nil, nil)
	client := clientAs(w.leader.url, "backup")
	connections := 0
	ctx := httptrace.WithClientTrace(t.Context(), &httptrace.ClientTrace{GotConn: func(c httptrace.GotConnInfo) {
		if !c.Reused {
			connections++
		}
	}})
	for range 10 {
		stream := opened(client.AwaitJobs(ctx))
		_ = errors.Join(stream.Send(&apiv1.AwaitJobsRequest{}), stream.CloseRequest())
		_, err := stream.Receive()
		wantCode(t, err, authz.CodeForbidden)
	}
	if connections != 1 {
		t.Errorf("10 refused calls took %d connections", connections)
	}
}

// A follower waits for a new token, because a worker that is rejected at its start exits.
func TestPermits_AFollowerWaitsForATokenThatWasJustMade(t *testing.T) {
	w := newServerWorld(t)
	w.tokens("root", fsm.RoleAdmin, nil, nil)
	code := make(chan string)
	go func() {
		_, err := clientAs(w.follower.url, "late").ListJobs(t.Context(), &apiv1.ListJobsRequest{})
		code <- infoOf(err).GetCode()
	}()
	select {
	case got := <-code:
		t.Fatalf("it does not wait: %q", got)
	case <-time.After(3 * authz.TokenPollInterval):
	}
	w.tokens("late", fsm.RoleRead, nil, nil)
	if got := <-code; got != "" {
		t.Errorf("a token that is there answers %q", got)
	}
}

func TestPermits_WhatElseANodeAnswers(t *testing.T) {
	for _, c := range []struct {
		method, path string
		want         authz.Rule
	}{
		{"GET", "/metrics", authz.Rule{Roles: authz.Metrics, Scope: authz.Cluster}},
		{"GET", "/backup", authz.Rule{Roles: authz.Backup, Scope: authz.Cluster}},
		{"GET", "/backup/changes", authz.Rule{Roles: authz.Backup, Scope: authz.Cluster}},
		{"GET", "/ui/jobs", authz.Rule{Roles: authz.Read, Scope: authz.Unscoped}},
		{"POST", "/ui/do", authz.Rule{Roles: authz.Read, Scope: authz.Unscoped}},
		{"GET", "/new", authz.Rule{Roles: authz.Admin, Scope: authz.Cluster}},
		{"POST", "/fanfold.v1.Fanfold/GetJob", authz.Rule{Roles: authz.Read, Scope: authz.Namespace}},
		{"POST", "/fanfold.v1.Fanfold/NoCall", authz.Rule{Roles: authz.Admin, Scope: authz.Cluster}},
	} {
		if got := ruleOf(httptest.NewRequest(c.method, c.path, nil), "/ui/"); got != c.want {
			t.Errorf("%s %s is for %v, want %v", c.method, c.path, got, c.want)
		}
	}
	for path, open := range map[string]bool{"/livez": true, "/readyz": true, "/openapi.json": true,
		"/ui/assets/style.css": true, "/ui/jobs": false, "/metrics": false} {
		if got := needsNoToken(httptest.NewRequest("GET", path, nil), "/ui/"); got != open {
			t.Errorf("%s is open to strangers: %v", path, got)
		}
	}
}

// An invalid token shows the form again with an error, and a valid one becomes a cookie.
func TestSignIn_ABrowserGetsTheTokenAsACookie(t *testing.T) {
	w := newServerWorld(t)
	sum := sha256.Sum256([]byte("secret"))
	if _, err := w.client.FinishUpgrade(t.Context(), &apiv1.FinishUpgradeRequest{}); err != nil {
		t.Fatal(err)
	}
	if _, err := w.client.CreateToken(t.Context(),
		&apiv1.CreateTokenRequest{Name: "root", Sha256: sum[:], Role: "admin"}); err != nil {
		t.Fatal(err)
	}
	if _, err := w.client.ListJobs(t.Context(), &apiv1.ListJobsRequest{}); connect.CodeOf(err) != connect.CodeUnauthenticated {
		t.Errorf("a stranger's call ends with %v", err)
	}
	page := func(w http.ResponseWriter, _ *http.Request) { _, _ = w.Write([]byte("the page")) }
	var logs strings.Builder
	handler := New(w.leader, Config{
		Logger: slog.New(slog.NewTextHandler(&logs, nil)), PagesPath: "/ui/",
		Pages: func(apiv1connect.FanfoldHandler) http.Handler { return http.HandlerFunc(page) },
	})
	ask := func(method, path, form string, cookies ...*http.Cookie) *httptest.ResponseRecorder {
		r := httptest.NewRequest(method, path, strings.NewReader(form))
		r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
		for _, c := range cookies {
			r.AddCookie(c)
		}
		answer := httptest.NewRecorder()
		handler.ServeHTTP(answer, r)
		return answer
	}
	asked := ask("GET", "/ui/jobs?state=FAILURE", "")
	if asked.Code != http.StatusUnauthorized || !strings.Contains(asked.Body.String(), `action="sign-in"`) ||
		!strings.Contains(asked.Body.String(), `name="back" value="jobs?state=FAILURE"`) {
		t.Errorf("a stranger got %d: %s", asked.Code, asked.Body)
	}
	if a := ask("POST", "/ui/sign-in", "token=wrong"); a.Code != http.StatusUnauthorized || len(a.Result().Cookies()) > 0 {
		t.Errorf("a wrong token got %d", a.Code)
	}
	for back, page := range map[string]string{"jobs%3Fstate%3DFAILURE": "jobs?state=FAILURE",
		"https%3A%2F%2Felsewhere.example": "overview", "": "overview"} {
		if a := ask("POST", "/ui/sign-in", "token=secret&back="+back); a.Header().Get("Location") != page {
			t.Errorf("back to %q is %q", back, a.Header().Get("Location"))
		}
	}
	a := ask("POST", "/ui/sign-in", "token=secret")
	if a.Code != http.StatusSeeOther || len(a.Result().Cookies()) != 1 || !a.Result().Cookies()[0].HttpOnly {
		t.Fatalf("the right token got %d, %v", a.Code, a.Result().Cookies())
	}
	if a := ask("GET", "/ui/jobs", "", a.Result().Cookies()...); a.Code != http.StatusOK || a.Body.String() != "the page" {
		t.Errorf("who has signed in got %d: %s", a.Code, a.Body)
	}
	if mode := a.Result().Cookies()[0].SameSite; mode != http.SameSiteLaxMode {
		t.Errorf("the cookie has SameSite mode %v, but must accompany a link from another site", mode)
	}
	out := ask("POST", "/ui/sign-out", "", a.Result().Cookies()...)
	if c := out.Result().Cookies(); len(c) == 0 || c[0].Name != "fanfold_token" || c[0].MaxAge >= 0 {
		t.Errorf("signing out sets %v, want the token's cookie deleted", c)
	}
	late := ask("POST", "/ui/do", "do=queue.pause&back=queues", &http.Cookie{Name: "fanfold_token", Value: "old"})
	for _, want := range []string{"nothing was changed", `name="back" value="queues"`} {
		if !strings.Contains(late.Body.String(), want) {
			t.Errorf("an action with an expired token got %s, want %q", late.Body, want)
		}
	}

	// The node's log records a change with the token's name, and without its secret.
	call := httptest.NewRequest("POST", "/fanfold.v1.Fanfold/SetBudget", strings.NewReader("{}"))
	call.Header.Set("Content-Type", "application/json")
	call.Header.Set("Authorization", "Bearer secret")
	handler.ServeHTTP(httptest.NewRecorder(), call)
	if got := logs.String(); !strings.Contains(got, "call=SetBudget who=root") || strings.Contains(got, "secret") || strings.Contains(got, "jobs") {
		t.Errorf("the log has %q", got)
	}
}
