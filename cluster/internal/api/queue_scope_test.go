package api

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"github.com/oklog/ulid/v2"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/fanfold/fanfold/cluster/internal/api/authz"
	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
)

func graphWith(t *testing.T, build func(b *dag.Builder) dag.Expr) []byte {
	t.Helper()
	b := dag.NewBuilder("flow")
	b.Output(build(b))
	g, err := b.Build()
	if err != nil {
		t.Fatal(err)
	}
	return dag.Encode(g)
}

// graphIn waits for the signal go, and then runs a task in a queue.
func graphIn(t *testing.T, queue string) []byte {
	return graphWith(t, func(b *dag.Builder) dag.Expr {
		return b.Task("only", dag.Step{
			Task: "a", Input: b.Signal("go", dag.Step{Task: "go", Input: dag.Input()}), Options: dag.Options{Queue: queue},
		})
	})
}

func submitJob(t *testing.T, client apiv1connect.FanfoldClient, j *apiv1.Job) (id, code string) {
	t.Helper()
	res, err := client.SubmitJobs(t.Context(), &apiv1.SubmitJobsRequest{Jobs: []*apiv1.Job{j}})
	if err != nil {
		t.Fatal(err)
	}
	return res.Results[0].Id, res.Results[0].GetError().GetCode()
}

