package dashboard

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"net/http/cookiejar"
	"net/http/httptest"
	"net/url"
	"regexp"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"connectrpc.com/connect"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
)

// evil is user data that would be markup if a page failed to escape it.
const evil = `<script>alert("x")</script>`

const id = "01ARZ3NDEKTSV4RRFFQ69G5FAV"

// node is a fake API that has one of everything, and records the changes requested.
type node struct {
	submitted []*apiv1.Job

	apiv1connect.UnimplementedFanfoldHandler
	address string
	paused  atomic.Bool
	leader  string
	done    []string
}

func answer[R any](r *R) (*R, error) { return r, nil }

func (n *node) ClusterStatus(context.Context, *apiv1.ClusterStatusRequest) (*apiv1.ClusterStatusResponse, error) {
	return answer(&apiv1.ClusterStatusResponse{NodeId: "n1", LeaderId: n.leader, Counters: &apiv1.Counters{},
		Nodes: []*apiv1.Node{
			{Id: "n1", ApiAddress: n.address, Reachable: true}, {Id: "n2", ApiAddress: "n2:7400"},
			{Id: "n3", ApiAddress: "n3:7400", Reachable: true},
		}})
}

func (n *node) ListQueues(context.Context, *apiv1.ListQueuesRequest) (*apiv1.ListQueuesResponse, error) {
	return answer(&apiv1.ListQueuesResponse{Queues: []*apiv1.Queue{{Name: evil, Pending: 3, Paused: n.paused.Load()}}})
}

func (n *node) ListWorkers(context.Context, *apiv1.ListWorkersRequest) (*apiv1.ListWorkersResponse, error) {
	return answer(&apiv1.ListWorkersResponse{Workers: []*apiv1.Worker{{Name: evil, Kinds: []*apiv1.TaskKind{{Name: evil}}, Version: evil, Stuck: 1,
		Queues: []*apiv1.QueueSlots{{Queue: evil, Slots: 2}}, Running: []*apiv1.RunningTask{{Job: id, Task: evil, Stuck: true}}}}})
}

func (n *node) ListWorkflows(context.Context, *apiv1.ListWorkflowsRequest) (*apiv1.ListWorkflowsResponse, error) {
	return answer(&apiv1.ListWorkflowsResponse{Workflows: []*apiv1.Workflow{{Name: evil, Workers: 2}}})
}

func (n *node) GetWorkflow(context.Context, *apiv1.GetWorkflowRequest) (*apiv1.GetWorkflowResponse, error) {
	const graph = `{"v":1,"name":"w","steps":[{"name":"s","kind":"task","task":"t","input":{"op":"input"}}],"output":{"op":"step","step":"s"}}`
	return answer(&apiv1.GetWorkflowResponse{Workflow: &apiv1.Workflow{Name: evil, Graph: []byte(graph), Example: strconv.Quote(evil)}})
}

func (n *node) ListVersions(context.Context, *apiv1.ListVersionsRequest) (*apiv1.ListVersionsResponse, error) {
	return answer(&apiv1.ListVersionsResponse{Versions: []*apiv1.VersionStatus{
		{Workflow: evil, Graph: "5e0c1f7a", Jobs: 3, Missing: []string{evil}}, {Version: "v0", Workers: 2},
	}})
}

func (n *node) dead() *apiv1.DeadJob {
	return &apiv1.DeadJob{Id: id, Workflow: evil, Message: evil, ErrorType: evil, Fingerprint: "00000000000000ff"}
}

func (n *node) ListDead(context.Context, *apiv1.ListDeadRequest) (*apiv1.ListDeadResponse, error) {
	return answer(&apiv1.ListDeadResponse{Jobs: []*apiv1.DeadJob{n.dead()}})
}

func (n *node) ListDeadGroups(context.Context, *apiv1.ListDeadGroupsRequest) (*apiv1.ListDeadGroupsResponse, error) {
	return answer(&apiv1.ListDeadGroupsResponse{Groups: []*apiv1.DeadGroup{{
		Jobs: 12, Fingerprint: "00000000000000ff", Newest: n.dead(), Workflows: []string{evil},
	}}})
}

func (n *node) one() *apiv1.JobStatus {
	return &apiv1.JobStatus{Id: id, Workflow: evil, State: "FAILURE", Key: evil, Queue: evil, Partition: evil,
		InputPreview: evil, Undo: &apiv1.UndoStatus{State: "STUCK", Id: id, Reason: evil}, UndoOf: id, PartOf: id,
		Warnings: []string{evil}, NotCompensated: []*apiv1.UncompensatedTask{{Job: evil, Step: evil, Key: evil}},
		PartStep: evil, CreatedMs: 1, FinishedMs: 2, Error: &apiv1.TaskError{Type: evil, Message: evil},
		Steps: []*apiv1.StepStatus{
			{Name: "plan", Kind: "task", State: "SUCCESS", Total: 1},
			{Name: evil, Kind: "map", State: "DEAD", Total: 9, Succeeded: 4, After: []string{"plan"}},
		}}
}

func (n *node) ListJobs(_ context.Context, r *apiv1.ListJobsRequest) (*apiv1.ListJobsResponse, error) {
	if r.GetTask() == "rare" && r.GetAllowPartial() {
		return answer(&apiv1.ListJobsResponse{NextPageToken: id})
	}
	switch r.GetText() {
	case "part":
		time.Sleep(listTimeout) // as long as a page goes on asking
		return answer(&apiv1.ListJobsResponse{NextPageToken: id, Searched: 12_500})
	case "gone":
		return answer(&apiv1.ListJobsResponse{Searched: 1_000_000})
	}
	if r.GetState() == "SUCCESS" || r.GetPageToken() != "" {
		return answer(&apiv1.ListJobsResponse{})
	}
	return answer(&apiv1.ListJobsResponse{Jobs: []*apiv1.JobStatus{n.one()}, NextPageToken: id})
}

func (n *node) GetJob(_ context.Context, r *apiv1.GetJobRequest) (*apiv1.GetJobResponse, error) {
	if r.GetId() != id {
		return nil, connect.NewError(connect.CodeNotFound, io.EOF)
	}
	return answer(&apiv1.GetJobResponse{Job: n.one(), Result: &apiv1.JobResult{Result: []byte(evil)}})
}

func (n *node) ListTasks(context.Context, *apiv1.ListTasksRequest) (*apiv1.ListTasksResponse, error) {
	return answer(&apiv1.ListTasksResponse{Tasks: []*apiv1.TaskStatus{{Step: evil, State: "DEAD", Error: &apiv1.TaskError{Message: evil}}}})
}

func (n *node) ReadValue(_ context.Context, r *apiv1.ReadValueRequest, to *connect.ServerStream[apiv1.ReadValueResponse]) error {
	for range 100 {
		if err := to.Send(&apiv1.ReadValueResponse{Data: []byte(strings.Repeat(evil, 100))}); err != nil {
			return err
		}
	}
	return nil
}

func (n *node) GetQueue(context.Context, *apiv1.GetQueueRequest) (*apiv1.GetQueueResponse, error) {
	jobs := &apiv1.QueueJobs{Unfinished: &apiv1.JobTally{Jobs: 7}, Success: &apiv1.JobTally{}, Failure: &apiv1.JobTally{}, Canceled: &apiv1.JobTally{}}
	return answer(&apiv1.GetQueueResponse{Queue: &apiv1.Queue{
		Name: evil, Jobs: jobs, Settings: &apiv1.QueueSettings{AgeingMs: new(int64), Weights: map[string]uint32{evil: 2}},
	}})
}

func (n *node) GetSchedule(context.Context, *apiv1.GetScheduleRequest) (*apiv1.GetScheduleResponse, error) {
	return answer(&apiv1.GetScheduleResponse{Schedule: &apiv1.ScheduleStatus{
		Schedule: &apiv1.Schedule{Name: "nightly", Cron: evil, Graph: []byte("kept"),
			Input: &apiv1.Value{Inline: []byte(evil)}}, Recent: []*apiv1.Tick{{Outcome: "REFUSED", Reason: evil}},
	}})
}

func (n *node) PreviewSchedule(context.Context, *apiv1.PreviewScheduleRequest) (*apiv1.PreviewScheduleResponse, error) {
	return answer(&apiv1.PreviewScheduleResponse{Ticks: []*apiv1.PreviewTick{{TickMs: 1}}})
}

func (n *node) GetBatch(context.Context, *apiv1.GetBatchRequest) (*apiv1.GetBatchResponse, error) {
	return answer(&apiv1.GetBatchResponse{Batch: &apiv1.Batch{Id: id, Name: evil, State: "OPEN", Total: 3, Live: 2, DeathJob: id}})
}

func (n *node) ListBatchJobs(context.Context, *apiv1.ListBatchJobsRequest) (*apiv1.ListBatchJobsResponse, error) {
	return answer(&apiv1.ListBatchJobsResponse{Jobs: []*apiv1.BatchJob{{Id: id, State: "RUNNING"}}})
}