// TestScope_IsCheckedOnEveryEffect makes each call about things in the token's queue, and in another.
func TestScope_IsCheckedOnEveryEffect(t *testing.T) {
	w := newServerWorld(t)
	w.tokens("root", fsm.RoleAdmin, nil, nil)
	w.tokens("team", fsm.RoleOperate, []string{"default"}, []string{"mail"})
	root, team := clientAs(w.leader.url, "root"), clientAs(w.follower.url, "team")
	null := &apiv1.Value{Inline: []byte("null")}
	var covered []string
	methods := apiv1.File_v1_fanfold_proto.Services().ByName("Fanfold").Methods()
	for _, queue := range []string{"pay", "mail"} {
		graph, own, batch := graphIn(t, queue), graphIn(t, "mail"), ulid.Make().String()
		job, _ := submitJob(t, root, &apiv1.Job{Graph: graph, Key: queue, Options: &apiv1.JobOptions{Unique: &apiv1.Unique{Key: queue}}})
		hook, name := &apiv1.WebhookName{Kind: &apiv1.WebhookName_Source{Source: queue}}, &apiv1.QueueName{Queue: queue}
		schedule := func(graph []byte) proto.Message {
			return &apiv1.SetScheduleRequest{Schedule: &apiv1.Schedule{Name: queue, EveryMs: 3_600_000, Graph: graph}}
		}
		source := func(graph []byte) proto.Message {
			return &apiv1.SetWebhookRequest{
				Name: hook, Source: &apiv1.WebhookSource{Scheme: "github", Graph: graph}, Secrets: []string{"a secret that is long enough"},
			}
		}
		create := &apiv1.CreateBatchRequest{Id: batch, OnComplete: &apiv1.BatchCallback{Graph: graph}}
		limit := &apiv1.Limit{Scope: "QUEUE", Name: queue, Kind: "CONCURRENCY", N: 1}
		resume := &apiv1.StartBulkRequest{
			Id: batch, Operation: &apiv1.BulkOperation{Action: "RESUME", Filter: &apiv1.ListJobsRequest{Queue: queue}},
		}
		for _, q := range []proto.Message{schedule(graph), source(graph), create, resume} {
			if code := callCode(t, root, methodOf(q), q); code != "" {
				t.Fatalf("%s: %s", methodOf(q), code)
			}
		}
		for what, j := range map[string]*apiv1.Job{
			"a child job": {Graph: graphWith(t, func(b *dag.Builder) dag.Expr {
				g, _ := dag.Decode(graph)
				return b.Job("c", g, dag.Step{Input: dag.Input()})
			})},
			"a batch": {Graph: own, Options: &apiv1.JobOptions{Batch: batch}},
			"a signal": {Graph: own, Options: &apiv1.JobOptions{Unique: &apiv1.Unique{Key: queue}},
				Signal: &apiv1.JobSignal{Name: "go", Value: []byte("1")}},
			"compensation": {Graph: graphWith(t, func(b *dag.Builder) dag.Expr {
				return b.Task("t", dag.Step{
					Task: "a", Input: dag.Input(), Options: dag.Options{Queue: "mail"},
					Undo: &dag.Undo{Task: "u", Options: dag.Options{Queue: queue}},
				})
			})},
		} {
			if _, code := submitJob(t, team, j); (code == authz.CodeForbidden) != (queue == "pay") {
				t.Errorf("a submission with %s in %s: %q", what, queue, code)
			}
		}
		var requests []proto.Message
		for _, name := range slices.Sorted(maps.Keys(calls)) {
			if calls[name].traits&affectsJobQueues != 0 {
				requests = append(requests, requestIn(methods.ByName(protoreflect.Name(name)), "default", job))
			}
		}
		requests = append(requests, &apiv1.ChangeInputRequest{Id: job, Input: null},
			&apiv1.CreateLinkRequest{Id: job, Name: "go"}, &apiv1.SendSignalRequest{Id: job, Name: "go"},
			&apiv1.SendSignalRequest{JobKey: queue, Name: "go"}, &apiv1.SendSignalRequest{Unique: queue, Workflow: "flow", Name: "go"},
			&apiv1.TriggerScheduleRequest{Name: queue}, &apiv1.BackfillScheduleRequest{Name: queue}, &apiv1.PauseScheduleRequest{Name: queue},
			&apiv1.ResumeScheduleRequest{Name: queue}, schedule(own), &apiv1.DeleteScheduleRequest{Name: queue},
			source(own), &apiv1.ChangeWebhookRequest{Name: hook, Change: "pause"},
			create, &apiv1.CloseBatchRequest{Id: batch}, &apiv1.ReopenBatchRequest{Id: batch},
			&apiv1.CancelBatchRequest{Id: batch}, &apiv1.PurgeBatchRequest{Id: batch},
			&apiv1.SetLimitRequest{Limit: limit}, &apiv1.DeleteLimitRequest{Limit: limit},
			&apiv1.SetQueueRequest{Name: name}, &apiv1.PauseQueueRequest{Name: name},
			&apiv1.ResumeQueueRequest{Name: name}, &apiv1.DrainQueueRequest{Name: name},
			&apiv1.UndrainQueueRequest{Name: name}, &apiv1.PurgeQueueRequest{Name: name},
			&apiv1.DeleteQueueRequest{Name: name},
			resume, &apiv1.StopRedriveRequest{Id: resume.GetId()},
		)
		for _, q := range requests {
			covered = append(covered, methodOf(q))
			if code := callCode(t, team, methodOf(q), q); (code == authz.CodeForbidden) != (queue == "pay") {
				t.Errorf("%s %v about %s: %q", methodOf(q), q, queue, code)
			}
		}
	}
	for _, q := range []proto.Message{
		&apiv1.SetLimitRequest{Limit: &apiv1.Limit{Scope: "TASK", Name: "a", Kind: "CONCURRENCY", N: 1}},
		&apiv1.RollJobsRequest{To: "v2"}, &apiv1.SendSignalRequest{Subject: "order-7", Name: "go"},
		&apiv1.DeleteWorkflowRequest{Name: "order"},
		&apiv1.StartBulkRequest{Operation: &apiv1.BulkOperation{Action: "CANCEL", All: true}},
	} {
		covered = append(covered, methodOf(q))
		if code := callCode(t, team, methodOf(q), q); code != authz.CodeForbidden {
			t.Errorf("%s, which can reach any queue: %q", methodOf(q), code)
		}
	}
	w.tokens("mail", fsm.RoleOperate, nil, []string{"mail"})
	w.tokens("unscoped", fsm.RoleOperate, nil, nil)
	endpoint := &apiv1.WebhookName{Kind: &apiv1.WebhookName_Endpoint{Endpoint: "events"}}
	for _, q := range []proto.Message{
		&apiv1.SetNamespaceRequest{Name: "eu"}, &apiv1.DeleteNamespaceRequest{Name: "eu"},
		&apiv1.PurgeRepliesRequest{Namespace: "eu"}, &apiv1.SetBudgetRequest{}, &apiv1.TransferLeadershipRequest{},
		&apiv1.SetWebhookRequest{Name: endpoint}, &apiv1.ChangeWebhookRequest{Name: endpoint, Change: "delete"},
		&apiv1.RetryDeliveriesNowRequest{Endpoint: "events"}, &apiv1.ReplayDeliveryRequest{Endpoint: "events"},
	} {
		covered = append(covered, methodOf(q))
		for _, token := range []string{"mail", "unscoped"} {
			code := callCode(t, clientAs(w.follower.url, token), methodOf(q), q)
			if (code == authz.CodeForbidden) != (token == "mail") {
				t.Errorf("%s, which affects all queues, by %s: %q", methodOf(q), token, code)
			}
		}
	}
	for _, q := range []proto.Message{&apiv1.GetBudgetRequest{}, &apiv1.HashStateRequest{}} {
		if code := callCode(t, clientAs(w.leader.url, "mail"), methodOf(q), q); code != "" {
			t.Errorf("%s, which only reads the whole cluster: %q", methodOf(q), code)
		}
	}
	for path, p := range policyByPath {
		name := strings.TrimPrefix(path, servicePath)
		changes := p.roles.Has(fsm.RoleOperate) && !p.roles.Has(fsm.RoleRead)
		switch {
		case calls[name].traits&managesOneJob != 0:
			method := methods.ByName(protoreflect.Name(name))
			job, _ := submitJob(t, root, &apiv1.Job{Graph: graphIn(t, "pay")})
			if code := callCode(t, team, name, requestIn(method, "default", job)); code == authz.CodeForbidden {
				t.Errorf("%s of a single job in another queue: %q", name, code)
			}
			hasID := method.Input().Fields().ByName("id") != nil
			if !hasID || callCode(t, team, name, requestIn(method, "default", "")) != string(fsm.CodeInvalid) {
				t.Errorf("%s does not require a job's ID, so it needs another rule for queue scopes", name)
			}
		case calls[name].traits&noQueueEffect != 0 && !p.audit:
		case changes && !slices.Contains(covered, name):
			t.Errorf("%s changes something, and this test does not say what that means for a queue scope", name)
		}
	}
}