func (n *node) RetryJob(_ context.Context, r *apiv1.RetryJobRequest) (*apiv1.RetryJobResponse, error) {
	n.done = append(n.done, "retry "+r.GetId())
	return answer(&apiv1.RetryJobResponse{})
}

func (n *node) ExplainTask(context.Context, *apiv1.ExplainTaskRequest) (*apiv1.ExplainTaskResponse, error) {
	return answer(&apiv1.ExplainTaskResponse{
		State: "STARTED", Reasons: []*apiv1.Reason{{Text: evil, Progress: &apiv1.Progress{Done: 3, Total: 4, Note: evil}}},
	})
}

func (n *node) ListAttempts(_ context.Context, r *apiv1.ListAttemptsRequest) (*apiv1.ListAttemptsResponse, error) {
	return answer(&apiv1.ListAttemptsResponse{Attempts: []*apiv1.Attempt{{
		Step: evil, Shard: r.GetShard(), Number: 2, State: "ERROR", Worker: evil, ErrorMessage: evil, ErrorStack: evil,
	}}})
}

func (n *node) ListSaved(context.Context, *apiv1.ListSavedRequest) (*apiv1.ListSavedResponse, error) {
	return answer(&apiv1.ListSavedResponse{Saved: []*apiv1.Saved{{Slot: 1, Name: evil, Data: []byte(evil)}}})
}

// ListLogs returns one more line with each call.
func (n *node) ListLogs(_ context.Context, r *apiv1.ListLogsRequest) (*apiv1.ListLogsResponse, error) {
	line := &apiv1.LogLine{Text: fmt.Sprintf("line %d %s\nforged\u202e", r.GetAfter(), evil)}
	return answer(&apiv1.ListLogsResponse{Entries: []*apiv1.TaskLogEntry{{Line: line}}, Next: r.GetAfter() + 1})
}

func (n *node) ListSchedules(context.Context, *apiv1.ListSchedulesRequest) (*apiv1.ListSchedulesResponse, error) {
	return answer(&apiv1.ListSchedulesResponse{Schedules: []*apiv1.ScheduleStatus{{Schedule: &apiv1.Schedule{Name: evil, Cron: evil}, Note: evil}}})
}

func (n *node) ListBatches(context.Context, *apiv1.ListBatchesRequest) (*apiv1.ListBatchesResponse, error) {
	return answer(&apiv1.ListBatchesResponse{Batches: []*apiv1.Batch{{Id: id, Name: evil, State: "OPEN", Total: 3, Live: 2}}})
}

func (n *node) ListWebhooks(context.Context, *apiv1.ListWebhooksRequest) (*apiv1.ListWebhooksResponse, error) {
	return answer(&apiv1.ListWebhooksResponse{Sources: []*apiv1.WebhookSourceStatus{{Name: evil}},
		Endpoints: []*apiv1.WebhookEndpointStatus{{Name: evil, LastError: evil, Endpoint: &apiv1.WebhookEndpoint{Url: evil}}}})
}

func (n *node) ListDeliveries(context.Context, *apiv1.ListDeliveriesRequest) (*apiv1.ListDeliveriesResponse, error) {
	return answer(&apiv1.ListDeliveriesResponse{Deliveries: []*apiv1.Delivery{{
		Id: "d1", Endpoint: evil, Event: "job.failure", Job: id, State: "FAILED", LastStatus: 500, LastError: evil,
		Body: []byte(evil),
	}}})
}

func (n *node) ListLimits(context.Context, *apiv1.ListLimitsRequest) (*apiv1.ListLimitsResponse, error) {
	return answer(&apiv1.ListLimitsResponse{Limits: []*apiv1.LimitStatus{{Full: true, Limit: &apiv1.Limit{Scope: "QUEUE", Name: evil, N: 3}}}})
}

func (n *node) ListTokens(context.Context, *apiv1.ListTokensRequest) (*apiv1.ListTokensResponse, error) {
	return answer(&apiv1.ListTokensResponse{Tokens: []*apiv1.Token{{Name: evil, Role: "read", Namespaces: []string{evil}, Queues: []string{evil}}}})
}

func (n *node) ListNamespaces(context.Context, *apiv1.ListNamespacesRequest) (*apiv1.ListNamespacesResponse, error) {
	jobs := uint64(70)
	return answer(&apiv1.ListNamespacesResponse{Namespaces: []*apiv1.Namespace{
		{Name: evil, UnfinishedJobs: 12, EndedJobs: 34, Quota: &apiv1.Quota{Jobs: &jobs}}, {Name: "plain"},
		{Name: "old", Deleting: true},
	}})
}

func (n *node) ListAudit(context.Context, *apiv1.ListAuditRequest) (*apiv1.ListAuditResponse, error) {
	return answer(&apiv1.ListAuditResponse{Deeds: []*apiv1.Deed{{Who: evil, From: evil, Call: evil, What: evil}}, NextPageToken: "7.0"})
}

func (n *node) SubmitJobs(_ context.Context, r *apiv1.SubmitJobsRequest) (*apiv1.SubmitJobsResponse, error) {
	n.done = append(n.done, string(r.GetJobs()[0].GetInput().GetInline()))
	n.submitted = append(n.submitted, r.GetJobs()[0])
	return answer(&apiv1.SubmitJobsResponse{Results: []*apiv1.SubmitResult{{Id: id}}})
}

func (n *node) PauseQueue(_ context.Context, r *apiv1.PauseQueueRequest) (*apiv1.PauseQueueResponse, error) {
	n.paused.Store(true)
	n.done = append(n.done, "pause "+r.GetName().GetNamespace()+"/"+r.GetName().GetQueue())
	return answer(&apiv1.PauseQueueResponse{})
}

func (n *node) PurgeJob(context.Context, *apiv1.PurgeJobRequest) (*apiv1.PurgeJobResponse, error) {
	return answer(&apiv1.PurgeJobResponse{})
}

func serve(t *testing.T) (*node, string) {
	t.Helper()
	n := &node{leader: "n1"}
	s := httptest.NewServer(New(n))
	t.Cleanup(s.Close)
	n.address = strings.TrimPrefix(s.URL, "http://")
	return n, s.URL + Path
}

// client is a browser that shows redirects instead of following them.
var client = &http.Client{Jar: cookies(), CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}

func cookies() http.CookieJar {
	jar, err := cookiejar.New(nil)
	if err != nil {
		panic(err)
	}
	return jar
}

func get(t *testing.T, address string) (int, string) {
	t.Helper()
	res, err := client.Get(address)
	if err != nil {
		t.Fatal(err)
	}
	defer res.Body.Close()
	body, err := io.ReadAll(res.Body)
	if err != nil {
		t.Fatal(err)
	}
	if policy := res.Header.Get("Content-Security-Policy"); !strings.HasPrefix(policy, "default-src 'none'") || strings.Contains(policy, "unsafe") {
		t.Errorf("%s has the policy %q", address, policy)
	}
	return res.StatusCode, string(body)
}

var token = regexp.MustCompile(`name="token" value="(\w+)"`)

func TestPages_ShowTextsOfUsersAsText(t *testing.T) {
	_, at := serve(t)
	for _, page := range []string{
		"overview", "jobs", "job?id=" + id, "task?step=plan&id=" + id,
		"job?view=timeline&id=" + id, "job?view=steps&id=" + id, "job?view=tasks&id=" + id, "job?view=events&id=" + id,
		"job?step=plan&open=all&id=" + id, "job?id=" + id + "&step=" + url.QueryEscape(evil), "job?id=" + id + "&shard=3&step=" + url.QueryEscape(evil),
		"job?id=" + id + "&only=%3Cscript%3E&open=%3Cscript%3E&view=%3Cscript%3E&of=%3Cscript%3E",
		"map?id=" + id + "&step=" + url.QueryEscape(evil), "task?shard=3&id=" + id + "&step=" + url.QueryEscape(evil),
		"errors", "bulks", "queues", "workers", "tasktypes", "tasktype?name=x", "jobs?partition=%3Cscript%3E",
		"versions", "schedules", "batches", "webhooks", "deliveries?endpoint=" + url.QueryEscape(evil), "delivery?id=x",
		"limits", "cluster", "namespaces", "tokens", "audit?who=x", "queue?name=x", "schedule?name=x", "batch?id=" + id,
		"deadjobs?error=00000000000000ff", "start",
		"form?do=task.run&workflow=" + url.QueryEscape(evil),
		"bulk?do=retry&state=FAILURE&workflow=" + url.QueryEscape(evil),
	} {
		status, body := get(t, at+page)
		if status != http.StatusOK || strings.Contains(body, "cannot render this page") || strings.Contains(body, "<script>") {
			t.Errorf("%s: %d\n%s", page, status, body)
		}
		if page != "cluster" && !strings.Contains(body, "&lt;script&gt;") {
			t.Errorf("%s does not show what there is:\n%s", page, body)
		}
		if strings.Contains(body, `="/`) || strings.Contains(body, "style=") || strings.Contains(body, "onclick") {
			t.Errorf("%s has an address that a proxy cannot move, or what the policy forbids", page)
		}
	}
}