func TestScope_ACallThatChangesSomethingMustStateItsRule(t *testing.T) {
	for path, p := range policyByPath {
		if p.needsQueueRule() && p.queues == nil {
			t.Errorf("the policy of %s needs a value for queues; see queue_scope.go", path)
		}
	}
}

func methodOf(q proto.Message) string {
	return strings.TrimSuffix(string(q.ProtoReflect().Descriptor().Name()), "Request")
}

func TestScope_HoldsForPlans(t *testing.T) {
	w := newServerWorld(t)
	w.tokens("root", fsm.RoleAdmin, nil, nil)
	w.tokens("team", fsm.RoleSubmit, []string{"default"}, []string{"mail"})
	team := clientAs(w.leader.url, "team")
	expand := graphWith(t, func(b *dag.Builder) dag.Expr { return b.Expand("plan", dag.Step{Input: dag.Input()}) })
	plan := func(graph, input []byte) []byte { return fmt.Appendf(nil, `{"graph":%s,"input":%s}`, graph, input) }
	for queue, want := range map[string]string{"mail": "RUNNING", "pay": "FAILURE", "": "FAILURE"} {
		direct := plan(graphIn(t, queue), []byte("1"))
		for _, input := range [][]byte{direct, plan(expand, direct)} {
			id, code := submitJob(t, team, &apiv1.Job{Graph: expand, Input: &apiv1.Value{Inline: input}})
			res, err := team.GetJob(t.Context(), &apiv1.GetJobRequest{Id: id, WaitMs: 100})
			if err != nil || res.Job.State != want || (want == "FAILURE" && !strings.Contains(res.Job.String(), "outside the scope")) {
				t.Errorf("a plan in %q: %q, %v, %v; want %s", queue, code, res, err, want)
			}
		}
	}
}