func TestPages_TextOfUsersCannotAlterItsSurroundings(t *testing.T) {
	_, at := serve(t)
	if _, body := get(t, at+"task?step=plan&id="+id); !strings.Contains(body, "\n    forged\\u202e") {
		t.Errorf("the log line is not indented and escaped:\n%s", body)
	}
	const form = "<input value=\"\u202e\"><textarea rows=\"1\">\u202e</textarea>"
	if got, want := string(escapeDirection([]byte("<p>\u2067"+form+"\u202e."))), `<p>\u2067`+form+`\u202e.`; got != want {
		t.Errorf("%q, want %q", got, want)
	}
}

func TestPages_SayWhyTheyShowNothing(t *testing.T) {
	n, at := serve(t)
	if status, body := get(t, at+"job?id=x"); status != http.StatusNotFound || !strings.Contains(body, "EOF") {
		t.Errorf("a job that there is not: %d %s", status, body)
	}
	if status, _ := get(t, at+"nothing"); status != http.StatusNotFound {
		t.Errorf("a page that there is not: %d", status)
	}
	n.leader = ""
	if _, body := get(t, at+"jobs"); !strings.Contains(body, "knows no leader. This is") || !strings.Contains(body, id) {
		t.Errorf("without a leader: %s", body)
	}
}

// A page fails over to a reachable node, and only if the browser uses the nodes' own addresses.
func TestPages_KnowWhereToGoOn(t *testing.T) {
	n, at := serve(t)
	if _, body := get(t, at+"jobs"); !strings.Contains(body, `data-asked="`+n.address+`" data-nodes="http://n3:7400/ui/ "`) {
		t.Errorf("%.900s", body)
	}
	n.address = "n1:7400"
	if _, body := get(t, at+"jobs"); !strings.Contains(body, `data-nodes=""`) {
		t.Errorf("behind a proxy: %.900s", body)
	}
}

func TestActions_TakeTheTokenOfThePage(t *testing.T) {
	n, at := serve(t)
	_, body := get(t, at+"queues?namespace=eu")
	found := token.FindStringSubmatch(body)
	if found == nil {
		t.Fatalf("no form: %s", body)
	}
	post := func(change func(url.Values, http.Header)) (int, string) {
		form := url.Values{"token": {found[1]}, "do": {"queue.pause"}, "name": {"mail"}, "namespace": {"eu"}, "back": {"queues?namespace=eu"}}
		r, err := http.NewRequest(http.MethodPost, at+"do", nil)
		if err != nil {
			t.Fatal(err)
		}
		r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
		change(form, r.Header)
		r.Body = io.NopCloser(strings.NewReader(form.Encode()))
		res, err := client.Do(r)
		if err != nil {
			t.Fatal(err)
		}
		defer res.Body.Close()
		return res.StatusCode, res.Header.Get("Location")
	}
	for name, change := range map[string]func(url.Values, http.Header){
		"no token":         func(f url.Values, _ http.Header) { f.Del("token") },
		"another's token":  func(f url.Values, _ http.Header) { f.Set("token", "x") },
		"another site":     func(_ url.Values, h http.Header) { h.Set("Sec-Fetch-Site", "cross-site") },
		"another origin":   func(_ url.Values, h http.Header) { h.Set("Origin", "http://elsewhere.example") },
		"no such action":   func(f url.Values, _ http.Header) { f.Set("do", "queue.explode") },
		"nothing is named": func(f url.Values, _ http.Header) { f.Set("do", "dead.stop"); f.Set("name", "") },
	} {
		if status, _ := post(change); status < 400 || len(n.done) > 0 {
			t.Errorf("%s: %d, %v", name, status, n.done)
		}
	}
	if status, to := post(func(url.Values, http.Header) {}); status != http.StatusSeeOther ||
		to != "queues?namespace=eu" || len(n.done) != 1 || n.done[0] != "pause eu/mail" {
		t.Errorf("the page's own form: %d to %s, %v", status, to, n.done)
	}
	if status, to := post(func(f url.Values, _ http.Header) {
		f.Set("do", "task.run")
		f.Set("input",
			` {"n":1} `)
	}); status != http.StatusSeeOther || to != "job?id="+id+"&namespace=eu" || n.done[1] != `{"n":1}` {
		t.Errorf("a task is run: %d to %s, %v", status, to, n.done)
	}
	for _, back := range []string{"http://elsewhere.example/", "//elsewhere.example", "/etc", "javascript:alert(1)", "nothing"} {
		if status, to := post(func(f url.Values, _ http.Header) { f.Set("back", back) }); status != http.StatusSeeOther || to != "overview" {
			t.Errorf("back to %s: %d to %s", back, status, to)
		}
	}
}

// A destructive action says how many jobs it affects.
func TestActions_AskFirst(t *testing.T) {
	_, at := serve(t)
	_, body := get(t, at+"errors")
	if !strings.Contains(body, `href="bulk?do=delete&amp;fingerprint=00000000000000ff&amp;state=FAILURE"`) ||
		strings.Contains(body, `value="dead.discard"`) || strings.Contains(body, `value="dead.retry"`) {
		t.Errorf("a group's buttons do not lead to the preview: %s", body)
	}
}

// submit presses a button of a page's form.
func submit(t *testing.T, at, page string, form url.Values) (int, string, string) {
	t.Helper()
	_, body := get(t, at+page)
	found := token.FindStringSubmatch(body)
	if strings.HasPrefix(page, "jobs") { // its forms only lead to other pages
		_, body = get(t, at+"queues")
		found = token.FindStringSubmatch(body)
	}
	if found == nil {
		t.Fatalf("%s has no form: %s", page, body)
	}
	form.Set("token", found[1])
	res, err := client.PostForm(at+"do", form)
	if err != nil {
		t.Fatal(err)
	}
	defer res.Body.Close()
	answer, err := io.ReadAll(res.Body)
	if err != nil {
		t.Fatal(err)
	}
	return res.StatusCode, res.Header.Get("Location"), string(answer)
}

// control is a button of a template, in a form of its own or of the template for all.
var control = regexp.MustCompile(`(?:button \$f |name="do" value=)"([a-z.-]+)"`)

// Each action has a control on some page, and each control an action.
func TestActions_HaveTheirControls(t *testing.T) {
	seen := map[string]bool{}
	files, err := fs.Glob(templates, "pages/*.html")
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range files {
		text, err := fs.ReadFile(templates, name)
		if err != nil {
			t.Fatal(err)
		}
		for _, found := range control.FindAllSubmatch(text, -1) {
			do := string(found[1])
			seen[do] = true
			if _, ok := actions[do]; !ok && rerunButtons[do] == "" {
				t.Errorf("%s has a button for %s, and there is no such action", name, do)
			}
		}
	}
	for do := range actions {
		if !seen[do] {
			t.Errorf("no page has a button for %s", do)
		}
	}
}

func TestPages_DoNotTakeAPartialPageForTheEnd(t *testing.T) {
	_, at := serve(t)
	for _, page := range []string{"jobs?task=rare", "tasktype?name=rare"} {
		_, body := get(t, at+page)
		continues := strings.Contains(body, "Older jobs may match") && strings.Contains(body, "after="+id)
		if !continues || strings.Contains(body, "No matching jobs") || strings.Contains(body, "No jobs are stored") {
			t.Errorf("%s: %s", page, body)
		}
	}
}

func TestPages_MarkPartialCounts(t *testing.T) {
	_, at := serve(t)
	for page, mark := range map[string]string{
		"tasktypes?": "counts may be too low", "tasktype?name=t&": "At least 34 jobs", "limits?": "+ throttled",
	} {
		for namespace, want := range map[string]bool{"default": false, "huge": true} {
			if _, body := get(t, at+page+"namespace="+namespace); strings.Contains(body, mark) != want {
				t.Errorf("%s in %s: want %q to be shown: %v", page, namespace, mark, want)
			}
		}
	}
}

func TestSearch_SaysHowFarItCame(t *testing.T) {
	_, at := serve(t)
	for text, want := range map[string]string{"part": "Searched 12500 jobs, back to those created", "gone": "Searched all 1000000 jobs"} {
		if _, body := get(t, at+"jobs?text="+text); !strings.Contains(body, want) {
			t.Errorf("%s: %s", text, body)
		}
	}
}

// The content security policy allows the user's decoder, and nothing that a malformed URL could
// inject.
func TestDecoder_IsAllowedByThePolicy(t *testing.T) {
	_, at := serve(t)
	defer submit(t, at, "jobs", url.Values{"do": {"decoder.set"}}) // the other tests share the browser
	for address, want := range map[string]string{
		"https://codec.example:8443/x?y=1": " https://codec.example:8443;",
		"http://127.0.0.1:8700":            " http://127.0.0.1:8700;",
		"javascript:alert(1)":              "",
		"https://a.example; script-src *":  "",
		"https://*":                        "",
		"https://user@a.example/":          "",
	} {
		status, _, _ := submit(t, at, "jobs", url.Values{"do": {"decoder.set"}, "decoder": {address}})
		if (status == http.StatusSeeOther) != (want != "") {
			t.Errorf("%s: %d", address, status)
		}
		if want == "" {
			continue
		}
		res, err := client.Get(at + "jobs")
		if err != nil {
			t.Fatal(err)
		}
		res.Body.Close()
		if policy := res.Header.Get("Content-Security-Policy"); !strings.Contains(policy, "connect-src 'self'"+want) {
			t.Errorf("%s: %s", address, policy)
		}
	}
}