func TestScope_FollowsDeclaredQueues(t *testing.T) {
	w := newServerWorld(t)
	w.tokens("root", fsm.RoleAdmin, nil, nil)
	w.tokens("mail", fsm.RoleSubmit, []string{"default"}, []string{"mail"})
	w.tokens("plain", fsm.RoleSubmit, []string{"default"}, []string{"default"})
	hello := helloTo("mail", 0)
	hello.Kinds[0].Defaults = `{"queue":"mail"}`
	if _, err := clientAs(w.leader.url, "root").PollWork(t.Context(), &apiv1.PollWorkRequest{Hello: hello}); err != nil {
		t.Fatal(err)
	}
	for token, want := range map[string]string{"mail": "", "plain": authz.CodeForbidden} {
		if _, code := submitJob(t, clientAs(w.leader.url, token), &apiv1.Job{Graph: testGraph(t, "a")}); code != want {
			t.Errorf("the token %s submits a task that is declared in mail: %q, want %q", token, code, want)
		}
	}
}

func TestScope_ABackupTokenRunsOnlyBackupTasks(t *testing.T) {
	w := newServerWorld(t)
	w.tokens("root", fsm.RoleAdmin, nil, nil)
	w.tokens("backup", fsm.RoleBackup, nil, nil)
	poll := func(ctx context.Context, token, task string) (session uint64, code string) {
		hello := helloTo("default", 0)
		hello.Kinds[0].Name = task
		res, err := clientAs(w.follower.url, token).PollWork(ctx, &apiv1.PollWorkRequest{Hello: hello})
		if err != nil {
			return 0, infoOf(err).GetCode()
		}
		return res.Welcome.Session, ""
	}
	for task, want := range map[string]string{"backup": "", "backup.nightly": "", "pay": authz.CodeForbidden, "backups": authz.CodeForbidden} {
		if _, code := poll(t.Context(), "backup", task); code != want {
			t.Errorf("task %s: %q, want %q", task, code, want)
		}
	}
	theirs, _ := poll(t.Context(), "root", "pay")
	_, err := clientAs(w.leader.url, "backup").SendWork(t.Context(), &apiv1.SendWorkRequest{
		Session: theirs, Work: &apiv1.WorkRequest{Goodbye: true},
	})
	wantCode(t, err, string(fsm.CodeStale))
}

// Only the leader checks effects, so a node that is elected during a call must not skip the check.
func TestScope_HoldsDuringAnElection(t *testing.T) {
	w := newServerWorld(t)
	w.tokens("root", fsm.RoleAdmin, nil, nil)
	w.tokens("mail", fsm.RoleOperate, nil, []string{"mail"})
	for asked := range int32(4) {
		e := &electing{testHost: w.leader}
		e.left.Store(asked)
		r := httptest.NewRequest(http.MethodPost, apiv1connect.FanfoldRollJobsProcedure, strings.NewReader(`{"from":"v1","to":"v2"}`))
		r.Header.Set("Content-Type", "application/json")
		r.Header.Set("Authorization", "Bearer mail")
		res := httptest.NewRecorder()
		New(e, Config{}).ServeHTTP(res, r)
		if res.Code != http.StatusForbidden && res.Code != http.StatusServiceUnavailable {
			t.Errorf("elected after %d checks for leadership: %d %s", asked, res.Code, res.Body)
		}
	}
}