// A proxy may send a form to another node than the one that its page came from.
func TestActions_AreTakenByEachNode(t *testing.T) {
	_, here := serve(t)
	there, at := serve(t)
	_, body := get(t, here+"queues")
	res, err := client.PostForm(at+"do", url.Values{"token": token.FindStringSubmatch(body)[1:], "do": {"queue.pause"}, "name": {"mail"}})
	if err != nil {
		t.Fatal(err)
	}
	defer res.Body.Close()
	if res.StatusCode != http.StatusSeeOther || len(there.done) != 1 {
		t.Errorf("%d, %v", res.StatusCode, there.done)
	}
}

func TestRunTask_WhatWasTypedStaysWhenItIsRefused(t *testing.T) {
	n, at := serve(t)
	_, body := get(t, at+"form?do=task.run")
	form := url.Values{
		"token": token.FindStringSubmatch(body)[1:], "do": {"task.run"}, "name": {"mail"}, "queue": {"slow"},
		"namespace": {"eu"}, "input": {`{"to": "you",}`},
	}
	run := func() (int, string) {
		res, err := client.PostForm(at+"do", form)
		if err != nil {
			t.Fatal(err)
		}
		defer res.Body.Close()
		body, err := io.ReadAll(res.Body)
		if err != nil {
			t.Fatal(err)
		}
		return res.StatusCode, string(body)
	}
	status, body := run()
	if status != http.StatusConflict || len(n.done) > 0 {
		t.Errorf("%d, %v", status, n.done)
	}
	for _, typed := range []string{
		`value="mail"`, `value="slow"`, `name="namespace" value="eu"`, "line 1, column 14",
		"{&#34;to&#34;: &#34;you&#34;,}</textarea>",
	} {
		if !strings.Contains(body, typed) {
			t.Errorf("%s is gone:\n%s", typed, body)
		}
	}
	form.Del("queue")                                          // mail is a workflow
	form.Set("input", `["`+strings.Repeat(`\"`, 100<<10)+`"]`) // as large as a task's input, it is three times that in a form
	if status, body := run(); status != http.StatusSeeOther || len(n.done) != 1 {
		t.Errorf("a large input: %d %.300s", status, body)
	}
}

func TestDelete_GoesToTheJobsOfTheNamespace(t *testing.T) {
	_, at := serve(t)
	_, body := get(t, at+"job?namespace=eu&id="+id)
	res, err := client.PostForm(at+"do", url.Values{"token": token.FindStringSubmatch(body)[1:], "do": {"job.delete"}, "name": {id}, "namespace": {"eu"}})
	if err != nil {
		t.Fatal(err)
	}
	defer res.Body.Close()
	if to := res.Header.Get("Location"); to != "jobs?namespace=eu" {
		t.Errorf("%d to %s", res.StatusCode, to)
	}
}

func TestLive_SendsWhatHasChanged(t *testing.T) {
	n, at := serve(t)
	res, err := client.Get(at + "queues?live=1")
	if err != nil {
		t.Fatal(err)
	}
	defer res.Body.Close()
	lines := bufio.NewScanner(res.Body)
	next := func() (html string) {
		for lines.Scan() {
			if data, ok := strings.CutPrefix(lines.Text(), "data: "); ok {
				if err := json.Unmarshal([]byte(data), &html); err != nil {
					t.Fatal(err)
				}
				return html
			}
		}
		t.Fatal("the stream has ended")
		return ""
	}
	if first := next(); !strings.Contains(first, "Pause") || strings.Contains(first, "<html") {
		t.Errorf("first: %s", first)
	}
	n.paused.Store(true)
	if second := next(); !strings.Contains(second, "Resume") {
		t.Errorf("after the queue was paused: %s", second)
	}
}

func TestJob_ShowsTheBeginningOfALargeInput(t *testing.T) {
	d := &dashboard{api: &node{}, client: localClient(&node{})}
	if v, err := d.read(t.Context(), &apiv1.ReadValueRequest{Id: id, What: &apiv1.ReadValueRequest_Input{Input: true}},
		maxValueBytes); err != nil || !v.Cut || len(v.Text) != maxValueBytes || !strings.HasPrefix(v.Text, evil) {
		t.Errorf("%d bytes, cut %t, %v", len(v.Text), v.Cut, err)
	}
}

// A map's grid is sent as changes.
func TestMap_SendsItsPicture(t *testing.T) {
	_, at := serve(t)
	res, err := client.Get(at + "map?live=1&id=" + id + "&step=" + url.QueryEscape(evil))
	if err != nil {
		t.Fatal(err)
	}
	defer res.Body.Close()
	for lines := bufio.NewScanner(res.Body); lines.Scan(); {
		if lines.Text() != "event: cells" {
			continue
		}
		lines.Scan()
		if want := `data: {"total":9,"fresh":true,"runs":[0,1,5,0,4,1]}`; lines.Text() != want {
			t.Errorf("%s, not %s", lines.Text(), want)
		}
		return
	}
	t.Error("the stream has ended")
}

// Each refresh continues reading the log, and the page shows its last lines.
func TestTask_ShowsTheEndOfItsLog(t *testing.T) {
	d := &dashboard{api: &node{}}
	seen := new(pageState)
	for range logLines + 3 {
		if _, err := d.task(t.Context(), url.Values{"id": {id}, "step": {"plan"}}, seen); err != nil {
			t.Fatal(err)
		}
	}
	if l := seen.logs; len(l.Lines) != logLines || !l.Earlier || !strings.HasPrefix(l.Lines[0].GetLine().GetText(), "line 3 ") {
		t.Errorf("%d lines from %v", len(l.Lines), l.Lines[0])
	}
}

func TestTask_SaysWhatThereIsNot(t *testing.T) {
	_, at := serve(t)
	for _, page := range []string{"task?step=nothing&id=", "map?step=plan&id=", "task?step=plan&shard=x&id="} {
		if status, _ := get(t, at+page+id); status != http.StatusNotFound {
			t.Errorf("%s: %d", page, status)
		}
	}
}

func TestLines_SayHowManyAreMissing(t *testing.T) {
	if l := first(make([]int, maxLines+3)); len(l.Rows) != maxLines || l.More != 3 {
		t.Errorf("%d, and %d more", len(l.Rows), l.More)
	}
	if l := first([]int{1}); len(l.Rows) != 1 || l.More != 0 {
		t.Errorf("%+v", l)
	}
}

func TestWaits_AreThoseForSignals(t *testing.T) {
	n, _ := serve(t)
	d := &dashboard{api: n}
	job := &apiv1.JobStatus{Id: id, Steps: []*apiv1.StepStatus{
		{Name: "a", Kind: "signal", Task: "early", State: "SUCCESS"}, {Name: "b", Kind: "signal", Task: "decided", State: "WAITING", DueMs: 7},
		{Name: "c", Kind: "task", Task: "t", State: "PENDING"}, {Name: "d", Kind: "signal", Task: "late", State: "BLOCKED"},
	}}
	if got := d.waits(t.Context(), job); len(got) != 1 || got[0].Signal != "decided" || got[0].UntilMs != 7 {
		t.Errorf("%+v", got)
	}
}

func TestLinks_AreOfThePlaceWhereTheBrowserIs(t *testing.T) {
	for _, c := range []struct{ referer, want string }{
		{"", "http://example.com"}, {"http://example.com/ui/job?id=1", "http://example.com"}, {"https://example.com/jobs/ui/job", "https://example.com/jobs"},
		{"https://other.example/ui/job", "http://example.com"},
		{"https://example.com/ui/a%3Fb/ui/job", "https://example.com/ui/a%3Fb"},
	} {
		r := httptest.NewRequest("POST", "/ui/do", nil)
		r.Header.Set("Referer", c.referer)
		if got := externalURL(r); got != c.want {
			t.Errorf("%s: %s, want %s", c.referer, got, c.want)
		}
	}
}

// busy has a large map that runs.
type busy struct{ node }

func (b *busy) GetJob(context.Context, *apiv1.GetJobRequest) (*apiv1.GetJobResponse, error) {
	j := b.one()
	j.FinishedMs, j.Steps[1].Total, j.Steps[1].State = 0, 2*largeMap, "STARTED"
	return answer(&apiv1.GetJobResponse{Job: j})
}

// The first response for a large running map has only the cheap parts; the stream sends the rest.
func TestMap_ALargeOneIsThereAtOnce(t *testing.T) {
	d := &dashboard{api: new(busy)}
	for alone, want := range map[bool]int{true: 0, false: 1} {
		v, err := d.items(t.Context(), url.Values{"id": {id}, "step": {evil}}, &pageState{initial: alone})
		if err != nil || len(v.(*mapView).Groups) != want {
			t.Errorf("alone %t: %+v, %v", alone, v, err)
		}
	}
}
